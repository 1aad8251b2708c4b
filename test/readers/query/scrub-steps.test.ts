// A scrub works in short steps, gives way to other programs, and never writes to a page that it does not understand.

import fs, { closeSync, copyFileSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { openReadModel } from '../../../src/readers/query/thread/read-model/read-model.ts'
import { purgeFullTextIndexes } from '../../../src/readers/query/thread/scrub/full-text.ts'
import { Scrubber } from '../../../src/readers/query/thread/scrub/scrubber.ts'
import { clearUnusedSpace } from '../../../src/readers/query/thread/scrub/unused-space.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { needsPosix } from '../../support/platforms.ts'

function open(t, sql = 'create table names (name)') {
  const path = join(directoryOf(t), 'names.db')
  const db = new Sqlite(path).exec(`pragma synchronous = off; pragma journal_mode = wal; ${sql}`)
  const scrubber = new Scrubber(db)
  t.teardown(() => {
    db.close()
    scrubber.close()
  })
  return { path, db, scrubber }
}

for (const isTimeUp of [false, true])
  t.test(
    `a pass ${isTimeUp ? 'pauses after each merge and page once its time is up' : 'continues while it has time'}`,
    async t => {
      const { db, scrubber } = open(
        t,
        `create virtual table boxes using rtree (id, low, high);
      create virtual table words using fts5 (text); insert into words (words, rank) values ('pgsz', 64)`,
      )
      for (const prefix of 'ab')
        db.prepare('insert into words values (?)').run(
          Array.from({ length: 900 }, (_, index) => prefix + index).join(' '),
        )
      const steps = [...scrubber.pass(() => isTimeUp)].length
      if (isTimeUp) t.ok(steps > db.pragma('page_count', { simple: true }))
      else t.equal(steps, 1)
    },
  )

t.test('a pass waits for the transaction of another program, and restores the lock timeout', async t => {
  const { db, path, scrubber } = open(t)
  const reader = new Sqlite(path).exec('begin; select * from names')
  const pass = scrubber.pass(() => false)
  t.same([pass.next().value, pass.next().value], ['progressed', 'blocked'])
  reader.close()
  t.same([[...pass], db.pragma('busy_timeout', { simple: true }), db.inTransaction], [[], 5000, false])
})

t.test('a step is repeated if another write came just before its lock', async t => {
  const { db, scrubber } = open(t)
  const exec = db.exec.bind(db)
  const writes = [`insert into names values ('ann')`]
  db.exec = sql => exec(`${writes.pop() ?? ''}; ${sql}`)
  t.same([...scrubber.pass(() => false)], ['progressed', 'progressed'])
})

t.test(
  'a file that another program has put in place of the read model is not scrubbed',
  needsPosix('way to replace an open database'),
  async t => {
    const { path, scrubber } = open(t)
    copyFileSync(path, `${path}.copy`)
    renameSync(`${path}.copy`, path)
    t.throws(() => [...scrubber.pass(() => false)], /another program has replaced its file/)
  },
)

function imageOf(sql: string): Buffer {
  const db = new Sqlite(':memory:').exec(`pragma page_size = 512; ${sql}`)
  const image = db.serialize()
  db.close()
  return image
}

function clear(folder: string, image: Buffer): Buffer {
  const path = join(folder, 'image.db')
  writeFileSync(path, image)
  const descriptor = openSync(path, 'r+')
  try {
    clearUnusedSpace(descriptor, 1, () => false)
  } finally {
    closeSync(descriptor)
  }
  return readFileSync(path)
}

t.test(
  'a row that spans pages is kept whole, even with a rowid of nine bytes, and its last page is cleared',
  async t => {
    const image = imageOf(
      `create table names (name); insert into names (rowid, name) values (-1, '${'x'.repeat(1000)}')`,
    )
    const dirty = Buffer.from(image)
    dirty.write('secret', dirty.length - 6)
    t.ok(clear(directoryOf(t), dirty).equals(image))
  },
)

t.test('a malformed file is refused', async t => {
  const folder = directoryOf(t)
  // Page 2 has a free block, page 3 is an empty table, page 4 is an overflow page, and page 5 is the free list.
  const image = imageOf(`create table names (name); create table empty (n);
    insert into names values ('deleted'), ('${'x'.repeat(500)}'); delete from names where rowid = 1;
    create table dropped (n); drop table dropped`)
  const start = (page: number): number => (page - 1) * 512
  const block = image.readUInt16BE(start(2) + 1)
  for (const [name, offset, value, message] of [
    ['too many pages', 28, 512, /pages or more/],
    ['a truncated file', 30, 6, /page 6 is damaged/],
    ['a page beyond the end', 30, 4, /page 5 is damaged/],
    ['a circular free list', start(5) + 2, 5, /page 5 is damaged/],
    ['an overlong free list', start(5) + 6, 200, /page 5 is damaged/],
    ['circular free blocks', start(2) + block, block, /page 2 is damaged/],
    ['a tiny free block', start(2) + block + 2, 3, /page 2 is damaged/],
    ['a cell in the gap', start(2) + 5, block, /page 2 is damaged/],
    ['cells in the header', start(3) + 5, 4, /page 3 is damaged/],
    ['cells beyond the page', start(3) + 5, 600, /page 3 is damaged/],
    ['no overflow page', start(2) + block - 2, 0, /page 0 is damaged/],
    ['too many overflow pages', start(4) + 2, 3, /page 4 is damaged/],
  ]) {
    const damaged = Buffer.from(image)
    damaged.writeUInt16BE(value, offset)
    t.throws(() => clear(folder, damaged), message, name)
  }
})

t.test(
  'a pass syncs the file only if it has changed it, and the read model closes its descriptor',
  async t => {
    const { model } = openReadModel(join(directoryOf(t), 'names.db'), {
      name: 'names',
      version: 1,
      contentHash: '',
      history: '',
    })
    model.db.exec(`create table names (name); insert into names values ('somebody'); delete from names`)
    const real = { fdatasyncSync: fs.fdatasyncSync, closeSync }
    const synced = []
    const close = t.captureFn(real.closeSync)
    const use = functions => {
      Object.assign(fs, functions)
      syncBuiltinESMExports()
    }
    t.teardown(() => use(real))
    use({ fdatasyncSync: descriptor => synced.push(descriptor), closeSync: close })
    for (const pass of ['first', 'second']) {
      Array.from(model.scrubber.pass(() => false))
      t.equal(synced.length, 1, pass)
    }
    close.calls.length = 0
    model.close()
    model.close()
    t.same(close.args(), [synced])
  },
)

t.test('a merge ends although the query keeps adding to the index', async t => {
  const { db } = open(t, 'create virtual table words using fts5 (text)')
  const add = () => db.exec(`insert into words values ('ann'); insert into words values ('bob')`)
  add()
  t.ok(purgeFullTextIndexes(db).map(add).take(20).toArray().length < 20)
})
