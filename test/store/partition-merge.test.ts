// The merge gives one sequence, whatever its pages, its memory and the progress of its reader.
import * as fc from 'fast-check'
import t from 'tap'
import { PartitionMerge } from '../../src/store/partition-merge.ts'
import { seed } from '../support/seed.ts'

/** Each entry is the fields of its events, and their `count`. Returns the reader's sequence, and the pages that were read. */
async function mergeAll(
  entries,
  { bytesMax = 1e6, pageEventsMax = 100, eventsMax = 100, runsMax = 1000, heads } = {},
) {
  const logs = Map.groupBy(entries, ({ partition }) => partition)
  const merge = new PartitionMerge({ bytesMax, pageEventsMax })
  const checkpoints = new Map()
  const seen = []
  const reads = []
  const read = async ({ partition, afterIndex }, limit) => {
    reads.push(partition)
    const page = logs.get(partition).slice(afterIndex, afterIndex + limit)
    const events = page.flatMap(({ count = 1, ...fields }, offset) =>
      Array(count).fill({ data: '', metadata: '', ...fields, index: afterIndex + offset + 1 }),
    )
    return { events, throughIndex: afterIndex + page.length }
  }
  for (;;) {
    const ranges = [...logs].map(([partition, log]) => ({
      partition,
      afterIndex: checkpoints.get(partition) ?? 0,
      throughIndex: heads?.[partition] ?? log.length,
    }))
    const runs = await merge.step(ranges, { eventsMax, readsMax: 2, read })
    if (runs.length === 0) return { names: seen.map(({ name }) => name), reads }
    for (const { partition, throughIndex, events } of runs.slice(0, runsMax)) {
      checkpoints.set(partition, throughIndex)
      seen.push(...events)
    }
  }
}

t.test('entries come once and in the order of their stamps, with any limits', async t => {
  const upTo = (max: number) => fc.integer({ min: 1, max })
  const entry = fc.record({
    partition: upTo(5),
    count: fc.nat(3),
    data: fc.constantFrom('', 'x'.repeat(3000)),
  })
  const limits = fc.record({
    bytesMax: upTo(20_000),
    pageEventsMax: upTo(8),
    eventsMax: upTo(30),
    runsMax: upTo(30),
  })
  const property = fc.asyncProperty(
    fc.array(entry, { maxLength: 60, size: 'max' }),
    limits,
    async (drawn, limits) => {
      const entries = drawn.map((one, name) => ({ ...one, name, stamp: name + 1 }))
      const { names } = await mergeAll(entries, limits)
      return String(names) === String(entries.flatMap(({ name, count }) => Array(count).fill(name)))
    },
  )
  await t.resolves(fc.assert(property, { seed, numRuns: 200 }))
})

t.test(
  'old history is merged by time, precedes stamps whatever its date, and ties go to the lower partition',
  async t => {
    const { names } = await mergeAll([
      { name: 'tie in 2', partition: 2, timeMs: 20 },
      { name: 'wrong date', partition: 2, timeMs: Date.parse('9999-01-01') },
      { name: 'tie in 1', partition: 1, timeMs: 20 },
      { name: 'stamped', partition: 1, timeMs: 1, stamp: 1 },
      { name: 'oldest', partition: 3, timeMs: 19 },
    ])
    t.same(names, ['oldest', 'tie in 1', 'tie in 2', 'wrong date', 'stamped'])
  },
)

const alternating = (fields = {}) =>
  [1, 2, 3, 4].map(stamp => ({ name: stamp, stamp, partition: 2 - (stamp % 2), ...fields }))

t.test('a page that goes beyond a head is not merged beyond it', async t => {
  t.same((await mergeAll(alternating(), { heads: { 1: 1, 2: 1 } })).names, [1, 2])
})

t.test('a page is read once, unless its entries exceed the memory', async t => {
  t.same((await mergeAll(alternating(), { runsMax: 1 })).reads, [1, 2])
  const { names, reads } = await mergeAll(alternating({ data: 'x'.repeat(5000) }), { bytesMax: 4000 })
  t.same([names, reads.length], [[1, 2, 3, 4], 8])
})

t.test('a page that was being read during an erasure is dropped', async t => {
  const merge = new PartitionMerge({ bytesMax: 1e6, pageEventsMax: 10 })
  const step = (data: string, meanwhile = () => {}) =>
    merge.step([{ partition: 1, afterIndex: 0, throughIndex: 1 }], {
      eventsMax: 10,
      readsMax: 1,
      async read() {
        meanwhile()
        return { events: [{ index: 1, stamp: 1, data, metadata: '' }], throughIndex: 1 }
      },
    })
  t.same(await step('secret', () => merge.forget()), [])
  t.match(await step('erased'), [{ events: [{ data: 'erased' }] }])
})
