// What a cut names is committed. Where the replica here does not hear that from its leader, readers of the order ask another one.
import t from 'tap'
import { cutsAggregate } from '../../../src/core/history/event-order.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createEventOrder } from '../../../src/features/ordering/event-order.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

t.test('the feed is told how far cuts reach, where it has not heard that a moment later', async t => {
  const clock = createManualClock()
  const heads = new Map([1, 2, 3].map(partition => [partition, 5]))
  const told: number[][] = []
  const data = '{"reaches":[[2,9],[3,7]]}'
  const cut = { aggregateType: cutsAggregate.type, aggregateId: 'list', index: 5, data }
  const order = createEventOrder({
    clock,
    log: silentLog,
    members: { method() {} },
    table: { leaderOf: () => ({ leader: null }) },
    controller: { state: () => ({ settings: { cuts: 'list' } }), onChange() {} },
    feed: {
      heads: () => heads,
      read: async () => ({ events: [cut], throughIndex: 5 }),
      updateHead: (...head: number[]) => told.push(head),
    },
  } as unknown as Parameters<typeof createEventOrder>[0])
  t.teardown(order.stop)
  await order.readCuts(0, new AbortController())
  heads.set(3, 7)
  t.same(told, [], 'mostly the replica hears it by itself')
  await clock.advance(1000)
  t.same(told, [[2, 9]])
})
