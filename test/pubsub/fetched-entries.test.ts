// The answer to a fetch holds about as many events as the reader asked for.
import t from 'tap'
import { readEntriesFor } from '../../src/pubsub/fetched-entries.ts'
import { entryBytes } from '../../src/raft/entry-bytes.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { batchOf, createChain } from '../store/entries.ts'

const chain = createChain()
for (let number = 0; number < 100; number += 1) chain.noop()
for (let number = 0; number < 200; number += 1) chain.command('a', { events: 5 })
const store = createMemoryStore()
await store.write(batchOf({ partitions: [{ partition: 1, entries: chain.entries }] }))

const count = (afterIndex: number, limit: number | undefined, bytesMax = 1e9): number =>
  readEntriesFor(store.log(1), { afterIndex, throughIndex: 290, limit, bytesMax }).length

t.test('it counts events, not entries', async t => {
  t.equal(count(100, 500), 100)
  t.equal(count(100, 1), 1)
  t.equal(count(0, 1), 101, 'entries without events do not count')
})

t.test('it ends at the commit index and at the size limit', async t => {
  t.equal(count(280, 500), 10)
  t.equal(count(100, 500, 1), 1)
  t.equal(count(100, 500, 10_000), count(100, undefined, 10_000))
  t.equal(count(100, undefined), 190, 'a member of an earlier release sends no limit')
})

t.test('the size limit holds across reads, and an answer takes few of them', async t => {
  const sampleBytes = chain.entries.slice(100, 116).reduce((sum, entry) => sum + entryBytes(entry), 0)
  for (const [bytesMax, ...expected] of [
    [1e9, 100, 2],
    [sampleBytes + 1, 16, 2],
    [sampleBytes - 1, 15, 1],
  ]) {
    let reads = 0
    function entries(...range) {
      reads += 1
      return store.log(1).entries(...range)
    }
    const answer = readEntriesFor({ entries }, { afterIndex: 100, throughIndex: 290, limit: 500, bytesMax })
    t.same([answer.length, reads], expected)
  }
})
