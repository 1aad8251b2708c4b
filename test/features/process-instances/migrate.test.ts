// The main path on one node. instances.slow.ts has the command line, paging and clusters.
import t from 'tap'
import { after, send } from '../../../src/index.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { counter } from '../../support/counter.ts'
import { add, settle, startMember } from '../../support/steering.ts'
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

t.test('no node asks for a migration once it is done', t =>
  onVirtualTime(t, async world => {
    for (const name of 'ab') await startMember(world, name, running())
    await settle(world)
    await world.nodes()[0].execute('counter', 'ann', add(1))
    await world.advance(1000)
    const addTimers = () => after('1d', send('counter', 'ann', add(1)), { name: 'remind' })
    for (const name of 'ab') {
      await world.stop(name)
      await startMember(world, name, running({ version: 2, migrations: [{ to: 2, addTimers }] }))
    }
    await world.advance(30_000)
    async function asking() {
      const all = await Promise.all(world.nodes().map(node => node.status()))
      return all.map(({ notes }) => notes.some(note => note.includes('processes migrate fees')))
    }
    t.same(await asking(), [true, true])
    await world.nodes()[1].processes.migrateInstances('fees')
    // Members reuse their reports for a second.
    await world.advance(1001)
    t.same(await asking(), [false, false])
  }),
)
