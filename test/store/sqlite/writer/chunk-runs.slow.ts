// Chunks of a copy share a transaction and a checkpoint, unless another write is waiting.
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { serialize } from 'node:v8'
import Database from 'better-sqlite3'
import t from 'tap'
import { encodeSentEntries } from '../../../../src/store/sent-entries.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { createCheckpoints } from '../../../../src/store/sqlite/writer/checkpoints.ts'
import { batchOf, createChain } from '../../entries.ts'

const chain = createChain()
const chunks = Array.from({ length: 12 }, (_, chunk) => {
  chain.config([`voter-${chunk}/s`])
  for (let number = 1; number < 100; number += 1) {
    const id = hash('md5', `${chunk} ${number}`)
    chain.command(id, { commandId: id })
  }
  return encodeSentEntries({ term: 1, previousTerm: 1, entries: chain.entries.slice(-100) })
})

async function open(t, path = join(t.testdir(), 'glyn.db')) {
  const store = await openSqliteStore({ path })
  t.teardown(() => store.close())
  const before = statSync(`${path}-wal`).size
  return {
    path,
    store,
    take: ([first, ...following]) => store.takeEntries(1, first, following),
    writtenBytes: () => statSync(`${path}-wal`).size - before,
  }
}

t.test('a run stores all its chunks, and writes less than half as much as they do singly', async t => {
  const together = await open(t)
  const end = await together.take(chunks)
  t.match(end, { newFrom: 1, lastIndex: 1200, hardState: { commit: 1200 }, configurations: { length: 12 } })
  t.match(together.store.recover(), [{ lastIndex: 1200, hardState: { commit: 1200 } }])
  const entries = together.store.log(1).entries(1, 1200, 1e9)
  t.ok(Buffer.from(entries.at(-1).hash).equals(chain.entries.at(-1).hash))
  const singly = await open(t, join(t.testdirName, 'singly', 'glyn.db'))
  for (const chunk of chunks) await singly.take([chunk])
  t.ok(together.writtenBytes() < singly.writtenBytes() / 2)
})

t.test('a run ends before a chunk that is damaged or does not follow', async t => {
  const { take } = await open(t)
  const damaged = chunks[2].with(-1, chunks[2].at(-1) ^ 1)
  t.match(await take(chunks.with(2, damaged)), { lastIndex: 200 })
  await t.rejects(take([damaged, chunks[3]]), { code: 'STORE_CORRUPT' })
  t.match(await take([chunks[2], chunks[4]]), { newFrom: 201, lastIndex: 300 })
  t.match(await take(chunks.slice(3)), { newFrom: 301, lastIndex: 1200 })
})

t.test('a waiting write ends every run that is ahead of it after one chunk', async t => {
  const { path, store, take } = await open(t)
  // The lock keeps the writer from starting until all three requests are queued.
  const lock = new Database(path).exec('begin immediate')
  const ends = [take(chunks), take(chunks.slice(1)), store.write(batchOf({ settings: { a: 'b' } }))]
  await new Promise(setImmediate)
  lock.close()
  t.match((await Promise.all(ends)).slice(0, 2), [{ lastIndex: 100 }, { lastIndex: 200 }])
})

t.test('a kill during a run loses only that run, and the copy resumes', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const program = join(import.meta.dirname, 'take-and-die.ts')
  const { signal } = spawnSync(process.execPath, [program, path], {
    input: serialize(chunks),
    timeout: 60_000,
  })
  t.equal(signal, 'SIGKILL')
  const { store, take } = await open(t, path)
  t.match(store.recover(), [{ lastIndex: 300, hardState: { commit: 300 } }])
  t.match(await take(chunks.slice(3)), { newFrom: 301, lastIndex: 1200 })
  const hashesOf = entries => entries.map(entry => Buffer.from(entry.hash).toString('hex'))
  t.same(hashesOf(store.log(1).entries(1, 1200, 1e9)), hashesOf(chain.entries))
})

/** Returns the length of the WAL at each checkpoint, in pages, after a copy. */
async function checkpointsAfterCopy(t, { commits, pagesPerCommit, scatteredCommits = 0 }) {
  const { path } = await open(t)
  let nowMs = 0
  t.capture(performance, 'now', () => nowMs)
  let pages = 0
  const checkpointedAt = []
  const wal = {
    state: () => ({ pages, left: 0 }),
    checkpoint() {
      checkpointedAt.push(pages)
      pages = 0
    },
  }
  const checkpoints = createCheckpoints({ path, wal, onCrash: t.error, onLong: t.fail })
  checkpoints.noteCopy()
  for (; nowMs < commits * 1000; nowMs += 1000) {
    pages += pagesPerCommit
    if (nowMs < scatteredCommits * 1000) checkpoints.noteScatteredFold()
    checkpoints.keepUp()
    checkpoints.finish(() => false)
  }
  await checkpoints.close()
  return checkpointedAt
}

t.test('a copy brings one checkpoint forward', async t => {
  t.same(await checkpointsAfterCopy(t, { commits: 38, pagesPerCommit: 1000 }), [6000, 16_000, 16_000])
})

t.test('scattered folds postpone checkpoints, but not that of a copy', async t => {
  const load = { commits: 66, pagesPerCommit: 1000, scatteredCommits: 20 }
  t.same(await checkpointsAfterCopy(t, load), [6000, 44_000, 16_000])
})

t.test('the threshold returns to normal even if the next transaction alone exceeds it', async t => {
  t.same(await checkpointsAfterCopy(t, { commits: 3, pagesPerCommit: 8000 }), [8000, 16_000])
})
