// The main path on one node. instances.slow.ts has the command line, paging and clusters.
import t from 'tap'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const running = (fields = {}) => ({
  partitions: 2,
  aggregates: [counter],
  processes: [
    defineProcess({
      name: 'fees',
      filter: { eventTypes: ['Added'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: { amount: 0 },
      react: () => ({ state: { amount: 5 }, do: [] }),
      ...fields,
    }),
  ],
})

t.test('idle instances are counted by version, and migrated on request', t =>
  onVirtualTime(t, async world => {
    const first = await world.start('a', running())
    for (const id of ['ann', 'bob']) await first.execute('counter', id, add(1))
    await world.advance(1000)
    await world.stop('a')

    const { processes } = await world.start(
      'a',
      running({ version: 2, migrations: [{ to: 2, state: old => old }] }),
    )
    await world.advance(3000)
    t.match(await processes.countInstances('fees'), {
      activeVersion: 2,
      versions: [{ version: 1, instances: 2 }],
    })
    t.match(await processes.migrateInstances('fees'), { version: 2, migrated: 2 })
    t.match(await processes.countInstances('fees'), { versions: [{ version: 2, instances: 2 }] })
  }),
)
