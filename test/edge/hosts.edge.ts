// Nodes on machines of their own, as network namespaces with names: they find each other, also on new addresses, and a second cluster
// is noticed. Needs root and `ip`.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createNetwork } from '../chaos/network.ts'
import { refusal, shell } from '../chaos/shell.ts'
import { createWorkplace, eventually, type RealNode, run, settled } from '../e2e/real-node.ts'

const prefix = `gh${process.pid % 100_000}`
const hosts = ['n1', 'n2', 'n3'] as const
type Host = (typeof hosts)[number]

t.setTimeout(600_000)
const place = createWorkplace()
t.teardown(async () => {
  await place.close()
  for (const name of [...hosts, 'hub']) {
    await refusal('ip', 'netns', 'delete', `${prefix}${name}`)
    rmSync(`/etc/netns/${prefix}${name}`, { recursive: true, force: true })
  }
})
const network = await createNetwork(prefix)
for (const host of hosts) await network.add(host)
const secret = join(place.folder, 'swarm.key')
await run(['keygen', secret])

/** Each host by its name, and `nodes` for all of them, wherever a name is looked up. */
function nameHosts(addressOf: (host: Host) => string): void {
  const lines = hosts.flatMap(host => [`${addressOf(host)} ${host}`, `${addressOf(host)} nodes`])
  for (const host of hosts) {
    const folder = `/etc/netns/${prefix}${host}`
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'hosts'), `${['127.0.0.1 localhost', ...lines].join('\n')}\n`)
  }
}

const start = (
  host: Host,
  more: readonly string[],
  { dataDir = join(place.folder, host), port = 4001 } = {},
): Promise<RealNode> =>
  place.start(
    host,
    ['--secret-file', secret, '--listen', `/ip4/0.0.0.0/tcp/${port}`, '--partitions', '4', ...more],
    { through: network.enter(host), dataDir },
  )

const ask = async <Result>(
  { ready }: RealNode,
  question: (client: ReturnType<typeof createControlClient>) => Promise<Result>,
): Promise<Result> => {
  const client = createControlClient({ socketPath: ready.control })
  return await question(client).finally(() => client.close())
}
const deposit = (node: RealNode): Promise<unknown> =>
  ask(node, client =>
    client.execute(
      'bank_account',
      'ann',
      { type: 'DepositMoney', data: { amount: 1 } },
      { timeoutMs: 30_000 },
    ),
  )

const equal = ['--bootstrap', 'nodes:4001', '--expect', '3']
let nodes: readonly RealNode[] = []

t.test('three equal nodes form one cluster through one name', async t => {
  nameHosts(network.addressOf)
  nodes = await Promise.all(hosts.map(host => start(host, equal)))
  t.equal(new Set(nodes.map(({ ready }) => ready.clusterId)).size, 1)
  const [first] = nodes as [RealNode]
  await settled(first, 3)
  await ask(first, client => client.execute('bank_account', 'ann', { type: 'OpenAccount', data: {} }))
  t.match(await deposit(first), { type: 'accepted' })
})

t.test('on new addresses they find each other again, in whatever order they start', async t => {
  await Promise.all(nodes.map(node => node.kill('SIGKILL')))
  const moved = (host: Host): string => network.addressOf(host).replace(/\.(\d+)$/, '.10$1')
  for (const host of hosts) {
    const space = ['ip', '-n', `${prefix}${host}`, 'addr'] as const
    await shell(...space, 'flush', 'dev', 'eth0', 'scope', 'global')
    await shell(...space, 'add', `${moved(host)}/24`, 'dev', 'eth0')
  }
  nameHosts(moved)
  const [first, second, third] = nodes as [RealNode, RealNode, RealNode]
  const others = [third.restart(), second.restart()]
  await Promise.all([first.restart(), ...others])
  for (const node of nodes) t.match(await deposit(node), { type: 'accepted' })
})

t.test('a member that the others cannot dial is told of on both sides', async t => {
  const [first, second, third] = nodes as [RealNode, RealNode, RealNode]
  await third.kill('SIGKILL')
  const nowhere = ['--announce', `/ip4/${network.addressOf('n3').replace(/\d+$/, '99')}/tcp/4001`]
  // On another port: at the one that the others remember they would reach it.
  const hidden = await start('n3', [...equal, ...nowhere], { port: 4002 })
  const says = (node: RealNode, pattern: RegExp) => async (): Promise<boolean> =>
    (await ask(node, client => client.status())).problems.some(problem => pattern.test(problem))
  await eventually(says(first, /^node n3 .* is connected, but cannot be dialled at/), 'n1 says so')
  await eventually(says(hidden, /cannot reach this node at .*--announce/), 'n3 says so')
  t.equal(await says(first, /^node n2 .* cannot be dialled/)(), false)
  t.match(await deposit(second), { type: 'accepted' })
})

t.test('a node that lost its disk and is started alone takes no commands', async t => {
  const [first, second] = nodes as [RealNode, RealNode]
  await first.kill('SIGKILL')
  const alone = await start('n1', [], { dataDir: join(place.folder, 'empty') })
  t.not(alone.ready.clusterId, second.ready.clusterId)
  await eventually(
    () =>
      deposit(alone).then(
        () => false,
        (error: Error) => /this node accepts no commands: it was started alone/.test(error.message),
      ),
    'it refuses commands',
  )
  t.match(await deposit(second), { type: 'accepted' }, 'the older cluster goes on')
})
