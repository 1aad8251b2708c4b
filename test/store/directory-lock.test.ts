// Runs in its own process: one test needs SQLite not to be loaded yet.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import Database from 'better-sqlite3'
import t from 'tap'
import { lockDirectory } from '../../src/store/directory-lock.ts'
import { needsPosix } from '../support/platforms.ts'
import { runChild } from './run-child.ts'

t.test('a system whose C library is too old for SQLite is named', async t => {
  // Only the first database of a process loads it.
  const { dlopen } = process
  process.dlopen = () => {
    const text =
      "/lib/x86_64-linux-gnu/libc.so.6: version `GLIBC_2.34' not found (required by linux-x64.node)"
    throw Object.assign(new Error(text), { code: 'ERR_DLOPEN_FAILED' })
  }
  try {
    t.throws(() => lockDirectory(t.testdir()), {
      message: /this Linux is too old .* needs GLIBC 2.34; allowed: Debian 12/,
    })
  } finally {
    process.dlopen = dlopen
  }
})

t.test('a directory is locked once, also within one process, and free after the release', async t => {
  const directory = join(t.testdir(), 'made', 'for', 'us')
  const lock = lockDirectory(directory)
  t.throws(() => lockDirectory(directory), {
    code: 'ALREADY_RUNNING',
    message: /is in use by this same process .* Close the first node.* keep it on globalThis/,
    details: { directory, pid: process.pid, isThisProcess: true },
  })
  lock.release()
  lock.release()
  lockDirectory(directory).release()
})

t.test('another thread recognizes the lock of its own process', async t => {
  const directory = t.testdir()
  const lock = lockDirectory(directory)
  const module = new URL('../../src/store/directory-lock.ts', import.meta.url)
  const code = `import('${module}').then(found => found.lockDirectory(${JSON.stringify(directory)}))`
  const [error] = await once(new Worker(code, { eval: true, execArgv: [] }), 'error')
  lock.release()
  t.match(error.message, /is in use by this same process/)
})

t.test('a process with the same id in another container is not mistaken for this one', async t => {
  const directory = t.testdir()
  const other = new Database(join(directory, 'lock'))
  other.exec(`create table holder (pid integer); insert into holder values (${process.pid}), (-1), (-2)`)
  other.exec('begin immediate')
  t.throws(() => lockDirectory(directory), {
    message: `data directory ${directory} is in use by the process ${process.pid}; stop it, or use another --data-dir`,
    details: { isThisProcess: false },
  })
  other.close()
})

t.test('another process is named; stopped it keeps the lock, killed it loses it', async t => {
  const directory = t.testdir()
  const child = runChild('./hold-lock.ts', { arguments: [directory] })
  t.teardown(() => child.process.kill('SIGKILL'))
  await child.line('held')
  const refused = { code: 'ALREADY_RUNNING', details: { pid: child.pid, isThisProcess: false } }
  t.throws(() => lockDirectory(directory), refused)
  await t.test('while it is stopped', needsPosix('SIGSTOP'), async t => {
    child.process.kill('SIGSTOP')
    t.throws(() => lockDirectory(directory), refused)
  })
  child.process.kill('SIGKILL')
  await child.ended
  lockDirectory(directory).release()
})

t.test('a damaged lock file is explained', async t => {
  const directory = t.testdir()
  writeFileSync(join(directory, 'lock'), 'not a database '.repeat(400))
  t.throws(() => lockDirectory(directory), { code: 'STORE_CORRUPT', message: /lock file .* then remove it/ })
})
