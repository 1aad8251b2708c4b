// Damage to a cache, a work list or the event counts stops neither the node nor an aggregate. The table is rebuilt and reported.
import { closeSync, cpSync, mkdirSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../../src/core/aggregate/aggregate.ts'
import { startNode } from '../../../../src/node/start-node.ts'
import type { NodeOptions } from '../../../../src/options/node-options.ts'
import { openStoreReader } from '../../../../src/store/sqlite/reader/open-store-reader.ts'
import { eventually } from '../../../e2e/real-node.ts'
import { gather } from '../../../support/gather.ts'
import { createFolder } from '../../../support/memory-io.ts'

const derivedTables = ['snapshots', 'block_streams', 'fetched_blocks', 'block_rewrites', 'event_kinds']

const note = defineAggregate({
  type: 'note',
  emptyState: { count: 0 },
  snapshotEvery: 20,
  handle: (_state, { type }: { type: string; data: object }) => ({ type, data: { text: '.'.repeat(300) } }),
  apply: ({ count }) => ({ count: count + 1 }),
})
const add = (node: GlynNode, id: string, type = 'Added') => node.execute('note', id, { type, data: {} })
const countOf = async (node: GlynNode, id: string) => (await node.loadAggregate(note, id)).state.count

function workplace(t: Test, folder: string) {
  const path = join(folder, 'node/glyn.db')
  const archive = pathToFileURL(join(folder, 'archive')).href

  async function start(options: Partial<NodeOptions> = {}): Promise<GlynNode> {
    const dataDirectory = join(folder, 'node')
    const onFatal = (error: Error): void => void t.fail(`the node stopped: ${error.message}`)
    const node = await startNode(
      {
        topic: 'test',
        partitions: 1,
        aggregates: [note],
        compressAfter: 5,
        dataDirectory,
        archive,
        onFatal,
        ...options,
      },
      { blocks: { charactersMin: 300 }, archiveEveryMs: 200, newestEntries: 2 },
    )
    t.teardown(() => node.close())
    return node
  }

  function withDatabase<Result>(use: (database: Database.Database) => Result): Result {
    const database = new Database(path)
    try {
      return use(database)
    } finally {
      database.close()
    }
  }
  const read = (sql: string): unknown[] => withDatabase(database => database.prepare(sql).pluck().all())
  const count = (from: string): number => Number(read(`select count(*) from ${from}`)[0])

  /** Overwrites the root pages of the table and of its indexes. */
  function damage(table: string): number {
    const file = openSync(path, 'r+')
    const pages = read(`select rootpage from sqlite_schema where tbl_name = '${table}'`)
    withDatabase(database => {
      // Overwrite directly after the checkpoint. A page that the node caches in between would hide the damage.
      database.pragma('wal_checkpoint(truncate)')
      for (const page of pages) writeSync(file, Buffer.alloc(4096, 0xaa), 0, 4096, (Number(page) - 1) * 4096)
    })
    return file
  }
  return { path, start, withDatabase, read, count, damage }
}

/** A stopped node in which every derived table has rows. `Old` events are only in the archive, and `Local` ones in local blocks. */
const recording = await createFolder(t)
await t.test('a history is prepared', async t => {
  mkdirSync(join(recording, 'archive'))
  const { start, count } = workplace(t, recording)
  const first = await start()
  await add(first, 'cold', 'Old')
  for (let number = 0; number < 50; number += 1) await add(first, 'long')
  await first.close()
  const offloading = await start({ keepLocalMs: 1, archiveAlone: true })
  await eventually(async () => {
    await add(offloading, 'filler')
    return count('archived_blocks') >= 30
  }, 'blocks are offloaded')
  await offloading.close()
  const second = await start()
  for (const id of ['local', 'gone', 'doomed']) await add(second, id, 'Local')
  for (let number = 0; number < 10; number += 1) await add(second, 'filler')
  await second.close()
  const third = await start()
  await eventually(async () => count("recent_events where type = 'Local'") === 0, 'they are compressed')
  await third.deleteAggregate('note', 'gone')
  await third.loadEvents('note', 'long')
  for (const table of derivedTables) await eventually(async () => count(table) > 0, `${table} has rows`)
  t.pass('all tables have rows')
})

async function copyOfRecording(t: Test) {
  const folder = await createFolder(t)
  cpSync(recording, folder, { recursive: true })
  return workplace(t, folder)
}

async function checkEverythingWorks(t: Test, node: GlynNode): Promise<void> {
  const idsOf = async (type: string): Promise<readonly string[]> => {
    const events = await gather(
      node.subscribe({ from: 'start', until: 'now', filter: { eventTypes: [type] } }),
    )
    return events.map(({ aggregate }) => aggregate.id)
  }
  t.strictSame(await idsOf('Old'), ['cold'])
  t.strictSame(await idsOf('Local'), ['local', 'doomed'])
  t.equal(await countOf(node, 'long'), 50)
  t.equal((await node.loadEvents('note', 'long')).length, 50)
  for (let number = 0; number < 10; number += 1) await add(node, 'long')
  await node.deleteAggregate('note', 'doomed')
  t.equal(await countOf(node, 'long'), 60)
  t.strictSame(await idsOf('Old'), ['cold'])
  t.strictSame(await idsOf('Local'), ['local'])
}

for (const table of derivedTables)
  for (const isRunning of [false, true])
    t.test(`${table} is damaged ${isRunning ? 'while the node runs' : 'before the node starts'}`, async t => {
      const { start, damage, read, count, withDatabase } = await copyOfRecording(t)
      if (!isRunning) closeSync(damage(table))
      const node = await start()
      // Closing this descriptor earlier would drop the locks that the process has on the file.
      const file = isRunning ? damage(table) : undefined
      await checkEverythingWorks(t, node)
      const isReported = (text: string): boolean => text.includes(`${table}, which this node has rebuilt`)
      await eventually(async () => (await node.status()).problems.some(isReported), 'status reports it')
      await eventually(async () => count('block_rewrites where is_due = 1') === 0, 'deleted events leave')
      await node.close()
      if (file !== undefined) closeSync(file)
      t.strictSame(read("select events from event_kinds where event_type = 'Local'"), [1])
      withDatabase(database => database.exec('vacuum'))
      t.strictSame(read('pragma integrity_check'), ['ok'])
    })

t.test('a reader gets by without the damaged tables until the writer has rebuilt them', async t => {
  const { path, damage } = await copyOfRecording(t)
  for (const table of derivedTables) closeSync(damage(table))
  const reader = openStoreReader(path)
  t.teardown(() => reader.close())
  const range = { partition: 1, fromSequence: 1, throughIndex: 1e6, limit: 1000 }
  t.equal(reader.latestSnapshot({ type: 'note', id: 'long' }), undefined)
  t.equal(reader.readAggregate({ type: 'note', id: 'local' }, range).length, 1)
  t.throws(() => reader.readAggregate({ type: 'note', id: 'cold' }, range), /rest in the archive/)
  const filter = { eventTypes: ['Local'] }
  const { events } = reader.readPartition(1, { ...range, afterIndex: reader.archivedEntries(), filter })
  t.strictSame(
    events.map(({ aggregateId }) => aggregateId),
    ['local', 'doomed'],
  )
  t.match(reader.eventKinds(), [{ eventType: 'glyn.Removed' }], 'removals must be looked for')
})

t.test('damaged text in a snapshot or a fetched block is ignored and replaced', async t => {
  const { start, withDatabase, count } = await copyOfRecording(t)
  withDatabase(database =>
    database.exec(`
      update snapshots set state = '{"count":4';
      update fetched_blocks set text = x'aa';
      update block_streams set text = x'aa'`),
  )
  const node = await start()
  await checkEverythingWorks(t, node)
  await node.close()
  t.equal(count("snapshots where aggregate_id = 'long' and json_valid(state)"), 1)
  t.equal(count("fetched_blocks where text = x'aa'"), 0)
})
