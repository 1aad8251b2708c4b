// One SQLite file that nodes share: the contract of Store, several processes, kill -9, and files that it refuses.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import { createNode, sharedSqliteStore } from '../../../../src/index.ts'
import { checkStore } from '../../../../src/testing/index.ts'
import { withoutTapHooks } from '../../../support/without-tap-hooks.ts'

const everything = { from: '', to: '~', limit: 1000 }

function open(t: Test, path: string) {
  const store = sharedSqliteStore({ path })
  t.teardown(() => store.close())
  return store
}

t.test('it passes checkStore, in a folder that it creates', async t => {
  const path = join(t.testdir(), 'not', 'there', 'yet.db')
  t.equal((await checkStore(() => sharedSqliteStore({ path }))).length, 9)
})

t.test('processes that race and are killed lose and repeat no acknowledged write', async t => {
  const path = join(t.testdir(), 'history.db')
  const store = open(t, path)
  await store.write([{ key: 'count', value: '0' }])
  const script = join(import.meta.dirname, 'write-until-killed.ts')
  const acknowledged: string[] = []
  async function writeUntilKilled(): Promise<void> {
    const child = spawn(...withoutTapHooks(process.execPath, [script, path]), {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const ended = once(child, 'close')
    let lines = 0
    for await (const line of createInterface({ input: child.stdout })) {
      acknowledged.push(line)
      if (++lines === 100) child.kill('SIGKILL')
    }
    t.equal((await ended)[1], 'SIGKILL')
  }
  await Promise.all([1, 2, 3].map(writeUntilKilled))
  const [count, ...rows] = await store.read({ ...everything, limit: 1e6 })
  const stored = new Set(rows.map(({ value }) => value))
  t.equal(stored.size, Number(count.value), 'every write is whole')
  t.equal(new Set(acknowledged).size, acknowledged.length, 'no two processes won with the same condition')
  t.ok(acknowledged.every(value => stored.has(value)))
})

t.test('a deleted or replaced value is not in the closed file', async t => {
  const path = join(t.testdir(), 'history.db')
  const store = open(t, path)
  await store.write(['a', 'b'].map(key => ({ key, value: 'secret '.repeat(5000) })))
  await store.write([
    { key: 'a', value: null },
    { key: 'b', value: 'null' },
  ])
  await store.close()
  t.notOk(readFileSync(path).includes('secret'))
  await t.rejects(store.read(everything), { code: 'UNAVAILABLE', message: /it is closed/ })
})

t.test(
  'a file of an earlier release is refused with the commands that move it, and stays as it is',
  async t => {
    const path = join(t.testdir(), 'store.db')
    copyFileSync(join(import.meta.dirname, '../../../released/shared/0.12.0/store.db'), path)
    const before = readFileSync(path)
    await t.rejects(
      createNode({ topic: 't', dataDirectory: null, mdns: false, store: sharedSqliteStore({ path }) }),
      {
        code: 'STORE_FORMAT',
        message: /glyn-node backup moved\.backup --from-shared-store \S+store\.db.*\n +glyn-node restore/,
      },
    )
    t.ok(readFileSync(path).equals(before))
  },
)

t.test('other files are left alone', async t => {
  const folder = t.testdir()
  const [foreign, text, newer] = ['foreign', 'text', 'newer'].map(name => join(folder, `${name}.db`))
  new Database(foreign).exec('create table mine (id integer)').close()
  writeFileSync(text, 'this is a text, and longer than the header of a database would be: '.repeat(20))
  const first = open(t, newer)
  await first.read(everything)
  await first.close()
  new Database(newer).exec('pragma user_version = 99').close()
  for (const [path, code, message] of [
    [foreign, 'STORE_FORMAT', /not a store that nodes share/],
    [text, 'STORE_CORRUPT', /text\.db: the file is not a SQLite database/],
    [newer, 'STORE_FORMAT', /it has format 99; this version reads format 2/],
  ] as const) {
    const before = readFileSync(path)
    await t.rejects(open(t, path).write([{ key: 'a', value: '1' }]), { code, message })
    t.ok(readFileSync(path).equals(before))
  }
  t.throws(() => sharedSqliteStore({ path: '' }), { code: 'INVALID_ARGUMENT', message: /path is ""/ })
})

t.test('a file that stays locked is UNAVAILABLE, and works again afterwards', async t => {
  const path = join(t.testdir(), 'history.db')
  const store = open(t, path)
  await store.read(everything)
  const other = new Database(path).exec('begin immediate')
  const change = { key: 'a', expected: null, value: '1' }
  await t.rejects(store.write([change]), { code: 'UNAVAILABLE', message: /has locked the database/ })
  other.exec('rollback').close()
  t.equal(await store.write([change]), true)
})
