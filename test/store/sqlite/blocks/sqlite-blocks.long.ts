// Old history in blocks: what moves there, and that readers find it as if it had not moved.
import { randomBytes } from 'node:crypto'
import { closeSync, copyFileSync, openSync, readFileSync, statSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import Database from 'better-sqlite3'
import t from 'tap'
import type { GlynError } from '../../../../src/core/errors.ts'
import { closableStore } from '../../../../src/store/closable-stores.ts'
import { checkBlockIndexes } from '../../../../src/store/sqlite/blocks/block-check.ts'
import type { PackingFault } from '../../../../src/store/sqlite/blocks/packer.ts'
import { openReadConnection } from '../../../../src/store/sqlite/reader/sqlite-connection.ts'
import { createSqliteReader } from '../../../../src/store/sqlite/reader/sqlite-reader.ts'
import { openSqliteWriter, type SqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'
import type { StoreBatch } from '../../../../src/store/store.ts'
import { testConformance } from '../../conformance.ts'
import { batchOf, type Chain, createChain } from '../../entries.ts'
import { allowBlocks, openPackedStore, packAll } from '../../packed-store.ts'

// `sqlite-tail.long.ts` has histories that lie in blocks, in the log and in the tail.
t.test('with a block for each entry, the SQLite store keeps the promises of a local store', t =>
  testConformance(t, {
    async open(t) {
      const store = openPackedStore(join(t.testdir(), 'glyn.db'), {
        packing: { newestEvents: 0, charactersMin: 1 },
        // Of 17 commands, two have the same hash at least.
        commandBits: 4,
        packsAll: true,
      })
      t.teardown(() => store.close())
      return closableStore(store)
    },
  }),
)

t.test('with all that is in blocks elsewhere, and fetched for whoever reads it, a store keeps them, too', t =>
  testConformance(t, {
    async open(t) {
      const store = openPackedStore(join(t.testdir(), 'glyn.db'), {
        packing: { newestEvents: 0, charactersMin: 1 },
        leaves: true,
      })
      t.teardown(() => store.close())
      return closableStore(store)
    },
    isArchived: true,
  }),
)

const commit = (writer: SqliteWriter, { partitions: writes, snapshots, settings }: StoreBatch): number =>
  writer.commit({ writes, snapshots, settings: Object.entries(settings) })

const packing = { newestEvents: 10, charactersMin: 600 }

/** A partition with so many events of three accounts, of which the last five are not committed. */
function writeHistory(
  writer: SqliteWriter,
  partition: number,
  count: number,
  nameOf = (number: number): string => `p${partition}-${number % 3}`,
): Chain {
  const chain = createChain({ partition })
  chain.config(['a/s'])
  for (let number = 0; number < count; number += 1) chain.command(nameOf(number))
  const hardState = { term: 1, vote: 'a/s', commit: count - 4 }
  commit(writer, batchOf({ partitions: [{ partition, hardState, entries: chain.entries }] }))
  return chain
}

t.test(
  'old events leave the rows: once the cluster allows it, of data partitions, and what is committed',
  t => {
    const path = join(t.testdir(), 'glyn.db')
    const writer = openSqliteWriter(path, { packing })
    const connection = openReadConnection(path)
    t.teardown(() => {
      connection.close()
      writer.close()
    })
    const count = (table: string, partition: number): unknown =>
      connection.prepare(`select count(*) from ${table} where partition = ?`).pluck().get(partition)
    const controller = writeHistory(writer, 0, 40)
    const chain = writeHistory(writer, 1, 40)
    packAll(writer)
    t.equal(count('blocks', 1), 0, 'releases that know no blocks may come back')
    allowBlocks(writer)
    packAll(writer)
    t.equal(count('blocks', 0), 0)
    t.equal(count('log', 0), controller.entries.length)
    t.ok(Number(count('blocks', 1)) > 3)
    const left = Number(count('log', 1))
    t.ok(left >= 5 && left < 15, `${left} of 41 rows are left`)
    const reader = createSqliteReader(connection, path)
    t.strictSame(reader.log(1).entries(1, 99, 1e9), chain.entries)
    t.match(reader.recover()[1], { configurations: [{ index: 1 }], lastIndex: 41 })
    t.end()
  },
)

t.test('what does not fit its hash stays in rows with all that follows, and is named', t => {
  const path = join(t.testdir(), 'glyn.db')
  const faults: PackingFault[] = []
  const writer = openSqliteWriter(path, { packing, onPackingFault: fault => faults.push(fault) })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  allowBlocks(writer)
  writeHistory(writer, 1, 60)
  const sound = writeHistory(writer, 2, 60)
  writeHistory(writer, 3, 60)
  writeHistory(writer, 4, 60)
  while (writer.foldStep(1));
  const other = new Database(path)
  t.equal(other.prepare("update log set data = '{}' where partition = 1 and idx = 20").run().changes, 1)
  t.equal(other.prepare('delete from log where partition = 3 and idx = 30').run().changes, 1)
  t.equal(other.prepare("update log set event_type = '' where partition = 4 and idx = 40").run().changes, 1)
  other.close()
  packAll(writer)
  t.strictSame(
    faults.sort((a, b) => a.partition - b.partition),
    [
      { partition: 1, index: 20 },
      { partition: 3, index: 30 },
      { partition: 4, index: 40 },
    ],
  )
  const read = (sql: string): unknown => connection.prepare(sql).pluck().get()
  t.equal(read('select count(*) from log where partition = 1 and idx >= 20'), 42)
  t.equal(read('select count(*) from log where partition = 3 and idx >= 30'), 31)
  t.strictSame(createSqliteReader(connection, path).log(2).entries(1, 99, 1e9), sound.entries)
  const synchronous = 'the next commits are synced'
  commit(writer, batchOf({ settings: { after: 'it' } }))
  t.equal(createSqliteReader(connection, path).settings().get('after'), 'it', synchronous)
  t.end()
})

t.test('a page of old events that cannot be read ends neither the writer nor the packing of others', t => {
  const path = join(t.testdir(), 'glyn.db')
  const before = openSqliteWriter(path)
  allowBlocks(before)
  writeHistory(before, 1, 300)
  const sound = writeHistory(before, 2, 60)
  while (before.foldStep(1));
  before.wal.checkpoint()
  before.close()
  const other = new Database(path)
  const leaf =
    "select pageno from dbstat where name = 'log' and pagetype = 'leaf' order by path limit 1 offset 3"
  const page = Number(other.prepare(leaf).pluck().get())
  other.close()
  const file = openSync(path, 'r+')
  writeSync(file, Buffer.alloc(4096, 0xa5), 0, 4096, (page - 1) * 4096)
  closeSync(file)
  const faults: PackingFault[] = []
  const writer = openSqliteWriter(path, { packing, onPackingFault: fault => faults.push(fault) })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  packAll(writer)
  t.match(faults, [{ partition: 1 }])
  t.equal(faults.length, 1)
  const packed = connection.prepare('select max(last_idx) from blocks where partition = ?').pluck()
  t.ok(Number(packed.get(2)) > 40)
  t.ok(Number(packed.get(1)) < Number(faults[0]?.index))
  commit(writer, batchOf({ settings: { after: 'it' } }))
  t.strictSame(createSqliteReader(connection, path).log(2).entries(1, 99, 1e9), sound.entries)
  t.end()
})

t.test('commits wait for a look at one partition, and not at all that have too little for a block', t => {
  const writer = openSqliteWriter(join(t.testdir(), 'glyn.db'), { packing: { newestEvents: 0 } })
  t.teardown(() => writer.close())
  allowBlocks(writer)
  for (const partition of [1, 2, 3]) writeHistory(writer, partition, 12)
  while (writer.foldStep(1));
  let looks = 0
  while (looks < 9 && writer.packStep()) looks += 1
  t.equal(looks, 3)
  t.end()
})

t.test('a block without an event ends the packing no more than others', t => {
  const writer = openSqliteWriter(join(t.testdir(), 'glyn.db'), {
    packing: { newestEvents: 0, charactersMin: 1 },
  })
  t.teardown(() => writer.close())
  allowBlocks(writer)
  writeHistory(writer, 1, 12)
  while (writer.foldStep(1));
  t.ok(writer.packStep(), 'the first entry is a configuration')
  t.ok(writer.packStep())
  t.end()
})

t.test('a damaged block is named, and nothing is read past it', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing })
  allowBlocks(writer)
  writeHistory(writer, 1, 60)
  packAll(writer)
  writer.close()
  const other = new Database(path)
  const [second] = other
    .prepare<[], { number: number; first: number }>(
      'select number, first_idx as first from blocks order by number limit 1 offset 1',
    )
    .all()
  other.prepare("update blocks set text = x'00' where number = ?").run(second?.number)
  other.close()
  const connection = openReadConnection(path)
  t.teardown(() => connection.close())
  const reader = createSqliteReader(connection, path)
  const refused = {
    code: 'STORE_CORRUPT',
    message: new RegExp(`the entries ${second?.first} to \\d+ is damaged`),
  }
  const everything = { afterIndex: 0, throughIndex: 99, limit: 99 }
  t.throws(() => reader.readPartition(1, everything), refused)
  t.throws(
    () =>
      reader.readAggregate(
        { type: 'bank_account', id: 'p1-0' },
        { partition: 1, fromSequence: 1, throughIndex: 99, limit: 99 },
      ),
    refused,
  )
  t.throws(() => reader.log(1).entries(1, 99, 1e9), refused)
  const before = { ...everything, throughIndex: Number(second?.first) - 1 }
  t.equal(reader.readPartition(1, before).throughIndex, before.throughIndex)
  t.end()
})

t.test('a log with a damaged block can be given up, step by step, and comes again', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  allowBlocks(writer)
  const chain = writeHistory(writer, 1, 60, number => (number === 8 ? 'once' : `p1-${number % 3}`))
  const once = { type: 'bank_account', id: 'once' }
  const snapshot = { sequence: 1, partition: 1, index: 10, state: '{}', definition: 'd', timeMs: 1 }
  commit(writer, batchOf({ snapshots: [{ aggregate: once, ...snapshot }] }))
  packAll(writer)
  const other = new Database(path)
  const damage =
    "update blocks set text = x'00' where number in (select number from blocks order by number limit 2 offset 1)"
  t.equal(other.prepare(damage).run().changes, 2)
  other.close()
  const hardState = { term: 1, vote: 'a/s', commit: 0 }
  const reader = createSqliteReader(connection, path)
  const readable: unknown[] = []
  const lastEvents = (end: number): unknown => {
    try {
      return reader.readPartition(1, { afterIndex: end - 1, throughIndex: end, limit: 9 }).events.length
    } catch (error) {
      return (error as GlynError).code
    }
  }
  for (let left = 50; left >= 0; left -= 7) {
    const end = left < 7 ? 0 : left
    const gone = { hardState: { ...hardState, commit: end }, truncateFrom: end + 1, isGivenUp: true }
    commit(writer, batchOf({ partitions: [{ partition: 1, ...gone }] }))
    t.match(reader.recover(), [{ lastIndex: end }])
    if (end > 0) readable.push(lastEvents(end))
  }
  t.strictSame(
    readable,
    [1, 1, 1, 1, 1, 'STORE_CORRUPT', 'STORE_CORRUPT'],
    'never silently less than there was',
  )
  t.equal(reader.latestSnapshot(once), undefined)
  t.match(reader.statistics(), { events: 0, entries: 0 })
  t.strictSame([reader.eventKinds(), reader.aggregates({ limit: 9 })], [[], []])
  for (const table of [
    'blocks',
    'block_aggregates',
    'block_places',
    'block_commands',
    'block_configurations',
  ])
    t.equal(connection.prepare(`select count(*) from ${table}`).pluck().get(), 0, table)
  const again = { hardState: { ...hardState, commit: 60 }, entries: chain.entries }
  commit(writer, batchOf({ partitions: [{ partition: 1, ...again }] }))
  packAll(writer)
  t.strictSame(reader.log(1).entries(1, 99, 1e9), chain.entries)
  t.end()
})

t.test('a log whose blocks SQLite cannot follow stays whole, and the writer works on', t => {
  const path = join(t.testdir(), 'glyn.db')
  const before = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 200_000 } })
  allowBlocks(before)
  // Texts that deflate cannot shrink need pages of their own.
  const chain = createChain()
  for (let number = 0; number < 40; number += 1)
    chain.command(`p1-${number % 3}`, {
      data: JSON.stringify({ text: randomBytes(4000).toString('base64') }),
    })
  const hardState = { term: 1, vote: 'a/s', commit: 40 }
  commit(before, batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
  packAll(before)
  before.wal.checkpoint()
  before.close()
  const other = new Database(path)
  const overflow =
    "select pageno from dbstat where name = 'blocks' and pagetype = 'overflow' order by path limit 1 offset 5"
  const page = Number(other.prepare(overflow).pluck().get())
  other.close()
  const file = openSync(path, 'r+')
  writeSync(file, Buffer.alloc(4096, 0xa5), 0, 4096, (page - 1) * 4096)
  closeSync(file)
  const stuck: number[] = []
  const writer = openSqliteWriter(path, { packing, onNotDeleted: partition => stuck.push(partition) })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  const reader = createSqliteReader(connection, path)
  const { lastIndex } = reader.recover()[0] ?? {}
  const gone = { hardState: { ...hardState, commit: 0 }, truncateFrom: 1, isGivenUp: true }
  commit(writer, batchOf({ partitions: [{ partition: 1, ...gone }], settings: { after: 'it' } }))
  t.strictSame(stuck, [1])
  t.match(reader.recover(), [{ lastIndex, hardState }])
  t.equal(reader.settings().get('after'), 'it', 'what was written with it is there')
  t.end()
})

t.test('an aggregate that was read from many blocks lies together, and reads the same', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 400 } })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  allowBlocks(writer)
  const chain = writeHistory(writer, 1, 400)
  packAll(writer)
  const scattered: string[] = []
  const reader = createSqliteReader(connection, path, { onScattered: ({ id }) => scattered.push(id) })
  const account = { type: 'bank_account', id: 'p1-1' }
  const range = { partition: 1, fromSequence: 1, throughIndex: 999, limit: 999 }
  const ranges = [
    range,
    { ...range, fromSequence: 70 },
    { ...range, throughIndex: 200 },
    { ...range, fromSequence: 3, limit: 50 },
  ]
  const read = (): unknown => ranges.map(one => reader.readAggregate(account, one))
  const events = read()
  t.equal(reader.readAggregate(account, range).length, 133)
  t.ok(scattered.includes('p1-1'))
  let steps = 1
  while (writer.consolidateStep(account)) steps += 1
  t.ok(steps > 1, 'some blocks at a time')
  const together = connection.prepare('select sum(last_sequence + 1 - sequence) from block_streams').pluck()
  const copied = Number(together.get())
  t.ok(copied > 100, `${copied} of 133 events lie together`)
  scattered.length = 0
  t.strictSame(read(), events)
  t.strictSame(scattered, [])
  t.notOk(writer.consolidateStep({ type: 'bank_account', id: 'unknown' }))

  const other = new Database(path)
  t.ok(other.prepare("update block_streams set text = x'00' where sequence > 1").run().changes > 0)
  t.strictSame(read(), events, 'a damaged copy is passed over')
  other.close()
  const gone = { hardState: { term: 1, vote: 'a/s', commit: 150 }, truncateFrom: 151, isGivenUp: true }
  commit(writer, batchOf({ partitions: [{ partition: 1, ...gone }] }))
  const left = chain.entries.slice(0, 150).filter((_, place) => place % 3 === 2).length
  t.equal(reader.readAggregate(account, range).length, left)
  t.end()
})

t.test('a copy of scattered events is read page by page, and there is none of events that lie close', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 100 } })
  const connection = openReadConnection(path)
  t.teardown(() => {
    connection.close()
    writer.close()
  })
  allowBlocks(writer)
  const chain = createChain({ partition: 1 })
  const both = (events: { readonly busy: number; readonly quiet: number }): void => {
    for (const [id, count] of Object.entries(events)) chain.command(id, { events: count })
  }
  for (let block = 0; block < 3; block += 1) both({ busy: 1, quiet: 900 })
  for (let block = 0; block < 25; block += 1) both({ busy: 1, quiet: 1 })
  for (let block = 0; block < 50; block += 1) both({ busy: 200, quiet: 1 })
  const hardState = { term: 1, vote: 'a/s', commit: chain.entries.length }
  commit(writer, batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
  packAll(writer)
  const reader = createSqliteReader(connection, path)
  const read = (id: string): unknown =>
    reader.readAggregate(
      { type: 'bank_account', id },
      { partition: 1, fromSequence: 1, throughIndex: 999, limit: 99_999 },
    )
  const events = read('quiet')
  for (const id of ['busy', 'quiet']) while (writer.consolidateStep({ type: 'bank_account', id }));
  const rows = connection
    .prepare(
      `select aggregate_id as id, last_sequence + 1 - sequence as events from block_streams
       join (select aggregate_id, number from block_aggregates) on number = aggregate order by sequence`,
    )
    .all() as { readonly id: string; readonly events: number }[]
  t.ok(rows.length > 1 && rows.every(({ id }) => id === 'quiet'), JSON.stringify(rows))
  t.ok(
    rows.every(one => one.events < 2000),
    JSON.stringify(rows),
  )
  t.strictSame(read('quiet'), events)
  t.end()
})

t.test('an index that does not lead to what is in a block is found', t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path, { packing })
  t.teardown(() => writer.close())
  allowBlocks(writer)
  writeHistory(writer, 1, 60)
  writeHistory(writer, 2, 60)
  packAll(writer)
  const other = new Database(path)
  t.teardown(() => other.close())
  const faults = (): readonly string[] => {
    const steps = checkBlockIndexes(other)
    for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value
  }
  t.strictSame(faults(), [])
  const seventh = (table: string, key: string): string =>
    `delete from ${table} where (${key}) = (select ${key} from ${table} limit 1 offset 7)`
  for (const [change, told, count = 1] of [
    [
      seventh('block_places', 'aggregate, sequence'),
      /event \d+ of bank_account\S* is missing from the index/,
    ],
    [seventh('block_commands', 'hash, block'), /command .*is missing from the index/],
    [
      'update block_aggregates set last_sequence = last_sequence - 1 where number = 2',
      /event \d+ of .* is missing from the index/,
    ],
    [
      'update block_places set block = block + 1 where aggregate = 2 and sequence > 5',
      /event \d+ of .* is missing from the index/,
      6,
    ],
    ['insert into block_commands values (1, 1)', /have \d+ aggregate entries and \d+ commands/],
  ] as const) {
    other.exec('begin')
    t.ok(other.prepare(change).run().changes > 0, change)
    t.match(faults(), new Array(count).fill(told), change)
    other.exec('rollback')
  }
  t.end()
})

t.test('a power cut while blocks are made takes the last ones back, and no entry', t => {
  const directory = t.testdir()
  const path = join(directory, 'glyn.db')
  const writer = openSqliteWriter(path, { packing: { newestEvents: 0, charactersMin: 3000 } })
  t.teardown(() => writer.close())
  allowBlocks(writer)
  const chain = writeHistory(writer, 1, 200)
  while (writer.foldStep(1));
  commit(writer, batchOf({ settings: { synced: 'yes' } }))
  const synced = statSync(`${path}-wal`).size
  packAll(writer)
  const wal = readFileSync(`${path}-wal`)
  const found = new Set<number>()
  for (let kept = synced; kept <= wal.length; kept += 3 * (4096 + 24)) {
    const cut = join(directory, `cut-${kept}.db`)
    copyFileSync(path, cut)
    writeFileSync(`${cut}-wal`, wal.subarray(0, kept))
    const again = openSqliteWriter(cut)
    const connection = openReadConnection(cut)
    const entries = createSqliteReader(connection, cut).log(1).entries(1, 999, 1e9)
    found.add(Number(connection.prepare('select count(*) from blocks').pluck().get()))
    connection.close()
    again.close()
    if (!t.ok(isDeepStrictEqual(entries, chain.entries), `${kept - synced} bytes kept`)) break
  }
  t.ok(found.size > 2, `${[...found]} blocks were left`)
  t.end()
})
