// Committed entries that one replica sends to another in bulk: they extend a log whole, or not at all.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Entry } from '../../src/raft/entry.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { encodeSentEntries, readEntriesToSend, writeSentEntries } from '../../src/store/sent-entries.ts'
import { openSqliteStore } from '../../src/store/sqlite/sqlite-store.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { batchOf, createChain } from './entries.ts'
import { openPackedStore } from './packed-store.ts'

const partition = 3
const chain = createChain({ partition })
for (let number = 0; number < 90; number += 1) {
  if (number % 20 === 7) chain.config([`voter-${number}/s`])
  else chain.command(`a-${number % 3}`, { events: 1 + (number % 2), type: `Kind${number % 4}` })
  if (number === 40) chain.term += 1
}

function closing<Store extends LocalStore>(t: Test, store: Store): Store {
  t.teardown(() => store.close())
  return store
}
const openPacked = (t: Test): LocalStore =>
  closing(
    t,
    openPackedStore(join(t.testdir(), 'glyn.db'), { packing: { newestEvents: 0, charactersMin: 600 } }),
  )
const openRows = (t: Test): LocalStore =>
  closing(t, openPackedStore(join(t.testdir(), 'glyn.db'), { isBusy: true }))

async function fill(
  store: LocalStore,
  entries: readonly Entry[],
  commit = entries.length,
): Promise<LocalStore> {
  const hardState = { term: entries.at(-1)?.term ?? 1, vote: 'a/s', commit }
  await store.write(batchOf({ partitions: [{ partition, hardState, entries }] }))
  return store
}

const take = (store: LocalStore, sent: Uint8Array) =>
  store.takeEntries?.(partition, sent) ?? writeSentEntries(store, partition, sent)

function chunkOf(source: LocalStore, afterIndex: number, bytesMax = 1500): Uint8Array {
  const log = source.log(partition)
  const throughIndex = source.recover()[0]?.lastIndex ?? 0
  const entries = readEntriesToSend(log, { afterIndex, throughIndex, bytesMax })
  return encodeSentEntries({ term: 3, previousTerm: log.term(afterIndex) ?? 0, entries })
}

async function copy(source: LocalStore, store: LocalStore): Promise<void> {
  let end = await take(store, chunkOf(source, store.recover()[0]?.lastIndex ?? 0))
  while (end !== null) end = await take(store, chunkOf(source, end.lastIndex))
}

/** All that a reader can see of the history. */
const seen = (store: LocalStore): unknown => ({
  entries: store.log(partition).entries(1, 1e6, 1e9),
  page: store.readPartition(partition, { afterIndex: 0, throughIndex: 1e6, limit: 1e6 }),
  ofOne: store.readAggregate(
    { type: 'bank_account', id: 'a-1' },
    { partition, fromSequence: 1, throughIndex: 1e6, limit: 1e6 },
  ),
  kinds: store.eventKinds(),
  aggregates: store.aggregates({ limit: 100 }),
  configurations: store.recover()[0]?.configurations,
  counts: [store.statistics().events, store.statistics().entries],
})

const source = await fill(createMemoryStore(), chain.entries)

for (const [name, open] of [
  ['the memory store', () => createMemoryStore()],
  ['a SQLite store with blocks', openPacked],
  ['a SQLite store with a tail', openRows],
] as const) {
  for (const [has, commit] of [
    [0, 0],
    [35, 4],
    [35, 35],
  ] as const)
    t.test(`${name} with ${has} entries, ${commit} of them committed, takes the rest`, async t => {
      const store = open(t)
      if (has > 0) await fill(store, chain.entries.slice(0, has), commit)
      seen(store)
      await copy(source, store)
      t.strictSame(seen(store), seen(source))
      t.strictSame(store.recover()[0]?.hardState, { term: 3, vote: null, commit: 90 }, 'no vote is copied')
      const next = createChain({ partition, from: chain.entries }).command('a-1', { commandId: 'next' })
      await store.write(batchOf({ partitions: [{ partition, entries: [next] }] }))
      t.strictSame(store.log(partition).entries(91, 91, 1e9), [next], 'the leader continues')
    })

  t.test(`${name} writes nothing of a chunk that does not fit`, async t => {
    const store = await fill(open(t), chain.entries.slice(0, 45), 30)
    const before = [seen(store), store.recover()]
    const sent = (entries: readonly Entry[], previousTerm = 2) =>
      take(store, encodeSentEntries({ term: 2, previousTerm, entries }))
    const rest = chain.entries.slice(45)
    t.equal(await sent(rest.slice(1)), null, 'a gap')
    t.equal(await sent(chain.entries.slice(44)), null, 'an overlap')
    t.equal(await sent(rest, 1), null, 'the local log ends with an entry of another leader')
    const other = createChain({ partition, from: chain.entries.slice(0, 44) })
    other.term = 2
    for (let number = 0; number < 5; number += 1) other.command('b')
    const corrupt = { code: 'STORE_CORRUPT' }
    await t.rejects(sent(other.entries.slice(45)), corrupt, 'another history')
    await t.rejects(sent(rest.toSpliced(20, 1)), corrupt, 'a missing entry')
    const changed = rest.map((entry, at) =>
      at === 20 ? { ...entry, payload: encodeRecord({ ...decodeRecord(entry.payload), timeMs: 1 }) } : entry,
    )
    await t.rejects(sent(changed), corrupt, 'a changed entry')
    await t.rejects(take(store, chunkOf(source, 45).slice(0, -9)), corrupt, 'a truncated message')
    t.strictSame([seen(store), store.recover()], before)
    t.match(await sent(rest), { newFrom: 46, lastIndex: 90, hardState: { term: 2, vote: 'a/s', commit: 90 } })
  })
}

t.test('removed events are not sent, even while the sender still has their rows', async t => {
  const removing = createChain({ partition })
  for (let number = 0; number < 60; number += 1) removing.command('gone', { data: '{"secret":1}' })
  removing.command('gone', { type: 'glyn.Removed', data: '{}' })
  removing.command('stays')
  for (const open of [openRows, openPacked])
    await t.test(open.name, async t => {
      const sender = await fill(open(t), removing.entries)
      const aggregate = { type: 'bank_account', id: 'gone' }
      await sender.removeEvents(partition, [{ aggregate, throughSequence: 60 }])
      t.notMatch(Buffer.from(chunkOf(sender, 0, 1e9)).toString(), 'secret')
      const store = closing(t, openPackedStore(join(t.testdirName, 'copy.db'), { isBusy: true }))
      await copy(sender, store)
      const { events } = store.readPartition(partition, { afterIndex: 0, throughIndex: 99, limit: 99 })
      t.strictSame(
        events.map(({ index }) => index),
        [61, 62],
      )
    })
})

t.test('the entries of one command on several aggregates stay together', async t => {
  const grouped = createChain({ partition })
  const first = grouped.command('a')
  const record = { ...decodeRecord(first.payload), firstSequence: 2, commandId: 'both' }
  grouped.append('command', encodeRecord(record, { isWithNext: true }))
  grouped.command('b')
  const log = (await fill(createMemoryStore(), grouped.entries)).log(partition)
  t.equal(readEntriesToSend(log, { afterIndex: 1, throughIndex: 3, bytesMax: 1 }).length, 2)
  t.equal(readEntriesToSend(log, { afterIndex: 0, throughIndex: 2, bytesMax: 1e9 }).length, 1)
  const sent = (entries: readonly Entry[]) => encodeSentEntries({ term: 1, previousTerm: 0, entries })
  const store = openRows(t)
  await t.rejects(take(store, sent(grouped.entries.slice(0, 2))), { code: 'STORE_CORRUPT' })
  await take(store, sent(grouped.entries))
  t.strictSame(store.log(partition).entries(1, 3, 1e9), grouped.entries)
})

t.test('the writer thread makes each chunk durable, and a copy resumes after a restart', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const first = await fill(await openSqliteStore({ path }), chain.entries.slice(0, 5))
  const end = await take(first, chunkOf(source, 5))
  await t.rejects(take(first, new Uint8Array([0xff])), { code: 'STORE_CORRUPT' })
  await first.close()
  const store = closing(t, await openSqliteStore({ path }))
  t.equal(store.recover()[0]?.lastIndex, end?.lastIndex)
  await copy(source, store)
  t.strictSame(seen(store), seen(source))
})
