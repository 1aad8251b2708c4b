// Pages from the database: their bounds, their ends and their hashes.
import t from 'tap'
import { CacheMismatch } from '../../src/log-engine/cache-mismatch.ts'
import type { LogEnd } from '../../src/log-engine/log-store.ts'
import { createMemoryLogStore, createMemoryLogTables } from '../../src/log-engine/memory/memory-log-store.ts'
import { readPages } from '../../src/log-engine/read-pages.ts'
import { type Entry, genesisHash } from '../../src/raft/entry.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry, withinRun } from '../../src/store/removed-entry.ts'
import { required } from '../support/steering.ts'

const beginning: LogEnd = { index: 0, hash: genesisHash }
const megabyte = 1024 * 1024

function logOf(specs: readonly { bytes?: number; isWithNext?: boolean; text?: string }[]): Entry[] {
  let end = beginning
  return specs.map(({ bytes = 1, isWithNext = false, text = 'x' }) => {
    const index = end.index + 1
    const events = [{ type: 'Noted', version: 1, data: JSON.stringify(text.repeat(bytes)) }]
    const aggregate = { type: 'note', id: 'n' }
    const record = {
      aggregate,
      commandId: `c${index}`,
      firstSequence: index,
      timeMs: 0,
      metadata: '{}',
      events,
    }
    const draft = { index, term: 1, kind: 'command', payload: encodeRecord(record, { isWithNext }) } as const
    const entry = { ...draft, hash: hashEntry(end.hash, draft) }
    end = entry
    return entry
  })
}

async function readPage(log: Entry[], after = beginning, confirmed: LogEnd = required(log.at(-1))) {
  const tables = { ...createMemoryLogTables(), partitions: [{ term: 1, leader: null, note: null, log }] }
  const [page] = await readPages(createMemoryLogStore(tables), [{ partition: 0, after, confirmed }])
  return page
}

t.test('a page is bounded by bytes, and by the confirmed end', async t => {
  const log = logOf(Array(6).fill({ bytes: megabyte }))
  t.equal((await readPage(log))?.length, 2)
  t.equal((await readPage(log, beginning, required(log[0])))?.length, 1)
})

t.test('a page never splits the entries of one command', async t => {
  const together = { bytes: megabyte, isWithNext: true }
  const log = logOf([
    {},
    together,
    together,
    together,
    together,
    { bytes: megabyte },
    { bytes: megabyte },
    {},
  ])
  t.equal((await readPage(log))?.length, 1, 'it ends before them')
  t.equal((await readPage(log, required(log[0])))?.at(0)?.index, 2)
  t.ok(
    Number((await readPage(log, required(log[0])))?.at(-1)?.index) >= 6,
    'or it grows until it has them all',
  )
})

t.test('a page never ends within a run of removed entries', async t => {
  const removed = logOf(Array(4100).fill({})).map(entry => removedEntry(entry, decodeRecord(entry.payload)))
  const log = removed.map(entry => (entry.index < 4100 ? withinRun(entry) : entry))
  t.equal((await readPage(log))?.length, 4100)
})

t.test('entries with the right terms and indexes are refused if their hashes differ', async t => {
  const ours = logOf([{}, {}, {}])
  const theirs = logOf([{}, { text: 'y' }, {}])
  await t.rejects(
    readPage(theirs, required(ours[1])),
    CacheMismatch as never,
    'the cache has another entry 2',
  )
  t.equal(await readPage(theirs, required(ours[0]), required(ours[2])), null, 'another end was confirmed')
  t.equal(await readPage(ours.slice(0, 1), required(ours[0]), required(ours[2])), null, 'entries are missing')
  const damaged = ours.with(1, { ...required(ours[1]), payload: required(theirs[1]).payload })
  await t.rejects(readPage(damaged), { code: 'STORE_CORRUPT', message: /entry 2 of partition 0/ })
})

t.test('a gap or a damaged first entry is not blamed on the cache', async t => {
  const [first, , third] = logOf([{}, {}, {}])
  const read = (entries, after) =>
    readPages({ read: async () => new Map([[0, entries]]) }, [{ partition: 0, after, confirmed: third }])
  t.same(await read([third], first), [null])
  t.same(await read(logOf([{}, {}, { text: 'y' }]), beginning), [null], 'nor is another end')
  await t.rejects(read([{ ...first, term: 2 }], beginning), { code: 'STORE_CORRUPT' })
})
