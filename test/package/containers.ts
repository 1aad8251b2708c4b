// `npm run containers`: three equal containers of our own image form one cluster, and each in turn is replaced by one with an empty
// disk while a client writes.
import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { connect } from '../../src/client/connect.ts'
import { refusal, shell, slowShell } from '../chaos/shell.ts'
import { run } from '../e2e/real-node.ts'
import { exitWithUsageError, parseFlags } from '../support/parse-flags.ts'
import { startDeposits } from './deposits.ts'

const usage = `npm run containers -- [--tool docker]

Builds the image of deploy/Dockerfile, and starts three containers with the same variables. Each is then removed with its disk and
started again, the next one when /readyz succeeds, while a client makes twenty deposits per second. Ends with 1 when one of them fails
or is lost. Needs Linux, where the addresses of containers can be reached.
  --tool    docker or podman: the program that runs containers
  --image   takes this image, and builds none`

const { tool, image } = parseFlags(usage, {
  tool: { type: 'string', default: 'docker' },
  image: { type: 'string' },
})
if ((await refusal(tool, '--version')) !== null)
  exitWithUsageError(`--tool ${tool}: there is no such program here`)

const root = fileURLToPath(new URL('../..', import.meta.url))
const print = (text: string): void => void process.stdout.write(`${text}\n`)
const pause = (ms: number): Promise<void> => new Promise(done => setTimeout(done, ms))
const network = `glyn-${process.pid}`
const names = [1, 2, 3].map(number => `${network}-${number}`)
const readyMsMax = 180_000
const buildMsMax = 1_200_000
const folder = mkdtempSync(join(tmpdir(), 'glyn-containers-'))
const secret = join(folder, 'swarm.key')

const remove = async (name: string): Promise<void> => {
  await refusal(tool, 'stop', '-t', '15', name)
  await refusal(tool, 'rm', '-f', name)
  await refusal(tool, 'volume', 'rm', name)
}

async function start(name: string, builtImage: string): Promise<void> {
  const variables = {
    GLYN_TOPIC: 'bank_events',
    GLYN_SECRET_FILE: '/run/swarm.key',
    GLYN_LISTEN: '/ip4/0.0.0.0/tcp/4001',
    GLYN_NAME: name,
    GLYN_BOOTSTRAP: 'nodes:4001',
    GLYN_EXPECT: '3',
  }
  const files = [
    ...['-v', `${name}:/data`, '-v', `${join(root, 'config')}:/app/config:ro`],
    ...['-v', `${secret}:/run/swarm.key:ro`],
  ]
  const settings = Object.entries(variables).flatMap(([key, value]) => ['-e', `${key}=${value}`])
  const place = ['--network', network, '--network-alias', 'nodes']
  await shell(tool, 'run', '-d', '--name', name, ...place, ...files, ...settings, builtImage)
}

/** As a probe asks, and through the socket, which needs no token. */
const probe = `require('http').get({ socketPath: '/data/control.sock', path: '/readyz' }, r => process.exit(r.statusCode === 200 ? 0 : 1)).on('error', () => process.exit(1))`

async function whenReady(name: string): Promise<number> {
  const beganMs = performance.now()
  while ((await refusal(tool, 'exec', name, 'node', '-e', probe)) !== null) {
    if (performance.now() - beganMs > readyMsMax)
      throw new Error(`${name} is not ready: ${await shell(tool, 'logs', '--tail', '20', name)}`)
    await pause(1000)
  }
  return Math.round((performance.now() - beganMs) / 1000)
}

try {
  await run(['keygen', secret])
  // The user of the image is another one.
  chmodSync(secret, 0o644)
  const built = image ?? 'glyn-node'
  if (image === undefined) {
    print('building the image …')
    await slowShell(buildMsMax, tool, 'build', '-f', join(root, 'deploy', 'Dockerfile'), '-t', built, root)
  }
  await shell(tool, 'network', 'create', network)
  for (const name of names) await start(name, built)
  for (const name of names) await whenReady(name)
  const ids = new Set<string>()
  let address = ''
  for (const name of names) {
    const status = JSON.parse(await shell(tool, 'exec', name, 'glyn-node', 'status', '--json'))
    ids.add(status.cluster.clusterId)
    address = status.node.addresses.find((one: string) => !one.includes('127.0.0.1')) ?? address
  }
  if (ids.size !== 1) throw new Error(`there are ${ids.size} clusters`)
  print('three containers form one cluster')

  const client = await connect(address, { secret: readFileSync(secret), timeoutMs: 30_000 })
  const deposits = await startDeposits([client])
  for (const name of names) {
    await remove(name)
    await start(name, built)
    print(`${name} was replaced, and is ready after ${await whenReady(name)} s`)
  }
  print(await deposits.finish())
  await client.close()
} finally {
  for (const name of names) await remove(name)
  await refusal(tool, 'network', 'rm', network)
  rmSync(folder, { recursive: true, force: true })
}
