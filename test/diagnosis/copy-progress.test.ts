// The progress of a new node's copy, and its estimate of the time left.
import t from 'tap'
import { trackCopyProgress } from '../../src/diagnosis/copy-progress.ts'

t.test('it counts the partitions that were missing, until all have arrived', async t => {
  let now = 0
  const local = new Set([1])
  const copied = new Map<number, number>()
  const on = (peerId: string) => ({ voters: [`${peerId}/s`], learners: [] })
  const progress = trackCopyProgress({
    self: 'b',
    clock: { now: () => now },
    state: () => ({ wanted: new Map([on('b'), on('b'), on('b'), on('c')].map((one, at) => [at + 1, one])) }),
    isLocal: partition => local.has(partition),
    feed: {
      heads: () => new Map([1, 2, 3, 4].map(partition => [partition, 5000])),
      readableThrough: partition => copied.get(partition) ?? 0,
    },
  })
  t.strictSame(progress(), { done: 0, total: 10_000, leftMs: null })
  now = 2000
  t.equal(progress()?.leftMs, null, 'nothing has arrived')
  copied.set(2, 2000)
  t.strictSame(progress(), { done: 2000, total: 10_000, leftMs: 8000 })
  now = 5000
  local.add(2)
  t.strictSame(progress(), { done: 5000, total: 10_000, leftMs: 5000 })
  local.add(3)
  t.equal(progress(), null)
})
