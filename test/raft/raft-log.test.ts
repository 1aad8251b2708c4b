// What the log keeps in memory.
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import type { Entry } from '../../src/raft/entry.ts'
import { RaftLog } from '../../src/raft/raft-log.ts'
import { collectGarbage } from '../support/collect-garbage.ts'
import { hashEntry, removeCommands } from './replica-disk.ts'

t.test('entries that are durable and committed do not stay in memory, however large', async t => {
  const reader = { entries: () => [], term: () => undefined, hash: () => undefined }
  const log = new RaftLog({ reader, hashEntry, lastIndex: 0, commitIndex: 0, formerEnd: null })
  const seen: WeakRef<Entry>[] = []
  for (let number = 0; number < 200; number += 1) {
    seen.push(new WeakRef(log.append({ term: 1, kind: 'command', payload: new Uint8Array(100_000) })))
  }
  log.takeWrite()
  log.written()
  log.commitTo(log.lastIndex)
  await turn()
  collectGarbage()
  const alive = seen.filter(entry => entry.deref() !== undefined).length
  t.ok(alive <= 2, `${alive} of 200 entries of 100 kB are held; allowed: 64 KiB, and the last`)
  t.equal(log.lastIndex, 200)
})

t.test(
  'a log without other members serves its last commits from memory, until the cache is dropped',
  async t => {
    const reader = { entries: () => [], term: () => undefined, hash: () => undefined }
    const log = new RaftLog({ reader, hashEntry, lastIndex: 0, commitIndex: 0, formerEnd: null })
    log.hasReaders = false
    const appended = [1, 2, 3].map(() => {
      const entry = log.append({ term: 1, kind: 'command', payload: new Uint8Array(200) })
      log.takeWrite()
      log.written()
      log.commitTo(log.lastIndex)
      return entry
    })
    t.same(log.entries(1, 3, 10_000), appended)
    log.dropCache()
    t.same(log.entries(1, 3, 10_000), [], 'they come from the store')
  },
)

t.test('a busy log without other members keeps its last commit through the next write', async t => {
  const reader = { entries: () => [], term: () => undefined, hash: () => undefined }
  const log = new RaftLog({ reader, hashEntry, lastIndex: 0, commitIndex: 0, formerEnd: null })
  log.hasReaders = false
  const write = () => {
    const entries = Array.from({ length: 30 }, () =>
      log.append({ term: 1, kind: 'command', payload: new Uint8Array(500) }),
    )
    log.takeWrite()
    log.written()
    return entries
  }
  const first = write()
  log.commitTo(log.lastIndex)
  write()
  t.same(log.entries(1, 30, 100_000), first)
})

t.test('entries from memory never end within a run of removed ones', async t => {
  const reader = { entries: () => [], term: () => undefined, hash: () => undefined }
  const open = () => new RaftLog({ reader, hashEntry, lastIndex: 0, commitIndex: 0, formerEnd: null })
  const [leader, follower] = [open(), open()]
  const entries = [1, 2, 3, 4].map(() =>
    leader.append({ term: 1, kind: 'command', payload: Uint8Array.of(1) }),
  )
  removeCommands(
    { hardState: { term: 1, vote: null, commit: 4 }, entries },
    { from: 1, to: 3, forgetsAll: false },
  )
  follower.take(entries)
  t.same(follower.entries(1, 4, 1), entries.slice(0, 3))
})
