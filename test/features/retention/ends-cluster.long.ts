// Retention on several nodes: a new leader never assumes that readers are done, and a wrong wall clock makes no event old.

import t from 'tap'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { Sleeper, TimeSkips } from '../../../src/core/clock.ts'
import { markRemoved } from '../../../src/features/retention/delete-aggregate.ts'
import { type RetentionState, retentionKey } from '../../../src/features/retention/retention-aggregate.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { end, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { accountKeptFor, orderKeptFor } from '../../node/shop.ts'
import {
  leaderOf,
  type Member,
  membersOf,
  moveLeader,
  required,
  settle,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const dayMs = 86_400_000

type Order = ReturnType<typeof orderKeptFor>

/** Changes `ends` under the running nodes, as a reload of the aggregate's file does. */
const changeEnds = (order: Order, ends: Order['ends']): void => void Object.assign(order, { ends })

const sales = (needsEnded: boolean) => defineQuery({ name: 'sales', needsEnded, handle() {} })

/** Starts three nodes with one partition. The test can add running time and trigger retention rounds without simulating the time between them. */
async function startShop(
  world: World,
  aggregates: readonly AnyAggregate[],
  options: Partial<NodeOptions> = {},
) {
  const sleepers = new Set<Sleeper>()
  let skippedMs = 0
  const skips: TimeSkips = {
    totalMs: () => skippedMs,
    register(sleeper) {
      sleepers.add(sleeper)
      return () => void sleepers.delete(sleeper)
    },
  }
  const start = (name: string, own: Partial<NodeOptions> = {}) =>
    startMember(world, name, { aggregates, partitions: 1, ...options, ...own }, {}, ({ clock }) => ({
      clock: { ...clock, skips },
    }))
  for (const name of ['a', 'b', 'c']) await start(name)
  await settle(world)

  const leader = (): Member => required(leaderOf(world, 1))
  const anyNode = (): Member => required(membersOf(world)[0])
  const shop = {
    start,
    leader,
    follower: (): Member => required(membersOf(world).find(node => node !== leader())),
    send: (type: string, id: string, command: string, commandId = command) =>
      anyNode().execute(type, id, { type: command, data: {} }, { commandId }),
    /** The stored event types of an aggregate, as one string for each distinct result among the replicas. */
    typesOf(type: string, id: string): readonly string[] {
      const range = { partition: 1, fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 100 }
      const all = membersOf(world).map(({ store }) => store.readAggregate({ type, id }, range))
      return [...new Set(all.map(events => events.map(event => event.type).join(' ')))]
    },
    /** Waits until the leader's status names a blocker of retention. */
    untilBlockedBy: (pattern: RegExp) =>
      world.until(
        async () => {
          const { problems = [], notes = [] } = (await leaderOf(world, 1)?.status()) ?? {}
          return [...problems, ...notes].some(text => text.includes(' stay') && pattern.test(text))
        },
        `the status matches ${pattern}`,
        { withinMs: 900_000, everyMs: 2000 },
      ),
    /** After these rounds, retention has done whatever is due. */
    async someRounds(): Promise<void> {
      for (let round = 0; round < 5; round += 1) {
        for (const { wake } of sleepers) wake()
        await world.advance(300)
      }
    },
    async changeLeader(): Promise<void> {
      await moveLeader(world, 1)
    },
    retention: async (): Promise<RetentionState> => {
      const { type, id } = retentionKey(1)
      return (await anyNode().loadAggregate(type, id)).state as RetentionState
    },
    skip(days: number): void {
      skippedMs += days * dayMs
    },
    async pass(days: number): Promise<void> {
      // Days that a leader has not recorded are lost when the leadership returns to the preferred node.
      await settle(world)
      await shop.someRounds()
      const before = (await shop.retention()).ageMs
      shop.skip(days)
      await shop.someRounds()
      await world.until(
        async () => (await shop.retention()).ageMs >= before + days * dayMs,
        'the leader has recorded the days',
      )
      await shop.someRounds()
    },
  }
  return shop
}

const gone = 'glyn.Removed'

t.test('no event is removed before a handler has handled it, although the leader changes after each end', t =>
  onVirtualTime(t, async world => {
    const free = Promise.withResolvers<void>()
    const handled = new Set<string>()
    const mail = defineHandler({
      ...({ name: 'mail', startFrom: 'beginning' } as const),
      async handle({ id }) {
        await free.promise
        handled.add(id)
      },
    })
    const shop = await startShop(world, [orderKeptFor('0s')], { handlers: [mail] })
    const ids = ['o1', 'o2', 'o3', 'o4']
    for (const id of ids) {
      await shop.send('order', id, 'Placed')
      await shop.send('order', id, 'Delivered')
      await shop.changeLeader()
      await shop.someRounds()
    }
    await shop.untilBlockedBy(/o1.*handler mail/)
    for (const id of ids) t.same(shop.typesOf('order', id), ['Placed Delivered'])
    free.resolve()
    await world.until(
      () => ids.every(id => shop.typesOf('order', id).join() === gone),
      'they have left all nodes',
    )
    t.equal(handled.size, 3 * ids.length, 'it got all of them, and the word that they are gone')

    await shop.changeLeader()
    await t.rejects(shop.send('order', 'o1', 'Placed'), { code: 'OUTCOME_REMOVED' }, 'a late retry')
  }),
)

t.test('a paused query, the archive and a member that is down each block the removal', t =>
  onVirtualTime(t, async world => {
    const archive = 's3://archive'
    // The status reports these blockers only after minutes, so slower heartbeats save most of the work.
    const timing = { tickMs: 1000, electionTicks: 8, heartbeatTicks: 1 }
    const shop = await startShop(world, [orderKeptFor('0s')], { archive, queries: [sales(false)], timing })
    const follower = shop.follower()
    await follower.queries.pause('sales')
    world.bucket(archive).fault = () => 'hang'
    await shop.send('order', 'o1', 'Delivered')
    await shop.untilBlockedBy(/query sales has not handled.*paused/)
    await follower.queries.resume('sales')
    await shop.untilBlockedBy(/the archive does not have entry/)
    world.kill(follower.peerId)
    world.bucket(archive).fault = () => undefined
    await shop.untilBlockedBy(/the progress of its queries is not known/)
    await world.advance(120_000)
    await shop.someRounds()
    t.same(shop.typesOf('order', 'o1'), [`Delivered ${gone}`])
  }),
)

t.test('wall clocks that jump a year expire nothing, because only the running time of leaders counts', t =>
  onVirtualTime(t, async world => {
    const shop = await startShop(world, [orderKeptFor('90d'), accountKeptFor('90d')])
    await shop.send('order', 'o1', 'Delivered')
    for (const command of ['Deposit', 'CloseYear']) await shop.send('account', 'a', command)
    await shop.someRounds()
    await world.until(async () => Object.keys((await shop.retention()).rules).length === 2, 'both are seen')
    world.turnCalendar(365 * dayMs)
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
    await world.until(() => both().join() === `${gone},${gone} Carried`, 'after 91 days')
    t.same(shop.typesOf('order', 'later'), ['Delivered'], 'what has ended later stays')

    const { parts } = await shop.start('d')
    await shop.start('e')
    await parts.controller.submit(
      { type: 'change-settings', settings: { replicas: 5 } },
      { timeoutMs: 30_000 },
    )
    await settle(world)
    // By themselves they look once a minute.
    await parts.removalMarks.notify(1, shop.leader().parts.engine.status(1)?.commitIndex ?? 0)
    t.same(both(), [[gone], [`${gone} Carried`]], 'new replicas have what is left')
    t.match(await shop.send('account', 'a', 'Deposit', 'next'), { sequence: 4 })
  }),
)

t.test('the leader names a query of another node that needs the events', t =>
  onVirtualTime(t, async world => {
    const shop = await startShop(world, [orderKeptFor('0s')])
    const { peerId } = shop.follower()
    await world.stop(peerId)
    await shop.start(peerId, { queries: [sales(true)] })
    await settle(world)
    await shop.send('order', 'o1', 'Delivered')
    await shop.someRounds()
    await shop.untilBlockedBy(/query sales needs them.*needsEnded: false/)
    t.same(shop.typesOf('order', 'o1'), ['Delivered'])
  }),
)

t.test('with compression, finished process instances are removed after 30 days', t =>
  onVirtualTime(t, async world => {
    const paying = defineProcess({
      ...({ name: 'paying', startFrom: 'beginning', emptyState: {} } as const),
      correlate: ({ aggregate }) => aggregate.id,
      react: () => [end()],
    })
    // Retention only asks whether the store compresses, so the memory store can say that it does.
    for (const name of ['a', 'b', 'c']) Object.assign(world.diskOf(name).store, { compresses: true })
    const shop = await startShop(world, [orderKeptFor('90d')], { processes: [paying] })
    const steps = (): string => shop.typesOf('glyn.process.paying', 'o1').join()
    await shop.send('order', 'o1', 'Delivered')
    await world.until(() => steps() === 'Reacted', 'it has ended')
    await shop.someRounds()
    await shop.pass(29)
    t.equal(steps(), 'Reacted')
    await shop.pass(2)
    await shop.someRounds()
    t.equal(steps(), gone)
  }),
)

t.test('an event that waits in a process instance stays, even before it is listed as failed', t =>
  onVirtualTime(t, async world => {
    const billing = defineProcess({
      ...({ name: 'billing', startFrom: 'beginning', emptyState: {}, attempts: 1 } as const),
      correlate: () => 'all',
      react(_, { type }) {
        if (type === 'Delivered') throw new Error('no price')
        // Tried again for most of a minute: only then it is the turn of the list.
        return [send('unknown', 'u', { type: 'Bill', data: {} })]
      },
    })
    const shop = await startShop(world, [orderKeptFor('0s')], { processes: [billing] })
    await shop.send('order', 'other', 'Placed')
    await shop.send('order', 'o1', 'Delivered')
    await world.until(
      () => shop.typesOf('glyn.process.billing', 'all').join() === 'Reacted Reacted',
      'it waits',
    )
    await shop.someRounds()
    t.same(shop.typesOf('order', 'o1'), ['Delivered'])
    await shop.untilBlockedBy(/process billing has not handled all events of order\/o1: they wait in all/)
    const deletion = await shop.follower().deleteAggregate('order', 'o1', { timeoutMs: 5000 })
    t.match(deletion, { isDeleted: false })
  }),
)

t.test('an earlier end is not mistaken for the outcome of a deletion', t =>
  onVirtualTime(t, async world => {
    const shop = await startShop(world, [orderKeptFor('90d')])
    await shop.send('order', 'o1', 'Delivered')
    const { host } = shop.leader().parts
    const last = { aggregate: { type: 'order', id: 'o1' }, partition: 1, sequence: 1 }
    t.equal(await markRemoved(host, last, { reason: 'ended' }), true)
    t.equal(await markRemoved(host, last, {}), false)
  }),
)

t.test('a rule that is removed and restored within one term applies at once', t =>
  onVirtualTime(t, async world => {
    const order = { ...orderKeptFor('90d') }
    const { ends } = order
    const shop = await startShop(world, [order])
    await shop.send('order', 'o1', 'Delivered')
    await shop.someRounds()
    for (let day = 0; day < 10; day += 1) await shop.pass(1)
    changeEnds(order, undefined)
    await shop.someRounds()
    changeEnds(order, ends)
    await shop.someRounds()
    const { ageMs } = await shop.retention()
    shop.skip(1)
    await shop.someRounds()
    t.ok((await shop.retention()).ageMs >= ageMs + dayMs, 'the age of the partition is written down')
  }),
)

t.test('an event that was blocked while keepFor grew from zero is removed after the new period', t =>
  onVirtualTime(t, async world => {
    const order = { ...orderKeptFor('0s') }
    const shop = await startShop(world, [order], { queries: [sales(false)] })
    await shop.follower().queries.pause('sales')
    await shop.send('order', 'o1', 'Delivered')
    await shop.untilBlockedBy(/query sales/)
    changeEnds(order, orderKeptFor('1d').ends)
    await shop.someRounds()
    await shop.follower().queries.resume('sales')
    await shop.someRounds()
    t.same(shop.typesOf('order', 'o1'), ['Delivered'])
    shop.skip(1)
    await world.until(() => shop.typesOf('order', 'o1').join() === gone, 'it has gone')
  }),
)
