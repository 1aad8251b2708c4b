// Other programs use the database of a node: it waits for them, says who they are, and goes on.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import { type Log, type LogFields, silentLog } from '../../../../src/core/log.ts'
import { createSubjectKey } from '../../../../src/store/event-cipher.ts'
import { keyDatabasePath } from '../../../../src/store/sqlite/keys/key-files.ts'
import { openSqliteKeyStore } from '../../../../src/store/sqlite/keys/sqlite-key-store.ts'
import { lockHoldersOf } from '../../../../src/store/sqlite/locks/lock-holders.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { createStoreProblems } from '../../../../src/store/sqlite/store-problems.ts'
import { createCheckpoints } from '../../../../src/store/sqlite/writer/checkpoints.ts'
import { createWal } from '../../../../src/store/sqlite/writer/wal.ts'
import { until } from '../../../mesh/real-clock.ts'
import { batchOf, createChain } from '../../entries.ts'
import { runChild } from '../../run-child.ts'

async function neighbour(t: Test, path: string, what: 'read' | 'write') {
  const child = runChild('keep-open.ts', { arguments: [path, what] })
  t.teardown(() => child.process.kill('SIGKILL'))
  await child.line('held')
  return {
    name:
      process.platform === 'linux'
        ? new RegExp(`node \\(process ${child.pid}\\)`)
        : /an unidentified program/,
    async leave() {
      child.process.kill('SIGKILL')
      await child.ended
    },
  }
}

/** A log whose next warning can be waited for. */
function createListener(): { readonly log: Log; warning(): Promise<readonly [LogFields, string]> } {
  let next = Promise.withResolvers<readonly [LogFields, string]>()
  return {
    log: {
      ...silentLog,
      warn(fields, message) {
        next.resolve([fields, message])
        next = Promise.withResolvers()
      },
    },
    warning: () => next.promise,
  }
}

t.test(
  'a write waits while another program has the database locked, and is acknowledged after it',
  async t => {
    const path = join(t.testdir(), 'glyn.db')
    const { log, warning } = createListener()
    const store = await openSqliteStore({ path, log })
    t.teardown(() => store.close())
    const chain = createChain()
    const write = () =>
      store.write(batchOf({ partitions: [{ partition: 1, entries: [chain.command('a')] }] }))
    await write()
    const other = await neighbour(t, path, 'write')
    let isDurable = false
    const warned = warning()
    const late = write().then(() => {
      isDurable = true
    })
    const [, message] = await warned
    t.match(message, other.name)
    t.match(message, /has kept .*glyn\.db locked for 1 s/)
    t.notOk(isDurable)
    t.match(store.problems(), [{ text: other.name, stopsWrites: true }])
    t.equal(store.recover()[0]?.lastIndex, 1, 'it can be read')
    await other.leave()
    await late
    await write()
    t.same(store.problems(), [])
    t.equal(store.recover()[0]?.lastIndex, 3)
  },
)

t.test('a store that is closed under a lock acknowledges nothing that it could not write', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = await openSqliteStore({ path })
  const other = await neighbour(t, path, 'write')
  const entries = [createChain().command('a')]
  const write = store.write(batchOf({ partitions: [{ partition: 1, entries }] }))
  const rejected = t.rejects(write, { code: 'EVENT_STORE_ERROR', message: other.name })
  await store.close()
  await rejected
  await other.leave()
  const again = await openSqliteStore({ path })
  t.teardown(() => again.close())
  t.same(again.recover(), [])
})

t.test('a store opens when another program lets go of the database', async t => {
  const path = join(t.testdir(), 'glyn.db')
  await (await openSqliteStore({ path })).close()
  const other = await neighbour(t, path, 'write')
  const { log, warning } = createListener()
  const warned = warning()
  const opening = openSqliteStore({ path, log })
  const [, message] = await warned
  t.match(message, other.name)
  await other.leave()
  const store = await opening
  t.teardown(() => store.close())
  t.same(store.problems(), [])
})

t.test('keys that cannot be written because of another program name it, and are written later', async t => {
  const directory = t.testdir()
  const keys = await openSqliteKeyStore({ directory })
  t.teardown(() => keys.close())
  const join = () =>
    keys.join({ keys: [createSubjectKey('s'.repeat(43), { type: 'a', id: '1' })], forgotten: [] })
  await join()
  const other = await neighbour(t, keyDatabasePath(directory), 'write')
  await t.rejects(join(), { code: 'EVENT_STORE_ERROR', message: other.name })
  await other.leave()
  await join()
  t.equal(keys.keysOf('s'.repeat(43)).length, 2)
})

t.test('a program that reads in one long transaction is named while the WAL grows', async t => {
  const path = join(t.testdir(), 'glyn.db')
  await (await openSqliteStore({ path })).close()
  const other = await neighbour(t, path, 'read')
  if (process.platform === 'linux') t.match(lockHoldersOf(path, 'read'), [other.name])
  t.same(lockHoldersOf(path, 'write'), [])
  await other.leave()
  t.same(lockHoldersOf(path, 'read'), [])
  const problems = createStoreProblems({ path, log: silentLog })
  problems.record({ type: 'wal-grows', bytes: 300 * 1024 ** 2, by: ['sqlite3 (process 4711)'] })
  t.match(problems.list(), [
    { text: /glyn\.db-wal has grown to 300 MiB, because sqlite3 \(process 4711\) reads/, stopsWrites: false },
  ])
  problems.record({ type: 'wal-released' })
  t.same(problems.list(), [])
})

t.test('a WAL that a reader keeps from being reused is reported, and emptied once nobody reads', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const database = new Database(path)
  t.teardown(() => database.close())
  database.pragma('journal_mode = wal')
  database.exec('create table a (b)')
  const wal = createWal(database)
  /** What the writer would see of a long WAL: nobody has to write one. */
  let state = { pages: 70_000, left: 69_000 }
  let truncated = 0
  const long: (number | null)[] = []
  const checkpoints = createCheckpoints({
    path,
    wal: {
      state: () => state,
      checkpoint() {},
      truncate() {
        truncated += 1
        return true
      },
    },
    onCrash: error => t.fail(error.message),
    onLong: bytes => void long.push(bytes),
  })
  await until('it is told', () => {
    state = { pages: state.pages + 5000, left: state.left + 5000 }
    checkpoints.keepUp()
    return long.length > 0
  })
  t.ok(Number(long[0]) > 70_000 * 4096)
  t.notOk(checkpoints.shrink())
  t.equal(truncated, 0, 'not while somebody reads')
  state = { ...state, left: 0 }
  await until('it is emptied', () => checkpoints.shrink() || truncated > 0)
  state = { pages: 0, left: 0 }
  t.ok(checkpoints.shrink())
  t.equal(long.at(-1), null)
  await checkpoints.close()

  database.exec('insert into a values (1)')
  const reader = new Database(path)
  reader.exec('begin; select * from a')
  wal.checkpoint()
  wal.truncate()
  t.ok(statSync(`${path}-wal`).size > 0, 'not under a reader, and without waiting for it')
  reader.close()
  wal.truncate()
  t.equal(statSync(`${path}-wal`).size, 0)
})
