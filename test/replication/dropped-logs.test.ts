// Logs that are deleted step by step: what is left of a damaged one is never gone on with.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { createDroppedLogs } from '../../src/replication/dropped-logs.ts'
import type { RecoveredPartition } from '../../src/store/store.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { batchOf, createChain } from '../store/entries.ts'
import { openPackedStore } from '../store/packed-store.ts'

t.test('a log that ends in a damaged block is neither taken back nor opened, and goes', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = openPackedStore(path, { packing: { newestEvents: 0, charactersMin: 3000 } })
  t.teardown(() => store.close())
  const chain = createChain()
  chain.config(['a/s'])
  for (let number = 0; number < 60; number += 1) chain.command(`p${number % 3}`)
  const hardState = { term: 1, vote: 'a/s', commit: 61 }
  await store.write(batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
  const other = new Database(path)
  t.ok(other.prepare("update blocks set text = x'00'").run().changes > 0)
  other.close()
  const clock = createManualClock()
  const logs = createDroppedLogs({ store, clock })
  const left = (): RecoveredPartition => {
    const [recovered] = store.recover()
    if (recovered === undefined) throw new Error('the partition is not there')
    return recovered
  }
  t.notOk(logs.isUnusable(left()))
  const isGone = logs.drop(left())
  await clock.advance(50)
  t.equal(left().lastIndex, 13)
  t.equal(logs.reclaim(1), undefined)
  t.ok(createDroppedLogs({ store, clock }).isUnusable(left()), 'after a restart')
  await clock.advance(100)
  await isGone
  t.equal(left().lastIndex, 0)
  t.match(logs.reclaim(1), { lastIndex: 0 })
})
