// The whole change on one node: writes stop, and a new cluster with another layout continues the work.
import t from 'tap'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { regroup } from './regrouping.ts'
import { byAggregate, idsOf, plain, recorder, run } from './shop.ts'

t.test('a handler that is stuck in one of two joined partitions gets each event once', t =>
  onVirtualTime(
    t,
    async world => {
      const { definition, calls, failing } = recorder('mail')
      const codeWith = grouped => ({
        partitions: 2,
        aggregates: [plain('order', { grouped })],
        handlers: [definition],
      })
      failing.add('t0/o0')
      const old = await world.start('old', codeWith(false))
      for (const id of idsOf(8)) await run(old, 'order', id, 'Placed')
      await world.advance(100)
      await old.stopWrites()
      t.ok(calls.length > 0 && calls.length < 8)
      const { node, report } = await regroup(world, old, 'new', codeWith('shop'))
      t.match(report, { wereWritesStopped: true })
      t.same(report.eventsPerPartition.toSorted(), [0, 8])
      failing.clear()
      await run(node, 'order', 't0/o8', 'Placed')
      await world.advance(3000)
      t.same(byAggregate(calls), byAggregate(idsOf(9).map(id => `order/${id}/1`)))
    },
    { engine: 'raft' },
  ),
)
