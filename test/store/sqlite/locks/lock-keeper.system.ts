// Whatever a part of the process does to the files of its data directory: nobody else takes it, and no command is lost.
import { closeSync, cpSync, openSync, rmSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import { silentLog } from '../../../../src/core/log.ts'
import { createNode } from '../../../../src/node/create-node.ts'
import { openDataDirectory } from '../../../../src/platform/data-directory.ts'
import { lockDirectory } from '../../../../src/store/directory-lock.ts'
import { processesThatLock } from '../../../../src/store/sqlite/locks/lock-holders.ts'
import { sharedSqliteStore } from '../../../../src/store/sqlite/shared/shared-sqlite-store.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { until } from '../../../mesh/real-clock.ts'
import { runChild } from '../../run-child.ts'

async function open(t: Test) {
  const directory = t.testdir()
  const taken: Error[] = []
  const opened = await openDataDirectory(directory, silentLog, { onTaken: error => void taken.push(error) })
  t.teardown(() => opened.close())
  const [keeper = 0] = [...processesThatLock(join(directory, 'lock'))].filter(pid => pid !== process.pid)
  return { directory, opened, taken, keeper }
}

/** What another process that wants the directory is told. */
async function tryToTake(directory: string): Promise<string> {
  const child = runChild('hold-lock.ts', { arguments: [directory] })
  const outcome = await child.line('held').catch((error: Error) => error.message)
  child.process.kill('SIGKILL')
  await child.ended
  return outcome
}

for (const mode of ['read', 'write'] as const) {
  t.test(
    `another SQLite in the process that opens glyn.db to ${mode} costs no acknowledged command`,
    async t => {
      const directory = t.testdir()
      const path = join(directory, 'glyn.db')
      const child = runChild('write-and-look.ts', { arguments: [directory, mode] })
      t.teardown(() => child.process.kill('SIGKILL'))
      await child.line('ok 30')
      const log = statSync(`${path}-wal`).ino
      // Where it is the last that has the database open, it deletes the log.
      const visitor = new Database(path)
      t.ok(visitor.prepare('select value from settings').pluck().get())
      visitor.close()
      t.equal(statSync(`${path}-wal`).ino, log)
      const next = Number(child.lines.at(-1)?.split(' ')[1]) + 30
      await child.line(`ok ${next}`)
      child.process.kill('SIGKILL')
      await child.ended

      const store = await openSqliteStore({ path })
      t.teardown(() => store.close())
      t.ok(Number(store.settings().get('number')) >= Number(child.lines.at(-1)?.split(' ')[1]))
    },
  )
}

t.test(
  'a directory that was copied by its own process stays locked, and a problem says what happened',
  async t => {
    const { directory, opened } = await open(t)
    const copy = `${directory}-copy`
    t.teardown(() => rmSync(copy, { recursive: true, force: true }))
    cpSync(directory, copy, { recursive: true })
    t.match(await tryToTake(directory), /ALREADY_RUNNING.* is in use by the process/s)
    if (process.platform !== 'linux') return
    await until('it is told', () => opened.store.problems().length > 0)
    t.match(opened.store.problems(), [
      { text: /opened and closed .*lock.* Nothing is lost.*`glyn-node backup`/, stopsWrites: false },
    ])
  },
)

t.test(
  'a second process that was killed is started again, and meanwhile the first one takes its own lock anew',
  async t => {
    const { directory, opened, taken, keeper } = await open(t)
    const file = join(directory, 'lock')
    // Ends the locks of this process, as a copy does.
    closeSync(openSync(file, 'r'))
    process.kill(keeper, 'SIGKILL')
    // The helper may have reported the lost lock before it was killed.
    await until('the exit is reported', () =>
      opened.store.problems().some(({ text }) => text.includes('is not running')),
    )
    t.match(opened.store.problems(), [{ text: /is not running \(it exited with SIGKILL\)/ }])
    t.match(await tryToTake(directory), /ALREADY_RUNNING/)
    await until('it runs again', () => opened.store.problems().length === 0)
    t.same(taken, [])
    t.equal(processesThatLock(file).size, process.platform === 'linux' ? 2 : 0)
  },
)

t.test(
  'the report of a lost lock ends when the process has the lock again',
  { skip: process.platform !== 'linux' },
  async t => {
    const { directory, opened, keeper } = await open(t)
    closeSync(openSync(join(directory, 'lock'), 'r'))
    await until('the loss is reported', () => opened.store.problems().length > 0)
    t.match(opened.store.problems(), [{ text: /opened and closed lock,/ }])
    // The node renews its own lock when the helper exits.
    process.kill(keeper, 'SIGKILL')
    await until('the report ends', () => opened.store.problems().length === 0)
    t.ok(processesThatLock(join(directory, 'lock')).has(process.pid))
  },
)

t.test('a process that has lost its lock to another one learns it when it takes it anew', async t => {
  const lock = lockDirectory(t.testdir())
  t.teardown(() => lock.release())
  lock.renew()
  closeSync(openSync(lock.path, 'r'))
  const other = runChild('hold-lock.ts', { arguments: [lock.directory] })
  t.teardown(() => other.process.kill('SIGKILL'))
  await other.line('held')
  const taken = { code: 'ALREADY_RUNNING', message: /was taken by/, details: { pid: other.pid } }
  t.throws(() => lock.renew(), taken)
  other.process.kill('SIGKILL')
  await other.ended
  t.throws(() => lock.renew(), taken, 'also when it has gone: it may have written')
})

t.test('the locks on a shared SQLite store are held twice, too', async t => {
  const directory = t.testdir()
  const path = join(directory, 'history.db')
  const node = await createNode({
    topic: 'held_twice',
    dataDirectory: join(directory, 'node'),
    store: sharedSqliteStore({ path }),
    aggregates: [],
  })
  t.teardown(() => node.close())
  closeSync(openSync(path, 'r'))
  const log = statSync(`${path}-wal`).ino
  const visitor = runChild('visit.ts', { arguments: [path] })
  t.equal(await visitor.ended, 0, visitor.errors())
  t.equal(statSync(`${path}-wal`).ino, log, 'the last one that closes it would delete the log')
})

t.test(
  'a data directory that is given relative to the folder of the program has its second process',
  async t => {
    const path = relative(process.cwd(), t.testdir())
    const opened = await openDataDirectory(path, silentLog, { onTaken() {} })
    t.teardown(() => opened.close())
    t.equal(processesThatLock(join(process.cwd(), path, 'lock')).size, 2)
    t.same(opened.store.problems(), [])
  },
)
