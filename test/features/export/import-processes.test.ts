// What a process manager does after an import, for each choice of its name and start that the manual describes.
import { Readable } from 'node:stream'
import t from 'tap'
import { exportToStream, runImport, runningSource } from '../../../src/features/export/index.ts'
import { after, defineProcess, send } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const signal = new AbortController().signal
/** Each event of the order is picked at once, and adds a reminder ten seconds later. */
const picking = fields =>
  defineProcess({
    name: 'picking',
    emptyState: {},
    correlate: ({ aggregate: { id } }) => (id === 'order' ? id : null),
    react: () => [
      send('counter', 'picked', add(1)),
      after('10s', send('counter', 'reminded', add(1)), { name: 'remind' }),
    ],
    ...fields,
  })

async function exportOf(t, { gapMs }) {
  let text = ''
  await onVirtualTime(t, async world => {
    const node = await world.start('old', { aggregates: [counter], processes: [picking({})], partitions: 2 })
    for (const waitMs of [gapMs, 1000]) {
      await node.execute('counter', 'order', add(1))
      await world.advance(waitMs)
    }
    const put = async lines => {
      text += lines
    }
    await exportToStream(await runningSource(node), put, { format: 'ndjson', from: '', types: null, signal })
  })
  return text
}

for (const [title, gapMs, fields, expected] of [
  ['a new name ignores the history', 1000, { name: 'new' }, { picked: 2, timers: [] }],
  [
    'the old name restores instances and timers',
    1000,
    { startFrom: 'beginning' },
    { picked: 2, timers: [1] },
  ],
  [
    'a new name repeats the commands',
    1000,
    { name: 'new', startFrom: 'beginning' },
    { picked: 4, timers: [1] },
  ],
  [
    'the old name repeats a command that followed a timer',
    12_000,
    { startFrom: 'beginning' },
    { picked: 3, timers: [1] },
  ],
])
  t.test(title, async t => {
    const text = await exportOf(t, { gapMs })
    await onVirtualTime(t, async world => {
      const options = { aggregates: [counter], partitions: 3 }
      await runImport(Readable.from([text]), 'file', await world.start('new', options), {
        signal,
        timeoutMs: 10_000,
      })
      await world.stop('new')
      const process = picking(fields)
      const node = await world.start('new', { ...options, processes: [process] })
      await world.advance(3000)
      const { instances } = await node.processes.listInstances(process.name)
      const picked = (await node.loadAggregate('counter', 'picked')).sequence
      t.same({ picked, timers: instances.map(({ timers }) => timers) }, expected)
    })
  })
