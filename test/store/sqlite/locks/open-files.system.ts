// Somebody deletes or moves files that the store has open: what it acknowledges is in the folder all the same.
import fs, { copyFileSync, existsSync, renameSync, rmSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import { watchOpenFiles } from '../../../../src/store/sqlite/locks/open-files.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { createWal } from '../../../../src/store/sqlite/writer/wal.ts'
import type { LocalStore } from '../../../../src/store/store.ts'
import { until } from '../../../mesh/real-clock.ts'
import { batchOf } from '../../entries.ts'
import { runChild } from '../../run-child.ts'

/** So many more would be acknowledged if nobody noticed. */
const unnoticed = 50

for (const [suffix, what] of [
  ['-wal', 'log'],
  ['-shm', 'index of its log'],
] as const) {
  t.test(`what is acknowledged after the ${what} was deleted survives SIGKILL`, async t => {
    const path = join(t.testdir(), 'glyn.db')
    const child = runChild('write-on.ts', { arguments: [path, '1000000', '100'] })
    t.teardown(() => child.process.kill('SIGKILL'))
    await child.line('ok')
    rmSync(`${path}${suffix}`)
    // What it has printed until now may still be in the pipe, which is read between two turns.
    await nextTurn()
    await nextTurn()
    const deletedAt = child.lines.filter(line => line === 'ok').length
    const isOver = (): boolean =>
      child.lines.at(-1) !== 'ok' || (suffix === '-wal' && child.lines.length > deletedAt + unnoticed)
    await until('it is noticed', isOver)
    child.process.kill('SIGKILL')
    await child.ended
    t.match(
      await child.line('failed'),
      /glyn\.db-\w+ was deleted while the node was running\. Nothing is lost/,
    )

    const store = await openSqliteStore({ path })
    t.teardown(() => store.close())
    const acknowledged = child.lines.filter(line => line === 'ok').length
    t.ok(acknowledged > deletedAt - 1)
    t.equal(store.settings().get('number'), String(acknowledged))
  })
}

/** What the store says when it has stopped. */
async function failureOf(store: LocalStore): Promise<unknown> {
  let failure: unknown
  const write = (): Promise<void> =>
    store.write(batchOf({ settings: { a: 'b' } })).then(write, (error: unknown) => {
      failure = error
    })
  void write()
  await until('a write fails', () => failure !== undefined)
  return failure
}

t.test('a store whose database file was moved away says so, and acknowledges nothing more', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = await openSqliteStore({ path })
  t.teardown(() => store.close())
  renameSync(path, `${path}.old`)
  t.match(await failureOf(store), {
    code: 'EVENT_STORE_ERROR',
    message: /glyn\.db was deleted, moved or replaced/,
  })
})

t.test('where others have written beside a deleted log, nothing is mixed or acknowledged', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = await openSqliteStore({ path })
  t.teardown(() => store.close())
  await store.write(batchOf({ settings: { a: 'b' } }))
  const child = runChild('write-beside.ts', { arguments: [path] })
  t.equal(await child.ended, 0, child.errors())
  t.match(await failureOf(store), { message: /-wal was deleted .*another program has written/ })
})

/** In the second after a look at all files, in which the log alone is looked at. */
function watched(t: Test, looks = 1) {
  const path = join(t.testdir(), 'glyn.db')
  const database = new Database(path)
  database.pragma('journal_mode = wal')
  database.exec('create table a (a)')
  const files = watchOpenFiles({ path, wal: createWal(database) })
  t.teardown(() => {
    files.close()
    database.close()
  })
  let nowMs = 0
  t.capture(performance, 'now', () => nowMs)
  for (let look = 0; look < looks; look += 1) {
    nowMs += 1000
    t.equal(files.check(), null)
  }
  // The clock of the file system has gone on, too.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  return { files, log: `${path}-wal` }
}

for (const looks of [1, 2]) {
  t.test(`a log that was moved away after look ${looks} is noticed after the next sync`, async t => {
    const { files, log } = watched(t, looks)
    renameSync(log, `${log}.old`)
    t.match(files.check(), { message: /-wal was deleted while the node was running\. Nothing is lost/ })
  })

  t.test('so is another file in the place of the log', async t => {
    const { files, log } = watched(t, looks)
    copyFileSync(log, `${log}.copy`)
    renameSync(`${log}.copy`, log)
    t.throws(() => files.check(), { message: /-wal was deleted .*another program has written/ })
  })
}

const skip = existsSync('/proc/self/fd') ? false : 'this system has no /proc'
t.test(
  'nobody asks for the times of the log after a sync, which would slow the next one',
  { skip },
  async t => {
    const { files } = watched(t)
    const stats = t.capture(fs, 'statSync', fs.statSync)
    syncBuiltinESMExports()
    t.equal(files.check(), null)
    stats.restore()
    syncBuiltinESMExports()
    t.same(stats.args(), [])
  },
)

const isExt4 = process.platform === 'linux' && fs.statfsSync(import.meta.dirname).type === 0xef53

t.test('where the time of the folder tells, no path is looked up while nothing changes there', async t => {
  const { files, log } = watched(t, 2)
  const lookups = t.capture(fs, 'existsSync', fs.existsSync)
  syncBuiltinESMExports()
  t.teardown(() => {
    lookups.restore()
    syncBuiltinESMExports()
  })
  t.equal(files.check(), null)
  if (isExt4) t.equal(lookups.args().length, 0)
  fs.writeFileSync(`${log}.other`, '')
  t.equal(files.check(), null, 'another file is no loss')
})

t.test('a clock of the file system that has not gone on yet hides no loss', async t => {
  t.capture(fs, 'fstatSync', () => ({ ctimeMs: 1 }) as never)
  syncBuiltinESMExports()
  t.teardown(() => void setImmediate(syncBuiltinESMExports))
  const { files, log } = watched(t, 1)
  rmSync(log)
  t.match(files.check(), { message: /-wal was deleted/ })
})
