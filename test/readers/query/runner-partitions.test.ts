// A query on a new node first reads the history that has already been copied.
import t from 'tap'
import { createRunnerPartitions } from '../../../src/readers/query/thread/runner-partitions.ts'

t.test('old history on this node comes before old history elsewhere, but nothing starves', async t => {
  const partitions = createRunnerPartitions({
    batchEventsMax: 100,
    resting: [],
    suspects: [],
    positionOf: () => 0,
  })
  partitions.learn([
    { partition: 1, index: 5000, readable: 0 },
    { partition: 2, index: 5000, readable: 0 },
    { partition: 3, index: 10, readable: 0 },
  ])
  const take = (count: number) => Array.from({ length: count }, () => partitions.next())
  t.strictSame(take(3), [1, 2, 3])
  partitions.learnReadable([[2, 9000]])
  t.equal(partitions.readableOf(2), 5000, 'it reads no further than the head that it knows')
  t.strictSame(take(4), [2, 3, 2, 3])
  t.ok(take(128).includes(1))
})

t.test('partitions take turns, and batches grow back to their limit but not beyond it', async t => {
  const partitions = createRunnerPartitions({
    batchEventsMax: 5,
    resting: [1],
    suspects: [],
    positionOf: () => 0,
  })
  partitions.learn([1, 2].map(partition => ({ partition, index: 10, readable: 0 })))
  partitions.wake(1)
  const turns = Array.from({ length: 8 }, () => {
    const partition = partitions.next()
    const limit = partitions.limitOf(partition)
    partitions.grow(partition)
    return limit
  })
  t.same(turns, [1, 5, 2, 5, 4, 5, 5, 5])
})
