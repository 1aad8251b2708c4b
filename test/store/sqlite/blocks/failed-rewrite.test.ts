// Only a damaged block is given up. If the database failed instead, giving up would leave removed events on the disk permanently.
import { join } from 'node:path'
import { inflateSync } from 'node:zlib'
import Database from 'better-sqlite3'
import t from 'tap'
import { InvariantError } from '../../../../src/core/assert.ts'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'
import { createChain } from '../../entries.ts'
import { allowBlocks, packAll } from '../../packed-store.ts'

const faults = {
  'an error of SQLite': {
    plant: "create trigger refuse before update on blocks begin select raise(abort, 'refused'); end",
    repair: 'drop trigger refuse',
    error: { code: 'SQLITE_CONSTRAINT_TRIGGER' },
  },
  'a violated invariant': {
    plant: 'create table kept as select * from block_aggregates; delete from block_aggregates',
    repair: 'insert into block_aggregates select * from kept',
    error: InvariantError,
  },
}

for (const [name, { plant, repair, error }] of Object.entries(faults))
  t.test(`${name} during a rewrite is thrown, and the block is rewritten after the repair`, async t => {
    const path = join(t.testdir(), 'glyn.db')
    const writer = openSqliteWriter(path, { packing: { newestEvents: 10, charactersMin: 2000 } })
    const other = new Database(path)
    t.teardown(() => {
      other.close()
      writer.close()
    })
    allowBlocks(writer)
    const chain = createChain()
    chain.config(['a/s'])
    for (let count = 0; count < 5; count += 1) chain.command('gone', { data: '{"secret":1}' })
    for (let count = 0; count < 60; count += 1) chain.command('left')
    chain.command('gone', { type: 'glyn.Removed' })
    const hardState = { term: 1, vote: null, commit: chain.entries.length }
    const write = { partition: 1, hardState, truncateFrom: null, entries: chain.entries }
    writer.commit({ writes: [write], snapshots: [], settings: [] })
    packAll(writer)
    const type = other.prepare('select aggregate_type from block_aggregates').pluck().get()
    writer.removeEvents(1, [{ aggregate: { type, id: 'gone' }, throughSequence: 5 }])
    const texts = other.prepare('select text from blocks').pluck()
    const hasSecret = (): boolean => texts.all().some(text => inflateSync(text).includes('secret'))

    other.exec(plant)
    t.throws(() => packAll(writer), error)
    t.ok(hasSecret())
    other.exec(repair)
    packAll(writer)
    t.notOk(hasSecret())
  })
