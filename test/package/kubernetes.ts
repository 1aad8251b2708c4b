// `npm run kubernetes`: deploy/kubernetes.yaml in a real Kubernetes, as its first lines say, while a client writes.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { connect } from '../../src/client/connect.ts'
import { refusal, shell, slowShell } from '../chaos/shell.ts'
import { eventually, repository } from '../e2e/real-node.ts'
import { exitWithUsageError, parseFlags } from '../support/parse-flags.ts'
import { startDeposits } from './deposits.ts'
import { missingForKubernetes, pauseImage, runOnHost, startKubernetes } from './kubernetes-host.ts'

const usage = `npm run kubernetes -- [--tool docker]

Starts a Kubernetes of one node in namespaces of its own, builds the image of deploy/Dockerfile, and applies deploy/kubernetes.yaml as
its first lines say. Then each pod loses its disk, the next one when the one before is ready, and all are restarted one by one, while a
client makes twenty deposits per second. At last all are killed at once. Ends with 1 when a deposit fails or is lost. Needs Linux and
root.
  --tool    docker or podman: the program that builds the image
  --image   takes this image, and builds none`

const { tool, image, host } = parseFlags(usage, {
  tool: { type: 'string', default: 'docker' },
  image: { type: 'string' },
  // Of the program itself: its folder, when it runs on the host that it has made.
  host: { type: 'string' },
})
const print = (text: string): void => void process.stdout.write(`${text}\n`)
const manifest = join(repository, 'deploy/kubernetes.yaml')
const pods = ['glyn-0', 'glyn-1', 'glyn-2']
const readyMsMax = 180_000
const imageMsMax = 1_200_000

/** Builds the images, makes the host, and runs this program there. */
async function prepare(): Promise<number | null> {
  const missing = await missingForKubernetes()
  if ((await refusal(tool, '--version')) !== null) missing.push(tool)
  if (missing.length > 0)
    exitWithUsageError(`not on this machine: ${missing.join(', ')}; test/README.md says where they come from`)
  if (process.getuid?.() !== 0) exitWithUsageError('only root can make a host of its own')
  const folder = mkdtempSync(join(tmpdir(), 'glyn-kubernetes-'))
  try {
    const [, name = ''] = /image: (\S+)/.exec(readFileSync(manifest, 'utf8')) ?? []
    const toolDoes = (...args: readonly string[]): Promise<string> => slowShell(imageMsMax, tool, ...args)
    if (image === undefined) {
      print('building the image …')
      await toolDoes('build', '-f', join(repository, 'deploy/Dockerfile'), '-t', name, repository)
    } else await toolDoes('tag', image, name)
    const container = (await toolDoes('create', name)).trim()
    await toolDoes('commit', '--change', 'ENTRYPOINT ["sh", "-c", "sleep infinity"]', container, pauseImage)
    await toolDoes('rm', container)
    for (const [file, saved] of Object.entries({ node: name, pause: pauseImage }))
      await toolDoes('save', '-o', join(folder, `${file}.tar`), saved)
    return await runOnHost(folder, [process.execPath, fileURLToPath(import.meta.url), '--host', folder])
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

const kubectl = (...args: readonly string[]): Promise<string> => slowShell(readyMsMax, 'kubectl', ...args)

interface Pod {
  readonly metadata: { readonly uid: string }
  readonly status: {
    readonly podIP?: string
    readonly conditions?: readonly { readonly type: string; readonly status: string }[]
    readonly containerStatuses?: readonly { readonly restartCount: number }[]
  }
}
const podOf = async (name: string): Promise<Pod> =>
  JSON.parse(await kubectl('get', 'pod', name, '-o', 'json')) as Pod
const isReady = ({ status }: Pod): boolean =>
  status.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true

/** Resolves with the seconds that it took until another pod of this name, or the same with other processes, is ready. */
async function whenReadyAgain(name: string, before: Pod, timeoutMs = readyMsMax): Promise<number> {
  const beganMs = performance.now()
  const restarts = ({ status }: Pod): number => status.containerStatuses?.[0]?.restartCount ?? 0
  const isBack = async (): Promise<boolean> => {
    const now = await podOf(name)
    return isReady(now) && (now.metadata.uid !== before.metadata.uid || restarts(now) > restarts(before))
  }
  try {
    await eventually(isBack, `${name} is ready again`, timeoutMs)
  } catch (cause) {
    throw new Error(`${String(cause)}; it says:\n${await kubectl('logs', name, '--tail=20')}`, { cause })
  }
  return Math.round((performance.now() - beganMs) / 1000)
}

/** What a provisioner does in a real one: an empty disk for each claim. */
function makeVolumes(folder: string, count: number): string {
  const items = Array.from({ length: count }, (_, number) => {
    const path = join(folder, `volume-${number}`)
    mkdirSync(path)
    return {
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: `volume-${number}` },
      spec: {
        capacity: { storage: '20Gi' },
        accessModes: ['ReadWriteOnce'],
        local: { path },
        nodeAffinity: {
          required: {
            nodeSelectorTerms: [
              { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] },
            ],
          },
        },
      },
    }
  })
  const file = join(folder, 'volumes.json')
  writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  return file
}

async function check(folder: string): Promise<void> {
  await startKubernetes(folder, [join(folder, 'node.tar'), join(folder, 'pause.tar')])
  print('a Kubernetes of one node is ready')
  await kubectl('apply', '-f', makeVolumes(folder, 2 * pods.length))

  // The commands at the head of the manifest, in a folder like a checkout. The image is there already.
  const place = join(folder, 'checkout')
  mkdirSync(place)
  for (const name of ['config', 'deploy']) symlinkSync(join(repository, name), join(place, name))
  const commands = [...readFileSync(manifest, 'utf8').matchAll(/^# {3}(.*)$/gm)]
    .map(([, command = '']) => command)
    .filter(command => !command.startsWith('docker'))
  const glyn = `glyn-node() { "${process.execPath}" "${join(repository, 'bin/glyn-node.js')}" "$@"; }`
  await slowShell(readyMsMax, 'bash', '-c', ['set -e', `cd "${place}"`, glyn, ...commands].join('\n'))
  await eventually(async () => (await Promise.all(pods.map(podOf))).every(isReady), 'three pods', readyMsMax)
  const statuses = await Promise.all(
    pods.map(async pod => JSON.parse(await kubectl('exec', pod, '--', 'glyn-node', 'status', '--json'))),
  )
  const clusters = new Set(statuses.map(status => status.cluster.clusterId))
  if (clusters.size !== 1) throw new Error(`there are ${clusters.size} clusters`)
  print('three pods form one cluster')

  const address = await kubectl('get', 'service', 'glyn-http', '-o', 'jsonpath={.spec.clusterIP}')
  const token = await kubectl(
    'get',
    'secret',
    'glyn',
    '-o',
    'go-template={{index .data "http-token" | base64decode}}',
  )
  const { status } = await podOf('glyn-0')
  const clients = [
    await connect(`http://${address}`, { token }),
    await connect(`/ip4/${status.podIP}/tcp/4001`, { secret: readFileSync(join(place, 'swarm.key')) }),
  ]
  const deposits = await startDeposits(clients)
  for (const pod of pods) {
    const before = await podOf(pod)
    await kubectl('delete', 'pvc', `data-${pod}`, '--wait=false')
    await kubectl('delete', 'pod', pod)
    print(`${pod} lost its disk, and is ready after ${await whenReadyAgain(pod, before)} s`)
  }
  const beforeRestart = await Promise.all(pods.map(podOf))
  await kubectl('rollout', 'restart', 'statefulset/glyn')
  const restarted = await Promise.all(
    pods.map((pod, n) => whenReadyAgain(pod, beforeRestart[n] as Pod, pods.length * readyMsMax)),
  )
  print(`all were restarted one by one, in ${Math.max(...restarted)} s`)
  print(await deposits.finish())

  const beforeCut = await Promise.all(pods.map(podOf))
  const ctr = 'ctr --address /run/containerd/containerd.sock --namespace k8s.io'
  await shell(
    'sh',
    '-c',
    `for task in $(${ctr} task ls -q); do ${ctr} task kill --signal SIGKILL $task; done`,
  )
  const back = await Promise.all(pods.map((pod, n) => whenReadyAgain(pod, beforeCut[n] as Pod)))
  print(`all were killed at once, and are ready after ${Math.max(...back)} s`)
  print(`afterwards: ${await deposits.finish()}`)
}

if (host === undefined) process.exitCode = (await prepare()) ?? 1
else {
  await check(host)
  // With it end all processes of the host.
  process.exit()
}
