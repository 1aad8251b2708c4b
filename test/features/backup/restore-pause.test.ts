// A restored or recovered cluster calls no outside service until one command resumes it.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { clusterSettingsRow, readClusterSettings } from '../../../src/cluster/node-settings.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { recover } from '../../../src/features/recovery/recover.ts'
import { planRecovery } from '../../../src/features/recovery/recovery-plan.ts'
import {
  after,
  cancel,
  defineActivity,
  defineAggregate,
  defineHandler,
  defineProcess,
  send,
} from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { regroupInto } from '../regroup/regrouping.ts'

const everybody = ['activity', 'consumer', 'function query', 'handler']
const add = (node: GlynNode, id: string) => node.execute(counter, id, { type: 'Add', data: { by: 1 } })

async function startOld(world: World) {
  const calls: string[] = []
  const record = (reader: string) => (): undefined => void calls.push(reader)
  const options = {
    aggregates: [counter],
    partitions: 2,
    handlers: [
      defineHandler({ name: 'mail', handle: record('handler') }),
      defineActivity({ name: 'charge', filter: { aggregates: [counter] }, handle: record('activity') }),
    ],
    queries: [
      function webhook() {
        calls.push('function query')
      },
    ],
  }
  const old = await world.start('old', options)
  await old.consumers.create('billing', { from: 'start' })
  /** Stores an event, and returns the readers that have received any event since the last call. */
  async function called(node: GlynNode): Promise<string[]> {
    await add(node, `c-${world.clock.now()}`)
    await world.advance(3000)
    for (;;) {
      const batch = await node.consumers.pull('billing', { timeoutMs: 1000 })
      if (batch.lease === null) return [...new Set(calls.splice(0))].sort()
      calls.push('consumer')
      await node.consumers.ack('billing', batch.lease)
    }
  }
  return { old, options, called }
}

async function restoreInto(world: World, name: string, source: GlynNode): Promise<void> {
  const own = { store: world.diskOf(name).store, peerId: name, timeMs: world.clock.wallTime() }
  const { signal } = new AbortController()
  await fillStore(source.backup(), 'backup', { ...own, clusterId: `cluster-of-${name}`, signal })
  world.kill(source.peerId)
}

t.test('a restored cluster calls nobody, also after a restart and on new nodes, until it is resumed', t =>
  onVirtualTime(t, async world => {
    const { old, options, called } = await startOld(world)
    t.same(await called(old), everybody)
    t.same(await old.resume(), { wasPaused: false })
    await restoreInto(world, 'a', old)
    t.same(await called(await world.start('a', options)), [])
    await world.stop('a')
    const a = await world.start('a', options)
    const b = await world.start('b', options)
    await world.start('c', options)
    await world.untilVoters(a, 3)
    t.same(await called(b), [])
    t.same(
      new Set((await b.status()).problemDetails.map(({ promise, todo }) => `${promise}: ${todo}`)),
      new Set([
        'queries: if the old nodes are stopped and this is no rehearsal, run glyn-node resume',
        'resumed: if the old nodes are stopped and this is no rehearsal, run glyn-node resume, which also releases overdue timers',
      ]),
    )
    await t.rejects(b.handlers.resume('mail'), { message: /Run glyn-node resume first/ })
    await t.rejects(b.queries.resume('webhook'), { message: /Run glyn-node resume first/ })

    await b.handlers.pause('charge')
    t.same(await b.resume(), { wasPaused: true })
    t.same(await called(a), ['consumer', 'function query', 'handler'], 'a pause by name stays')
    await b.handlers.resume('charge')
    await world.stop('a')
    t.same(await called(await world.start('a', options)), everybody, 'a restart pauses nothing')
  }),
)

t.test('a recovered cluster calls nobody until it is resumed', t =>
  onVirtualTime(
    t,
    async world => {
      const { old, options, called } = await startOld(world)
      for (const name of ['b', 'c']) await world.start(name, options)
      await world.untilVoters(old, 3)
      await called(old)
      for (const name of ['old', 'b', 'c']) world.kill(name)
      const survivors = [{ path: 'b', peerId: 'b', store: world.diskOf('b').store }]
      await recover(planRecovery(survivors), survivors, { timeMs: world.clock.wallTime() })
      const node = await world.start('b', options)
      t.same(await called(node), [])
      await node.resume()
      t.same(await called(node), everybody)
    },
    { engine: 'raft' },
  ),
)

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_, { type }) => ({ type, data: {} }),
  apply: state => state,
})
const deadline = defineProcess({
  name: 'deadline',
  filter: { eventTypes: ['Place', 'Pay'] },
  correlate: ({ aggregate }) => aggregate.id.replace('payment-', ''),
  emptyState: {},
  react: (_, { type, aggregate }) =>
    type === 'Pay'
      ? [cancel('unpaid')]
      : [after('1m', send('order', aggregate.id, { type: 'Cancel', data: {} }), { name: 'unpaid' })],
})

t.test('a deadline waits for the payments that a restore has paused, but not for one that hangs', t =>
  onVirtualTime(t, async world => {
    const ids = Array.from({ length: 12 }, (_, number) => `o-${number}`)
    const charge = defineActivity({
      name: 'charge',
      filter: { aggregates: [order], eventTypes: ['Place'] },
      concurrency: 2,
      timeoutMs: 3_600_000,
      async handle({ aggregate: { id } }) {
        await (id === 'hangs' ? new Promise(() => {}) : world.advance(5000))
        // The result goes to another aggregate, and so often to another partition.
        return send('order', `payment-${id}`, { type: 'Pay', data: {} })
      },
    })
    const options = { aggregates: [order], processes: [deadline], handlers: [charge], partitions: 4 }
    const old = await world.start('old', options)
    const place = (node: GlynNode, id: string) => node.execute('order', id, { type: 'Place', data: {} })
    await world.advance(1000)
    for (const id of ids.slice(0, 6)) await place(old, id)
    await restoreInto(world, 'a', old)
    const node = await world.start('a', options)
    for (const id of [...ids.slice(6), 'hangs']) await place(node, id)
    async function cancelled(): Promise<readonly string[]> {
      const all = [...ids, 'hangs']
      const events = await Promise.all(all.map(id => node.loadEvents('order', id)))
      return all.filter((_, index) => events[index]?.some(({ type }) => type === 'Cancel'))
    }

    await world.advance(80_000)
    t.same(await cancelled(), [])
    t.match((await node.status()).notes.join(), /timers of process deadline.*after glyn-node resume/)
    await node.resume()
    await world.advance(100_000)
    t.same(await cancelled(), ['hangs'])
  }),
)

for (const [when, isStopped, isPausedCopy, expected] of [
  ['after stop-writes pauses nothing', true, false, everybody],
  ['without stop-writes is a rehearsal, and calls nobody', false, false, []],
  ['of a paused copy stays paused, even after stop-writes', true, true, []],
] as const)
  t.test(`a regrouping ${when}`, t =>
    onVirtualTime(t, async world => {
      const { old, options, called } = await startOld(world)
      await called(old)
      if (isPausedCopy) await restoreInto(world, 'copy', old)
      const source = isPausedCopy ? await world.start('copy', options) : old
      if (isStopped) await source.stopWrites()
      await regroupInto(world, 'new', source.backup(), { partitions: 3 })
      world.kill(source.peerId)
      t.same(await called(await world.start('new', { ...options, partitions: 3 })), expected)
    }),
  )

t.test('a cluster that release 0.12.0 has restored is not paused, even if the source was', t =>
  onVirtualTime(t, async world => {
    const { old, options, called } = await startOld(world)
    await restoreInto(world, 'a', old)
    // That release copies the fields that it does not know.
    const { store } = world.diskOf('a')
    const settings = clusterSettingsRow({ ...readClusterSettings(store), callsPausedIn: old.clusterId })
    await store.write({ partitions: [], snapshots: [], settings })
    t.same(await called(await world.start('a', options)), everybody)
  }),
)
