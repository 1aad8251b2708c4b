// Ends on several nodes: no new leader takes what it does not know for done, and no clock makes anything old.
import t, { type Test } from 'tap'
import { sendCommand } from '../../src/client/remote-aggregates.ts'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import type { Clock } from '../../src/core/clock.ts'
import { silentLog } from '../../src/core/log.ts'
import { peerIdOf } from '../../src/core/replica-id.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { type AnyHandler, defineHandler } from '../../src/reaction/define-handler.ts'
import { createHolders, type QueryPlace } from '../../src/runtime/removal/holders.ts'
import { type RetentionState, retentionKey } from '../../src/runtime/removal/retention-aggregate.ts'
import { createRules } from '../../src/runtime/removal/retention-rules.ts'
import { startSweeper } from '../../src/runtime/removal/sweeper.ts'
import { createMemoryCluster, eventually, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'
import { accountKeptFor, orderKeptFor } from './shop.ts'

/** The sweepers of these tests live so many times as fast as their nodes. */
const haste = 100
const yearMs = 365 * 86_400_000

async function startShop(t: Test, aggregates: readonly AnyAggregate[], handlers: readonly AnyHandler[] = []) {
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
    queries: new Map<string, readonly QueryPlace[]>(),
    archive: null as { readonly token: string } | null,
  }
  const wallTime = (): number => systemClock.wallTime() + world.wallOffMs
  const heldUp = new Map<string, ReturnType<typeof startSweeper>>()

  async function start(name: string): Promise<MemoryNode> {
    const node = await cluster.start(name, {
      ...{ aggregates, handlers, releaseLevel: 4, clock: { ...systemClock, wallTime } },
    })
    const { parts, store } = node
    const holders = createHolders({
      ...{ self: name, rpc: parts.rpc, parts, consumers: async () => [] },
      consumersApi: { list: async () => [], parked: async () => [] },
      here: {
        queries: async () => world.queries.get(name) ?? [],
        copies: () => [],
        archive: () => world.archive,
      },
    })
    const bindings = new Map(aggregates.map(definition => [definition.type, { definition }]))
    const rules = createRules({ parts, holders, aggregates: bindings, compresses: false })
    const clock: Clock = {
      ...{ ...systemClock, wallTime },
      now: () => systemClock.now() * haste + world.skippedMs,
      after: (delayMs, action) => systemClock.after(Math.min(20, delayMs / haste), action),
    }
    const counted = (): ReturnType<typeof rules> => {
      if (parts.engine.status(1)?.canServe === true) world.rounds += 1
      return rules()
    }
    heldUp.set(
      name,
      startSweeper({ clock, log: silentLog, parts, store, rules: counted, closed: closed.signal }),
    )
    return node
  }
  for (const name of ['a', 'b', 'c']) await start(name)
  await settle(cluster)

  const leader = (): MemoryNode | undefined =>
    cluster.nodes.find(({ parts }) => parts.engine.status(1)?.canServe)
  const some = (): MemoryNode => cluster.nodes[0] as MemoryNode
  return {
    ...{ cluster, world, start, leader },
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
    holders: (): string => JSON.stringify(heldUp.get(leader()?.peerId ?? '')?.() ?? []),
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
        const other = configuration?.voters.find(voter => voter !== id && heldUp.has(peerIdOf(voter)))
        if (canServe && other !== undefined) engine.group(1)?.transferLeadership(other)
        return false
      }, 'another node leads')
    },
    async retention(): Promise<RetentionState> {
      await eventually(() => leader() !== undefined, 'somebody leads')
      return (await leader()?.parts.host.load(1, retentionKey(1)))?.state as RetentionState
    },
  }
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
  const shop = await startShop(t, [orderKeptFor('0s')], [mail])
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

  const pass = async (days: number): Promise<void> => {
    const before = (await shop.retention()).ageMs
    await shop.someRounds()
    world.skippedMs += days * 86_400_000
    await eventually(async () => (await shop.retention()).ageMs >= before + days * 86_400_000, 'it is older')
    await shop.someRounds()
  }
  await pass(60)
  await shop.send('order', 'later', 'Delivered')
  await shop.changeLeader()
  await pass(29)
  t.same(both(), kept, 'after 89 days')
  await pass(2)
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
