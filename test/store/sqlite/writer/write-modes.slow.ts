// The write modes for bulk work store the same history as ordinary writes, in fewer pages.
import { hash } from 'node:crypto'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { openStoreReader } from '../../../../src/store/sqlite/reader/open-store-reader.ts'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'
import { createChain } from '../../entries.ts'

const folder = join(t.testdir({ "it's": {} }), "it's")
const chain = createChain()
for (let number = 0; number < 6000; number += 1)
  chain.command(hash('md5', `a${number % 5000}`), { commandId: hash('md5', `c${number}`) })

function write(writer, entries) {
  const hardState = { term: 1, vote: null, commit: entries.at(-1).index }
  writer.commit({
    writes: [{ partition: 1, hardState, truncateFrom: null, entries }],
    snapshots: [],
    settings: [],
  })
}

/** The first and the last entry are ordinary writes. The WAL is never reset, so it counts all written pages. */
function fill(mode, count, batch) {
  const path = join(folder, `${mode}-${count}-${batch}.db`)
  const writer = openSqliteWriter(path)
  const entries = chain.entries.slice(0, count)
  write(writer, entries.splice(0, 1))
  writer.setWriteMode(mode)
  const before = writer.wal.state().pages
  while (entries.length > 1) write(writer, entries.splice(0, Math.min(batch, entries.length - 1)))
  writer.setWriteMode('serving')
  write(writer, entries)
  while (writer.foldStep(1));
  const pagesPerEntry = (writer.wal.state().pages - before) / count
  writer.close()
  const database = new Database(path)
  const tables = [
    'log',
    'tail',
    'partitions',
    'event_kinds',
    '(select name, sql from sqlite_schema order by name)',
  ]
  const content = tables.map(table =>
    hash('md5', JSON.stringify(database.prepare(`select * from ${table}`).raw().all())),
  )
  const check = database.pragma('integrity_check', { simple: true })
  database.close()
  return { pagesPerEntry, stored: { content, check } }
}

t.test('all modes store the same, and the bulk modes write less than half as much', async t => {
  const ordinary = fill('serving', 6000, 3000)
  for (const mode of ['filling', 'restoring']) {
    const { pagesPerEntry, stored } = fill(mode, 6000, 3000)
    t.same(stored, { ...ordinary.stored, check: 'ok' }, mode)
    t.ok(
      pagesPerEntry < ordinary.pagesPerEntry / 2,
      `${pagesPerEntry} against ${ordinary.pagesPerEntry} pages`,
    )
  }
})

t.test('the pages that a restore writes for an entry do not grow with the history', async t => {
  t.ok(fill('restoring', 4000, 250).pagesPerEntry <= fill('restoring', 1000, 250).pagesPerEntry)
})

t.test('a store that is still filling is sound after every batch', async t => {
  const path = join(folder, 'interrupted.db')
  const writer = openSqliteWriter(path)
  writer.setWriteMode('filling')
  write(writer, chain.entries.slice(0, 100))
  const reader = openStoreReader(path)
  t.match(reader.recover(), [{ lastIndex: 100, hardState: { commit: 100 } }])
  t.same(reader.check(), [])
  reader.close()
  writer.close()
})
