import t from 'tap'
import { defineProcess, end } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, happen } from '../backlog/aged-shop.ts'

t.test('correlate runs once for each event of a backlog, and only for those of its filter', t =>
  onVirtualTime(t, async world => {
    const first = await world.start('a', { aggregates, partitions: 2 })
    await happen(first, ['order', 'Placed'], 50)
    await happen(first, ['order', 'Noted'], 50)
    await world.stop('a')

    const correlated: string[] = []
    const added = defineProcess({
      name: 'added',
      startFrom: 'beginning',
      filter: { eventTypes: ['Placed'] },
      correlate({ aggregate }) {
        correlated.push(aggregate.id)
        return aggregate.id
      },
      emptyState: {},
      react: () => [end()],
    })
    const node = await world.start('a', { aggregates, partitions: 2, processes: [added] })
    await world.advance(5000)
    t.match(await node.processes.countInstances('added'), { ended: 50 })
    t.equal(correlated.length, 50)
  }),
)
