// A rebuild merges all partitions, so each one's read-ahead competes with that of the others.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { HistoryOffloaded } from '../../../../src/core/history/history-offloaded.ts'
import type { FetchedBlock } from '../../../../src/store/archivable.ts'
import { encodeBlock } from '../../../../src/store/block.ts'
import type { EventPage } from '../../../../src/store/event-page.ts'
import { type MergeRange, PartitionMerge } from '../../../../src/store/partition-merge.ts'
import { readWithFetch } from '../../../../src/store/read-with-fetch.ts'
import { encodeRecord } from '../../../../src/store/record-codec.ts'
import { openSqliteLogReader } from '../../../../src/store/sqlite/reader/sqlite-log-reader.ts'
import { directoryOf } from '../../../support/directory-of.ts'
import { createChain } from '../../entries.ts'
import { openPackedStore } from '../../packed-store.ts'

const partitions = 1000
const entriesEach = 12
// A block has three entries. The cache holds about half of all blocks, and a page a little more than one.
const packing = { fetchedBytesMax: 300_000 }
const readAhead = { bytesMax: 800_000, pageEventsMax: 500 }

function blocksOf(partition: number) {
  const chain = createChain()
  for (let at = 0; at < entriesEach; at += 1) {
    const record = {
      aggregate: { type: 'account', id: `a${partition}` },
      commandId: `c${at}`,
      firstSequence: at + 1,
      timeMs: 1_800_000_000_000,
      stamp: at * partitions + partition,
      metadata: '{}',
      events: [{ type: 'Paid', version: 1, data: '{}' }],
    }
    chain.append('command', encodeRecord(record))
  }
  return Array.from({ length: entriesEach / 3 }, (_, at) => {
    const entries = chain.entries.slice(3 * at, 3 * at + 3)
    return { ...encodeBlock(entries, Number.POSITIVE_INFINITY), hash: entries[2].hash }
  })
}

t.test('a merge of 1,000 offloaded partitions fetches each block once, within its memory budget', async t => {
  const store = openPackedStore(join(directoryOf(t), 'glyn.db'), { packing })
  const positions = new Map(Array.from({ length: partitions }, (_, at) => [at + 1, 0]))
  for (const partition of positions.keys()) await store.takeBlocks(partition, blocksOf(partition))
  const database = new Database(store.location, { readonly: true })
  const blocks = database
    .prepare<[], FetchedBlock & { hash: Buffer }>(
      'select number, hash, text_bytes as textBytes, lines_bytes as linesBytes, text from blocks order by number',
    )
    .all()
  database.close()
  t.ok(blocks.reduce((sum, { text }) => sum + text.length, 0) > 1.5 * packing.fetchedBytesMax)
  await store.archivable.offload(blocks.map(block => ({ ...block, series: 1, increment: 1 })))
  const counts = { fetched: 0, read: 0, handled: 0, ahead: 0, outOfOrder: 0 }
  store.archivable.fetchWith(async wanted => {
    counts.fetched += wanted.length
    await store.archivable.keep(wanted.flatMap(({ number }) => blocks[number - 1] ?? []))
  })
  const reader = openSqliteLogReader(store.location)

  /** A query reads the file itself, and asks its host for what must be fetched. */
  async function read({ partition, ...range }: MergeRange, limit: number): Promise<EventPage> {
    let page: EventPage
    try {
      page = reader.readPartition(partition, { ...range, limit })
    } catch (error) {
      if (!(error instanceof HistoryOffloaded)) throw error
      page = await readWithFetch(store, () => store.readPartition(partition, { ...range, limit }))
    }
    counts.read += page.events.length
    counts.ahead = Math.max(counts.ahead, counts.read - counts.handled)
    return page
  }
  const merge = new PartitionMerge<EventPage>(readAhead)
  while (counts.handled < partitions * entriesEach) {
    const ranges = [...positions].map(([partition, afterIndex]) => ({
      partition,
      afterIndex,
      throughIndex: entriesEach,
    }))
    for (const run of await merge.step(ranges, { eventsMax: 500, readsMax: 8, read })) {
      for (const { stamp } of run.events) if (stamp !== ++counts.handled) counts.outOfOrder += 1
      positions.set(run.partition, run.throughIndex)
    }
  }
  t.equal(counts.outOfOrder, 0)
  t.equal(counts.fetched, blocks.length)
  t.ok(counts.ahead * 200 <= 2 * readAhead.bytesMax, `${counts.ahead} events were read ahead`)

  const range = { afterIndex: 0, throughIndex: entriesEach }
  await readWithFetch(store, () => store.readPartition(1, { ...range, limit: 100 }))
  t.equal(reader.readPartition(1, { ...range, limit: 8 }).throughIndex, 6, 'a page ends with a block')
  reader.close()
  await store.close()
})
