import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { type CommandRecord, toStoredEvents } from '../../src/core/events/record.ts'
import { tombstonePayload } from '../../src/features/backup/appended-entries.ts'
import { encodeBlock, openBlock } from '../../src/store/block.ts'
import { localPartOf } from '../../src/store/block-local-part.ts'
import { toEventEnvelope } from '../../src/store/event-envelope.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { decodeRecord, encodeRecord, isWithNext, stampIn } from '../../src/store/record-codec.ts'
import { encodeSentEntries } from '../../src/store/sent-entries.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { batchOf, createChain } from './entries.ts'
import { openPackedStore, unpackFor } from './packed-store.ts'

const nowMs = 1_800_000_000_000
const highest = Number.MAX_SAFE_INTEGER - 1
const aggregate = { type: 'account', id: 'a' }
const event = { type: 'Paid', version: 1, data: '{}' }
const records: CommandRecord[] = [nowMs, 0, 9_007_199_254_740, 253_402_300_799_999]
  .flatMap(timeMs =>
    [undefined, 0, nowMs * 1000 - 1, nowMs * 1000, nowMs * 1000 + 777, highest].map(stamp => ({
      timeMs,
      ...(stamp !== undefined && { stamp }),
    })),
  )
  .map((times, at) => ({
    aggregate,
    commandId: `c${at}`,
    firstSequence: 2 * at + 1,
    metadata: '{}',
    events: [event, event],
    ...times,
  }))
const chain = createChain()
for (const [at, record] of records.entries()) {
  const payload = encodeRecord(record, { isWithNext: at % 6 === 2 })
  // One payload has a field of a later release.
  chain.append('command', Uint8Array.from(at === 4 ? [...payload, 15 << 3, 7] : payload))
}
chain.noop()
const { entries } = chain
const events = records.flatMap((record, at) => toStoredEvents(record, { partition: 1, index: at + 1 }))
/** A read of the partition also says which entries continue their command. */
const marked = events.map(one => (one.index % 6 === 3 ? { ...one, isWithNext: true } : one))
const range = { partition: 1, afterIndex: 0, fromSequence: 1, throughIndex: entries.length, limit: 1000 }
const batch = batchOf({
  partitions: [{ partition: 1, entries, hardState: { term: 1, vote: null, commit: entries.length } }],
})
const packing = { newestEvents: 0, charactersMin: 400 }
const directory = t.testdir()

function open(name: string, options: Parameters<typeof openPackedStore>[1] = {}): LocalStore {
  const store = openPackedStore(join(directory, name), options)
  t.teardown(() => store.close())
  return store
}

function select(store: LocalStore, sql: string): unknown {
  const database = new Database(store.location, { readonly: true })
  unpackFor(database)
  const value = database.prepare(sql).pluck().get()
  database.close()
  return value
}

t.test('a payload has the exact stamp, however wrong the time is', async t => {
  const payloads = records.map(record => encodeRecord(record, { isWithNext: true }))
  t.strictSame(payloads.map(decodeRecord), records)
  t.strictSame(
    payloads.map(stampIn),
    records.map(({ stamp }) => stamp),
  )
  t.ok(payloads.every(isWithNext))
  t.notOk(events.some(one => 'stamp' in toEventEnvelope(one)))
})

for (const [form, create] of Object.entries({
  memory: () => createMemoryStore({ blockCharacters: 400 }),
  tail: () => open('tail', { isBusy: true }),
  log: () => open('log'),
  blocks: () => open('blocks', { packing }),
  offloaded: () => open('offloaded', { packing, leaves: true }),
}))
  t.test(`${form}: entries and events keep their stamps, and the highest outlives them`, async t => {
    const store = create()
    t.equal(store.highestStamp(), 0)
    await store.write(batch)
    t.strictSame(store.log(1).entries(1, entries.length, 1e6), entries)
    t.strictSame(store.readPartition(1, range).events, marked)
    t.strictSame(store.readAggregate(aggregate, range), events)
    await store.removeEvents(1, [{ aggregate, throughSequence: events.length }])
    t.equal(store.highestStamp(), highest)
  })

t.test('a row does not hold a stamped payload twice', async t => {
  const store = open('once')
  await store.write(batch)
  t.equal(select(store, 'select group_concat(idx) from log where length(payload) > 8'), '5')
})

t.test('bulk copies keep the stamps', async t => {
  const [source, ofBlocks, ofEntries] = [open('source', { packing }), open('b', { packing }), open('e')]
  await source.write(batch)
  await ofBlocks.takeBlocks?.(1, source.readBlocks?.(1, { afterIndex: 0, bytesMax: 1e6 }).blocks ?? [])
  await ofEntries.takeEntries?.(1, encodeSentEntries({ term: 1, previousTerm: 0, entries }))
  t.strictSame(ofEntries.readPartition(1, range).events, marked)
  t.equal(select(source, 'select count(*) from events'), events.length, 'SQL still reads the blocks')
  for (const store of [source, ofBlocks, ofEntries]) t.equal(store.highestStamp(), highest)
})

t.test('the local part of an offloaded block keeps its stamps', async t => {
  const mixed = createChain()
  for (const [at, record] of records.entries())
    mixed.append(
      'command',
      encodeRecord(at % 2 ? record : { ...record, aggregate: { type: 'glyn.outcome', id: 'a' } }),
    )
  const block = encodeBlock(mixed.entries, Number.POSITIVE_INFINITY)
  const local = block && localPartOf(block)
  t.strictSame(
    local &&
      openBlock(local)
        .events(range)
        .map(({ stamp }) => stamp),
    events.filter(({ index }) => index % 2 === 1).map(({ stamp }) => stamp),
  )
})

t.test('a deletion that a restore adds follows the whole history', async t => {
  const store = createMemoryStore()
  await store.write(batch)
  const payload = tombstonePayload(store, aggregate, { ...range, timeMs: nowMs })
  t.equal(payload && stampIn(payload), highest + 1)
})
