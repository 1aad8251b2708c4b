// Ends on several nodes: no new leader takes what it does not know for done, and no clock makes anything old.
import t, { type Test } from 'tap'
import { sendCommand } from '../../src/client/remote-aggregates.ts'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import type { Clock } from '../../src/core/clock.ts'
import { hasCode } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { peerIdOf } from '../../src/core/replica-id.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { end, send } from '../../src/reaction/actions.ts'
import { type AnyHandler, defineHandler } from '../../src/reaction/define-handler.ts'
import { type AnyProcess, defineProcess } from '../../src/reaction/define-process.ts'
import { createCopies } from '../../src/runtime/removal/copies.ts'
import { remove } from '../../src/runtime/removal/delete-aggregate.ts'
import type { QueryPlace } from '../../src/runtime/removal/holders.ts'
import { type RetentionState, retentionKey } from '../../src/runtime/removal/retention-aggregate.ts'
import { type Removals, startRemovals } from '../../src/runtime/removal/start-removals.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

t.jobs = 5

/** The sweepers of these tests live so many times as fast as their nodes. */
const haste = 100
const roundMsMin = 1000
const yearMs = 365 * 86_400_000

async function startShop(
  t: Test,
  aggregates: readonly AnyAggregate[],
  {
    handlers = [],
    processes = [],
    compresses = false,
  }: { handlers?: readonly AnyHandler[]; processes?: readonly AnyProcess[]; compresses?: boolean } = {},
) {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 3 })
  const closed = new AbortController()
  t.teardown(() => {
    closed.abort()
    return cluster.stop()
  })
  const world = {
    wallOffMs: 0,
    skippedMs: 0,
    rounds: 0,
    files: new Map(aggregates.map(definition => [definition.type, { definition }])),
    queries: new Map<string, readonly QueryPlace[]>(),
    archive: null as { readonly token: string } | null,
  }
  const wallTime = (): number => systemClock.wallTime() + world.wallOffMs
  const removals = new Map<string, Removals>()

  async function start(name: string): Promise<MemoryNode> {
    const node = await cluster.start(name, {
      ...{ aggregates, handlers, releaseLevel: 4, clock: { ...systemClock, wallTime } },
      processes: processes.map(definition => ({ definition, file: null })),
    })
    const { parts, store } = node
    const clock: Clock = {
      ...{ ...systemClock, wallTime },
      now: () => systemClock.now() * haste + world.skippedMs,
      after(delayMs, action) {
        if (delayMs >= roundMsMin && parts.engine.status(1)?.canServe === true) world.rounds += 1
        return systemClock.after(Math.min(20, delayMs / haste), action)
      },
    }
    // What is left of a deadline by this clock is no measure for the router, which has that of the node.
    const route: typeof parts.router.route = given => parts.router.route({ ...given, timeoutMs: 30_000 })
    const started = startRemovals({
      ...{ self: name, rpc: parts.rpc, clock, log: silentLog, closed: closed.signal },
      parts: { ...parts, router: { ...parts.router, route } },
      store: { ...store, compresses },
      aggregates: world.files,
      consumers: async () => [],
      consumersApi: { list: async () => [], parked: async () => [] },
      copies: createCopies({ self: name, rpc: parts.rpc, clock, log: silentLog, checkMember() {} }),
      here: {
        queries: async () => world.queries.get(name) ?? [],
        archive: () => world.archive,
      },
    })
    removals.set(name, started)
    return node
  }
  for (const name of ['a', 'b', 'c']) await start(name)
  await settle(cluster)
  // Books that are closed before that keep their events.
  await eventually(() => cluster.nodes.every(({ parts }) => parts.state().level >= 4), 'the level has risen')

  const leader = (): MemoryNode | undefined =>
    cluster.nodes.find(({ parts }) => parts.engine.status(1)?.canServe)
  const some = (): MemoryNode => cluster.nodes[0] as MemoryNode
  const shop = {
    ...{ cluster, world, start, leader, removals },
    send(type: string, id: string, command: string, commandId = command) {
      const { router, host, remote, partitionOf } = some().parts
      const envelope = {
        aggregate: { type, id },
        command: { type: command, data: {} },
        commandId,
        metadata: {},
      }
      const options = { timeoutMs: 30_000, signal: undefined }
      return sendCommand({ router, host: () => host, remote, partitionOf }, envelope, options)
    },
    /** What each node has of it. */
    typesOf(type: string, id: string): readonly string[] {
      const range = { partition: 1, fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 100 }
      const all = cluster.nodes.map(({ store }) => store.readAggregate({ type, id }, range))
      return [...new Set(all.map(events => events.map(event => event.type).join(' ')))]
    },
    holders: (): string => JSON.stringify(removals.get(leader()?.peerId ?? '')?.heldUp() ?? []),
    /** Whatever would go has gone by then. */
    async someRounds(): Promise<void> {
      const until = world.rounds + 5
      await eventually(() => world.rounds >= until, 'the leader has looked a few times')
    },
    async changeLeader(): Promise<void> {
      const before = leader()?.parts.engine.status(1)?.term ?? 0
      await eventually(() => {
        const { engine } = (leader() ?? some()).parts
        const { term = 0, canServe = false, id, configuration } = engine.status(1) ?? {}
        if (canServe && term > before) return true
        const other = configuration?.voters.find(voter => voter !== id && removals.has(peerIdOf(voter)))
        if (canServe && other !== undefined) engine.group(1)?.transferLeadership(other)
        return false
      }, 'another node leads')
    },
    async retention(): Promise<RetentionState> {
      let state: unknown
      await eventually(async () => {
        try {
          state = (await leader()?.parts.host.load(1, retentionKey(1)))?.state
        } catch (error) {
          // After `changeLeader`, the leadership goes back to its preferred place at any moment.
          if (!hasCode(error, 'NOT_LEADER')) throw error
        }
        return state !== undefined
      }, 'a leader answers')
      return state as RetentionState
    },
    async pass(days: number): Promise<void> {
      // Days that a leader has not written down are lost when the leadership goes back to its preferred place.
      await settle(cluster)
      const before = (await shop.retention()).ageMs
      await shop.someRounds()
      world.skippedMs += days * 86_400_000
      await eventually(
        async () => (await shop.retention()).ageMs >= before + days * 86_400_000,
        'it is older',
      )
      await shop.someRounds()
    },
  }
  return shop
}

const gone = 'glyn.Removed'

t.test('with a new leader at each end, nothing goes that a handler has not handled', async t => {
  const free = Promise.withResolvers<void>()
  const handled = new Set<string>()
  const mail = defineHandler({
    ...({ name: 'mail', startFrom: 'beginning' } as const),
    async handle({ id }) {
      await free.promise
      handled.add(id)
    },
  })
  const shop = await startShop(t, [orderKeptFor('0s')], { handlers: [mail] })
  t.teardown(() => free.resolve())
  const ids = ['o1', 'o2', 'o3', 'o4']
  for (const id of ids) {
    await shop.send('order', id, 'Placed')
    await shop.send('order', id, 'Delivered')
    await shop.changeLeader()
    await shop.someRounds()
  }
  await eventually(() => /o1.*handler mail/.test(shop.holders()), 'the handler is named')
  for (const id of ids) t.same(shop.typesOf('order', id), ['Placed Delivered'])
  free.resolve()
  await eventually(
    () => ids.every(id => shop.typesOf('order', id).join() === gone),
    'they have left all nodes',
  )
  t.equal(handled.size, 3 * ids.length, 'it got all of them, and the word that they are gone')

  await shop.changeLeader()
  await t.rejects(shop.send('order', 'o1', 'Placed'), { code: 'OUTCOME_REMOVED' }, 'a late retry')
})

t.test('a member that is behind or away holds it up, and so does the archive', async t => {
  const shop = await startShop(t, [orderKeptFor('0s')])
  const { world, cluster } = shop
  const follower = cluster.nodes.find(node => node !== shop.leader()) as MemoryNode
  const query = { name: 'sales', form: 'definition', filter: {}, needsEnded: false, parked: [] } as const
  world.queries.set(follower.peerId, [{ ...query, index: 0, standing: 'it is paused' }])
  world.archive = { token: '1:1' }
  await shop.send('order', 'o1', 'Delivered')
  await eventually(() => /query sales has not handled.*paused/.test(shop.holders()), 'the query is named')
  world.queries.set(follower.peerId, [{ ...query, index: 1e9, standing: '' }])
  await eventually(() => /the archive does not have entry/.test(shop.holders()), 'the archive is named')
  follower.crash()
  world.archive = { token: '1:1000000' }
  await eventually(() => /how far its queries are is not known/.test(shop.holders()), 'the member is named')
  await shop.someRounds()
  t.same(shop.typesOf('order', 'o1'), [`Delivered ${gone}`])
})

t.test('clocks that are a year ahead end nothing; the time that leaders have led does', async t => {
  const shop = await startShop(t, [orderKeptFor('90d'), accountKeptFor('90d')])
  const { world } = shop
  await shop.send('order', 'o1', 'Delivered')
  for (const command of ['Deposit', 'CloseYear']) await shop.send('account', 'a', command)
  await eventually(async () => Object.keys((await shop.retention()).rules).length === 2, 'both are seen')
  world.wallOffMs = yearMs
  await shop.someRounds()
  await shop.changeLeader()
  await shop.someRounds()
  const kept = [['Delivered'], [`Deposited ${gone} Carried`]]
  const both = () => [shop.typesOf('order', 'o1'), shop.typesOf('account', 'a')]
  t.same(both(), kept)

  await shop.pass(60)
  await shop.send('order', 'later', 'Delivered')
  await shop.changeLeader()
  await shop.pass(29)
  t.same(both(), kept, 'after 89 days')
  await shop.pass(2)
  await eventually(() => both().join() === `${gone},${gone} Carried`, 'after 91 days')
  t.same(shop.typesOf('order', 'later'), ['Delivered'], 'what has ended later stays')

  const { parts } = await shop.start('d')
  await shop.start('e')
  await parts.controller.submit({ type: 'change-settings', settings: { replicas: 5 } }, { timeoutMs: 30_000 })
  await settle(shop.cluster)
  // By themselves they look once a minute.
  await parts.removalMarks.tell(1, shop.leader()?.parts.engine.status(1)?.commitIndex ?? 0)
  t.same(both(), [[gone], [`${gone} Carried`]], 'new replicas have what is left')
  t.match(await shop.send('account', 'a', 'Deposit', 'next'), { sequence: 4 })
})

t.test('a query of another node that needs the events is named by the leader', async t => {
  const shop = await startShop(t, [orderKeptFor('0s')])
  const follower = shop.cluster.nodes.find(node => node !== shop.leader()) as MemoryNode
  const query = {
    name: 'sales',
    form: 'definition',
    filter: {},
    index: 1e9,
    standing: '',
    parked: [],
  } as const
  shop.world.queries.set(follower.peerId, [{ ...query, needsEnded: true }])
  await shop.send('order', 'o1', 'Delivered')
  await shop.someRounds()
  t.match(shop.holders(), /query sales needs them.*needsEnded: false/)
  t.same(shop.typesOf('order', 'o1'), ['Delivered'])
})

t.test('where old events are compressed, finished instances go after 30 days', async t => {
  const paying = defineProcess({
    ...({ name: 'paying', startFrom: 'beginning', emptyState: {} } as const),
    correlate: ({ aggregate }) => aggregate.id,
    react: () => [end()],
  })
  const shop = await startShop(t, [orderKeptFor('90d')], { processes: [paying], compresses: true })
  const steps = (): string => shop.typesOf('glyn.process.paying', 'o1').join()
  await shop.send('order', 'o1', 'Delivered')
  await eventually(() => steps() === 'Reacted', 'it has ended')
  await shop.someRounds()
  await shop.pass(29)
  t.equal(steps(), 'Reacted')
  await shop.pass(2)
  await shop.someRounds()
  t.equal(steps(), gone)
})

t.test('an event that waits in an instance stays, also before people are told of it', async t => {
  const billing = defineProcess({
    ...({ name: 'billing', startFrom: 'beginning', emptyState: {}, attempts: 1 } as const),
    correlate: () => 'all',
    react(_, { type }) {
      if (type === 'Delivered') throw new Error('no price')
      // Tried again for most of a minute: only then it is the turn of the list.
      return [send('unknown', 'u', { type: 'Bill', data: {} })]
    },
  })
  const shop = await startShop(t, [orderKeptFor('0s')], { processes: [billing] })
  await shop.send('order', 'other', 'Placed')
  await shop.send('order', 'o1', 'Delivered')
  await eventually(() => shop.typesOf('glyn.process.billing', 'all').join() === 'Reacted Reacted', 'it waits')
  await shop.someRounds()
  t.same(shop.typesOf('order', 'o1'), ['Delivered'])
  t.match(shop.holders(), /process billing has not handled all events of order\/o1: they wait in all/)
  const [follower] = [...shop.removals].filter(([name]) => name !== shop.leader()?.peerId)
  const deletion = await follower?.[1]?.deleteAggregate({ type: 'order', id: 'o1' }, { timeoutMs: 5000 })
  t.match(deletion, { isDeleted: false })
})

t.test('an end that comes first is not taken for the deletion', async t => {
  const shop = await startShop(t, [orderKeptFor('90d')])
  await shop.send('order', 'o1', 'Delivered')
  const { host } = (shop.leader() as MemoryNode).parts
  const last = { aggregate: { type: 'order', id: 'o1' }, partition: 1, sequence: 1 }
  t.equal(await remove(host, last, { reason: 'ended' }), true)
  t.equal(await remove(host, last, {}), false)
})

t.test('rules that went and came back within one term are followed at once', async t => {
  const definition = orderKeptFor('90d')
  const shop = await startShop(t, [definition])
  await shop.send('order', 'o1', 'Delivered')
  await shop.someRounds()
  for (let day = 0; day < 10; day += 1) await shop.pass(1)
  shop.world.files.clear()
  await shop.someRounds()
  shop.world.files.set('order', { definition })
  await shop.someRounds()
  const { ageMs } = await shop.retention()
  shop.world.skippedMs += 86_400_000
  await shop.someRounds()
  t.ok((await shop.retention()).ageMs >= ageMs + 86_400_000, 'the age of the partition is written down')
})

t.test('what was held up when keepFor grew from nothing goes after the new time', async t => {
  const shop = await startShop(t, [orderKeptFor('0s')])
  const query = { name: 'sales', form: 'definition', filter: {}, needsEnded: false, parked: [] } as const
  shop.world.queries.set('a', [{ ...query, index: 0, standing: 'it is paused' }])
  await shop.send('order', 'o1', 'Delivered')
  await eventually(() => /query sales/.test(shop.holders()), 'the query is named')
  shop.world.files.set('order', { definition: orderKeptFor('1d') })
  await shop.someRounds()
  shop.world.queries.clear()
  await shop.someRounds()
  t.same(shop.typesOf('order', 'o1'), ['Delivered'])
  shop.world.skippedMs += 86_400_000
  await eventually(() => shop.typesOf('order', 'o1').join() === gone, 'it has gone')
})
