// A backup is made while commands go on and one host is slow to speak, and a cluster is restored from it: no command of a process is lost
// or done twice, and no value has two holders. Needs root and `ip`.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createNetwork } from '../chaos/network.ts'
import { refusal } from '../chaos/shell.ts'
import { ask, createWorkplace, eventually, type RealNode, run, settled } from '../e2e/real-node.ts'
import { gather } from '../support/gather.ts'

const prefix = `gr${process.pid % 100_000}`
const hosts = ['n1', 'n2', 'n3'] as const
const slowMs = 150
const seats = 8
const enough = 1500

const files: Readonly<Record<string, string>> = {
  'aggregates/order.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'order',
  emptyState: {},
  handle: () => ({ type: 'Placed', data: {} }),
  apply: state => state,
})`,
  'aggregates/invoice.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'invoice',
  emptyState: {},
  handle: () => ({ type: 'Charged', data: {} }),
  apply: state => state,
})`,
  'aggregates/guest.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'guest',
  emptyState: { seat: '' },
  handle: (_state, command) => ({ type: 'Seated', data: command.data }),
  apply: (_state, event) => ({ seat: event.data.seat }),
  claims: ({ seat }) => (seat === '' ? [] : ['seat:' + seat]),
})`,
  'processes/billing.ts': `
import { defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: 'billing',
  emptyState: {},
  filter: { aggregateTypes: ['order'] },
  correlate: event => event.aggregate.id,
  react: (_state, event) => [send('invoice', event.aggregate.id, { type: 'Charge', data: {} })],
})`,
}

t.setTimeout(600_000)
const place = createWorkplace()
t.teardown(async () => {
  await place.close()
  for (const name of [...hosts, 'hub']) await refusal('ip', 'netns', 'delete', `${prefix}${name}`)
})
const config = join(place.folder, 'config')
for (const [path, text] of Object.entries(files)) {
  mkdirSync(join(config, path, '..'), { recursive: true })
  writeFileSync(join(config, path), text)
}
const network = await createNetwork(prefix)
for (const host of hosts) await network.add(host)
const secret = join(place.folder, 'swarm.key')
await run(['keygen', secret])
const common = ['--config', config, '--secret-file', secret, '--listen', '/ip4/0.0.0.0/tcp/4001']
const bootstrap = hosts.flatMap(host => ['--bootstrap', `${network.addressOf(host)}:4001`])
const nodes = await Promise.all(
  hosts.map(host =>
    place.start(host, [...common, '--partitions', '8', '--expect', '3', ...bootstrap], {
      through: network.enter(host),
    }),
  ),
)
const clients = nodes.map(({ ready }) => createControlClient({ socketPath: ready.control }))
t.teardown(() => Promise.all(clients.map(client => client.close())))
await settled(nodes[0] as RealNode, 3)

/** Calls `work` again and again on every node until `isOver`, several at a time. */
async function repeat(isOver: () => boolean, work: (place: number, number: number) => Promise<unknown>) {
  let number = 0
  const loop = async (place: number): Promise<void> => {
    while (!isOver()) await work(place, number++)
  }
  await Promise.all([0, 1, 2, 0, 1, 2].map(loop))
}

t.test('a backup while one host is slow to speak', async t => {
  let orders = 0
  let moves = 0
  let isOver = false
  const work = Promise.all([
    repeat(
      () => isOver,
      async (place, number) => {
        await clients[place]?.execute(
          'order',
          `o-${number}`,
          { type: 'Place', data: {} },
          { timeoutMs: 60_000 },
        )
        orders += 1
      },
    ),
    repeat(
      () => isOver,
      async (place, number) => {
        const data = { seat: `${Math.floor(Math.random() * seats)}` }
        // Often somebody sits there.
        await clients[place]?.execute('guest', `g-${number % 20}`, { type: 'Sit', data }).then(
          () => (moves += 1),
          () => {},
        )
      },
    ),
  ])
  await eventually(async () => orders > enough / 3, 'the first orders')
  await network.slow('n3', slowMs)
  await eventually(async () => orders > enough, 'orders enough', 300_000)
  const file = join(place.folder, 'bank.backup')
  const summary = await ask<{ restorePoint: { closedMs: number } }>([
    ...['backup', file, '--data-dir', nodes[0]?.dataDir ?? ''],
  ])
  isOver = true
  await work
  t.match(summary, { restorePoint: { closedMs: Number } })
  for (const node of nodes) await node.kill('SIGKILL')

  const restored = join(place.folder, 'restored')
  await ask(['restore', file, '--data-dir', restored])
  const node = await place.start('restored', ['--config', config], { dataDir: restored })
  const client = createControlClient({ socketPath: node.ready.control })
  t.teardown(() => client.close())
  const idsOf = async (type: string): Promise<string[]> => {
    const filter = { eventTypes: [type] }
    const events = await gather(client.subscribe({ from: 'start', until: 'now', filter }))
    return events.map(({ aggregate }) => aggregate.id).toSorted()
  }
  const placed = await idsOf('Placed')
  t.ok(placed.length >= enough, `${placed.length} orders are there, ${moves} guests had moved`)
  await eventually(
    async () => (await idsOf('Charged')).length >= placed.length,
    'each order is charged',
  ).catch(() => {})
  t.strictSame(await idsOf('Charged'), placed, 'each order is charged once')
  const found = await run(['claims', 'guest', '--data-dir', restored])
  t.equal(found.code, 0, `no seat has two guests: ${found.stdout}${found.stderr}`)

  await ask(['resume', '--data-dir', restored])
  const member = ['--config', config, ...node.ready.addresses.flatMap(address => ['--bootstrap', address])]
  await Promise.all(['second', 'third'].map(name => place.start(name, member)))
  await settled(node, 3)
  t.pass('two nodes that join it at the same time get all copies and votes')
})
