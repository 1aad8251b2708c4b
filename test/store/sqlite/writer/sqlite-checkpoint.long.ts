// The WAL is copied into the database file beside the commits: it stays bounded, and what goes wrong there ends the store.
import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { openReadConnection } from '../../../../src/store/sqlite/reader/sqlite-connection.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import type { LocalStore } from '../../../../src/store/store.ts'
import { batchOf, filler } from '../../entries.ts'
import { runChild } from '../../run-child.ts'

const megabyte = 1024 * 1024
/** What `checkpoints.ts` allows, and a commit. */
const walBytesMax = 132 * megabyte

const noStrace =
  spawnSync('strace', ['-f', '-e', 'trace=fsync', 'true']).status === 0
    ? false
    : 'strace is not installed, or may not trace here'

const walBytes = (path: string): number => statSync(`${path}-wal`).size

/** Writes so many megabytes to the WAL, to the same places of the database file. There is always a commit that waits. */
async function writeMegabytes(store: LocalStore, count: number): Promise<void> {
  const texts = [filler(1, megabyte), filler(2, megabyte)]
  let written = 0
  const write = async (_: unknown, writer: number): Promise<void> => {
    for (let turn = 0; written < count; turn += 1) {
      written += 1
      await store.write(batchOf({ settings: { [`writer-${writer}`]: texts[turn % 2] ?? '' } }))
    }
  }
  await Promise.all(Array.from({ length: 8 }, write))
}

t.test('under load without a pause the WAL begins anew, again and again', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = await openSqliteStore({ path })
  await writeMegabytes(store, 200)
  const bytes = walBytes(path)
  t.ok(bytes < walBytesMax, `${bytes} bytes after 200 MB`)
  await store.close()
  t.throws(() => walBytes(path), { code: 'ENOENT' }, 'closed by the last connection, it is gone')
})

t.test('what a long reader keeps in the WAL is copied when it has gone', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const store = await openSqliteStore({ path })
  t.teardown(() => store.close())
  await writeMegabytes(store, 1)
  const reader = openReadConnection(path)
  t.teardown(() => reader.close())
  reader.exec('begin; select * from settings')
  await writeMegabytes(store, 80)
  t.ok(walBytes(path) > 80 * megabyte, 'nobody waited for the reader')
  reader.exec('commit')
  await writeMegabytes(store, 70)
  const bytes = walBytes(path)
  t.ok(bytes < walBytesMax, `${bytes} bytes after 70 MB more`)
})

/** A process whose checkpoints get that from the disk: nothing else syncs the database file itself. */
async function writeOn(t: Test, writes: number, injected: string) {
  const path = join(t.testdir(), 'glyn.db')
  await (await openSqliteStore({ path })).close()
  const inject = ['-P', path, '-e', 'trace=fsync', '-e', `inject=fsync:${injected}`]
  const child = runChild('write-on.ts', {
    arguments: [path, String(writes), String(megabyte)],
    wrap: ['strace', '-f', '--seccomp-bpf', '-qq', '-o', '/dev/null', ...inject],
  })
  t.teardown(() => child.process.kill('SIGKILL'))
  return { path, child }
}

t.test('a checkpoint that fails ends the store, as a commit does', { skip: noStrace }, async t => {
  // Commits wait for the checkpoint only from 128 MB on. With fewer writes, all might finish before it fails.
  const { path, child } = await writeOn(t, 160, 'error=EIO:when=1+')
  t.equal(await child.ended, 0, child.errors())
  t.equal(child.lines.length, 160)
  const acknowledged = child.lines.indexOf(child.lines.find(line => line !== 'ok') ?? '')
  t.ok(acknowledged > 50, `${acknowledged} were acknowledged before`)
  t.match(child.lines[acknowledged], /^failed EVENT_STORE_ERROR .*SQLITE_IOERR_FSYNC/)
  t.equal(new Set(child.lines.slice(acknowledged)).size, 1, 'and none after')
  const store = await openSqliteStore({ path })
  t.ok(Number(store.settings().get('number')) >= acknowledged, 'those are there')
  await store.close()
})

t.test('commits wait where the disk is too slow for checkpoints', { skip: noStrace }, async t => {
  const { path, child } = await writeOn(t, 160, 'delay_enter=3000000:when=1')
  let bytes = 0
  child.process.stdout?.on('data', () => {
    bytes = Math.max(bytes, statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0)
  })
  t.equal(await child.ended, 0, child.errors())
  t.equal(child.lines.filter(line => line === 'ok').length, 160)
  t.ok(bytes < walBytesMax, `the WAL had ${bytes} bytes`)
})
