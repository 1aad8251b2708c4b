// A pass removes deleted text from the files of a read model, and changes nothing that SQL can see.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { hash32 } from '../../../src/core/hash.ts'
import { Scrubber } from '../../../src/readers/query/thread/scrub/scrubber.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { seed } from '../../support/seed.ts'

/** FTS5 shortens a word by what it shares with the previous one, so the part to search for comes last. */
const word = (id: number): string => `${(hash32(`${id}`) >>> 0).toString(36)}0000zq${id}qz`

function open(t, pragmas = '') {
  const path = join(directoryOf(t), 'names.db')
  const db = new Sqlite(path)
  db.exec(`${pragmas}; pragma journal_mode = wal; pragma synchronous = off`)
  const scrubber = new Scrubber(db)
  t.teardown(() => {
    db.close()
    scrubber.close()
  })
  let draws = 0
  return {
    db,
    path,
    scrubber,
    below: (limit: number): number => (hash32(`${seed} ${++draws} draw`) >>> 0) % limit,
    onDisk(ids: Iterable<number>): number[] {
      const found = new Set(
        `${readFileSync(path, 'latin1')}${readFileSync(`${path}-wal`, 'latin1')}`.match(/zq\d+qz/g),
      )
      return [...ids].filter(id => found.has(`zq${id}qz`))
    },
    scrub(between = () => {}, unitsPerStep = 40): void {
      let units = 0
      for (const _ of scrubber.pass(() => ++units % unitsPerStep === 0)) between()
    },
  }
}

for (const pragmas of [
  'pragma secure_delete = on',
  'pragma secure_delete = off',
  'pragma page_size = 512; pragma auto_vacuum = incremental',
  'pragma page_size = 65536',
])
  t.test(`tables, indexes and overflow pages, with ${pragmas}`, async t => {
    const { db, below, onDisk, scrub } = open(t, pragmas)
    const twin = new Sqlite(':memory:')
    const both = (sql: string): void => {
      for (const one of [db, twin]) one.exec(sql)
    }
    const tables = ['plain', 'indexed_', 'clustered']
    both(`create table plain (id, name); create table indexed_ (id integer primary key, name unique);
      create table clustered (id unique, name primary key) without rowid`)
    let count = 0
    const add = (): void => {
      const name = `${word(++count)} `.repeat(1 + below(below(8) === 0 ? 600 : 10))
      both(`insert into ${tables[below(3)]} values (${count}, '${name}')`)
    }
    const deleted: number[] = []
    both('begin')
    for (let round = 0; round < 3; round += 1) {
      for (let row = 0; row < 800; row += 1) add()
      db.exec('analyze')
      deleted.push(...Array.from({ length: 500 }, () => 1 + below(count)))
      for (const table of tables) both(`delete from ${table} where id in (${deleted})`)
    }
    both('commit')
    t.not(onDisk(deleted).length, 0, 'SQLite alone leaves deleted text')
    scrub(pragmas.endsWith('= on') ? add : undefined)
    t.same(onDisk(deleted), [])
    for (let row = 0; row < 100; row += 1) add()
    t.same(onDisk(deleted), [], 'later writes bring nothing back')
    t.equal(db.pragma('integrity_check', { simple: true }), 'ok')
    const rowsOf = one =>
      JSON.stringify(
        ['rowid, * from plain', '* from indexed_', '* from clustered'].map(from =>
          one.prepare(`select ${from} order by id`).all(),
        ),
      )
    t.ok(rowsOf(db) === rowsOf(twin), 'the rows and their rowids are unchanged')
  })

for (const options of ['', ', detail = none', ', content = names', `, content = '', contentless_delete = 1`])
  for (const rows of [3, 600])
    t.test(`fts5 (name${options}) that grows by ${rows} rows`, async t => {
      const { db, below, onDisk, scrub } = open(t, 'pragma secure_delete = on')
      db.exec(`create table names (name); create virtual table "my index" using FTS5 (name${options})`)
      // Small pages make a merge take several steps.
      if (rows > 3) db.exec(`insert into "my index" ("my index", rank) values ('pgsz', 128)`)
      let count = 0
      const add = db.transaction((amount = 1) => {
        for (const last = count + amount; count < last; count += 1)
          for (const table of ['names', '"my index"'])
            db.exec(`insert into ${table} (rowid, name) values (${count}, 'all ${word(count)}')`)
      })
      const deleted = new Set<number>()
      for (let round = 0; round < 4; round += 1) {
        for (let part = 0; part < 3; part += 1) add(rows / 3)
        for (let left = Math.ceil(rows / 30); left > 0; left -= 1) {
          const id = below(count)
          deleted.add(id)
          db.exec(`delete from "my index" where rowid = ${id}; delete from names where rowid = ${id}`)
        }
        scrub(rows > 3 ? add : undefined, 2)
        t.same(onDisk(deleted), [])
      }
      t.equal(db.prepare(`select count(*) from "my index" ('all')`).pluck().get(), count - deleted.size)
      t.equal(db.pragma('integrity_check', { simple: true }), 'ok')
    })

t.test('an index of some rows of a table, or of no table, keeps its answers', async t => {
  const { db, scrub } = open(t)
  db.exec(`create table names (name); insert into names values ${Array(40).fill(`('ann')`)};
    create virtual table some using fts5 (name, content = names); create virtual table bare using fts5 (name, content = '')`)
  for (const table of ['some', 'bare']) {
    const insert = db.prepare(`insert into ${table} (rowid, name) values (?, ?)`)
    // Merging a large and a small segment adds levels, which are empty once the index has shrunk.
    insert.run(1, 'ann '.repeat(9000))
    insert.run(2, 'ann')
    scrub()
    db.prepare(`insert into ${table} (${table}, rowid, name) values ('delete', 1, ?)`).run(
      'ann '.repeat(9000),
    )
    scrub()
    insert.run(3, 'ann')
    scrub()
    t.same(db.prepare(`select rowid from ${table} ('ann')`).pluck().all(), [2, 3])
  }
})

t.test('an index that has shrunk to one page loses its deleted words', async t => {
  const { db, scrub, onDisk } = open(t)
  db.exec('create virtual table names using fts5 (name)')
  for (const name of ['ann '.repeat(9000), word(2), word(3)])
    db.prepare('insert into names values (?)').run(name)
  // This merge and the next one add levels, which are empty once the large row is gone.
  scrub()
  for (const id of [1, 2]) {
    db.exec(`delete from names where rowid = ${id}`)
    scrub()
  }
  t.same(onDisk([2, 3]), [3])
})

t.test('an erasure during a pass leaves another one due, also after a restart', async t => {
  const { db, scrubber, scrub } = open(t)
  const due = () => [scrubber.isDue, new Scrubber(db).isDue]
  scrubber.noteForgottenSubjects(1)
  scrub(() => scrubber.noteForgottenSubjects(2))
  t.same(due(), [true, true])
  scrub()
  new Scrubber(db).noteForgottenSubjects(2)
  t.same(due(), [false, false])
})

t.test('a page whose header contradicts its cells is left alone', async t => {
  const { db, path, scrub } = open(t)
  db.exec(`create table names (name); insert into names values ('ann'); pragma wal_checkpoint(truncate)`)
  const bytes = readFileSync(path)
  bytes.writeUInt16BE(4096, 4096 + 5)
  writeFileSync(path, bytes)
  t.throws(() => scrub(), { message: 'page 2 is damaged; rebuild the query' })
  t.ok(readFileSync(path).includes('ann'))
})
