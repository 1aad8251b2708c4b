// A custom shared store of an earlier release becomes a backup. test/released has the stores that releases wrote.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { backUpSharedStore } from '../../../src/features/backup/back-up-shared-store.ts'
import { encodeSharedStore, type OldSharedStore } from '../../../src/features/backup/encode-shared-store.ts'
import { verifyBackup } from '../../../src/features/backup/save-backup.ts'
import { createFolder } from '../../support/memory-io.ts'

const settings = { topic: 'bank', scope: 'default', partitions: 1 }

const eventAt = (index: number, more: Partial<StoredEvent> = {}): StoredEvent => ({
  partition: 1,
  index,
  offset: 0,
  aggregateType: 'counter',
  aggregateId: `c-${index}`,
  sequence: 1,
  type: 'Added',
  version: 1,
  data: '{"by":1}',
  metadata: '{}',
  commandId: `add-${index}`,
  timeMs: 1000 + index,
  ...more,
})

/** A store whose partition 1 has one event in each entry. */
const storeOf = (events: readonly StoredEvent[]): OldSharedStore => ({
  cluster: async () => null,
  heads: async () => new Map(events.slice(-1).map(({ index }) => [1, index])),
  readLog: async (_, { afterIndex, limit }) =>
    events.filter(({ index }) => index > afterIndex).slice(0, limit),
})

const range = (count: number): StoredEvent[] => Array.from({ length: count }, (_, at) => eventAt(at + 1))

async function move(t: Test, store: OldSharedStore, more: object = {}) {
  const file = join(await createFolder(t), 'moved.backup')
  try {
    await backUpSharedStore(store, { ...settings, file, ...more })
  } catch (error) {
    t.notOk(existsSync(file), 'a failure leaves no file')
    throw error
  }
  return await verifyBackup(file)
}

t.test('all pages are saved, with progress', async t => {
  const progress = new Set<string>()
  const onProgress = (done: number, total: number) => progress.add(`${done} of ${total}`)
  t.match(await move(t, storeOf(range(250)), { onProgress }), {
    events: 250,
    token: '1:250',
    cluster: settings,
  })
  t.same([...progress], ['0 of 250', '100 of 250', '200 of 250', '250 of 250'])
})

t.test('an empty store, and a page that exceeds a frame, are saved', async t => {
  t.match(await move(t, storeOf([])), { entries: 0 })
  const data = JSON.stringify('x'.repeat(900_000))
  t.match(await move(t, storeOf(range(24).map(event => ({ ...event, data })))), { events: 24 })
})

t.test(
  'a page is read only when the previous one is written, so memory does not grow with the store',
  async t => {
    let reads = 0
    const endless: OldSharedStore = {
      cluster: async () => null,
      heads: async () => new Map([[1, 1e9]]),
      async readLog(_, { afterIndex, limit }) {
        reads += 1
        return Array.from({ length: limit }, (_, at) => eventAt(afterIndex + at + 1))
      },
    }
    const frames = encodeSharedStore(endless, settings, new AbortController().signal)
    for (let count = 0; count < 4; count += 1) await frames.next()
    t.equal(reads, 3, 'the header, and three pages')
  },
)

t.test('a missing entry is named', async t => {
  const store = storeOf(range(5).filter(({ index }) => index !== 3))
  await t.rejects(move(t, store), { code: 'STORE_CORRUPT', message: /lacks the entry 1:3/ })
  const short = { ...storeOf(range(2)), heads: store.heads }
  await t.rejects(move(t, short), { code: 'STORE_CORRUPT', message: /lacks the entry 1:3/ })
})

t.test('an aggregate in the wrong partition is refused, and so is a partition too many', async t => {
  const stray = range(9).find(({ aggregateId: id }) => partitionOf({ type: 'counter', id }, 2) === 2)
  await t.rejects(move(t, storeOf(range(9)), { partitions: 2 }), {
    code: 'STORE_CORRUPT',
    message: `counter/${stray?.aggregateId} is in partition 1, but belongs in 2 of 2`,
  })
  await t.rejects(move(t, { ...storeOf([]), heads: async () => new Map([[2, 1]]) }), {
    message: /it has a partition 2, and partitions is 1/,
  })
})

t.test('an entry that a program wrote directly is named if no cluster could hold it', async t => {
  const text = (length: number) => JSON.stringify('x'.repeat(length))
  for (const [fields, why] of [
    [{ data: text(5_000_000) }, /has 5000\d+ bytes; allowed: 3145728/],
    [{ timeMs: -1 }, /has the time -1/],
    [{ timeMs: 9e15 }, /has the time 9000000000000000/],
    [{ data: 'no json' }, /has data or metadata that is not JSON/],
    [{ metadata: '' }, /has data or metadata that is not JSON/],
  ] as const)
    await t.rejects(move(t, storeOf([eventAt(1), eventAt(2, fields)])), {
      code: 'STORE_CORRUPT',
      message: new RegExp(`the entry 1:2 of counter/c-2 ${why.source}.*in a copy of the store`),
    })
  t.match(await move(t, storeOf([eventAt(1, { data: text(2_200_000), timeMs: 0 })])), { events: 1 })
})

t.test('a store that changes meanwhile is refused', async t => {
  const events = range(150)
  const onProgress = (done: number) => done === 100 && events.push(eventAt(151))
  await t.rejects(move(t, storeOf(events), { onProgress }), {
    code: 'ALREADY_RUNNING',
    message: /Stop all nodes/,
  })
})

t.test('a loss of events blocks the move until the reactions were resumed after it', async t => {
  const lost = (index: number, resumed: number) =>
    eventAt(index, { aggregateType: 'glyn.reactions', data: JSON.stringify({ lost: { resumed } }) })
  const resume = eventAt(2, { aggregateType: 'glyn.resumed' })
  const refusal = { code: 'STORE_CORRUPT', message: /lost events of partition 1.*resume-reactions/ }
  await t.rejects(move(t, storeOf([lost(1, 0)])), refusal)
  t.match(await move(t, storeOf([lost(1, 0), resume])), { entries: 2 })
  await t.rejects(move(t, storeOf([lost(1, 0), resume, lost(3, 1)])), refusal)
})

t.test('an abort ends a call that hangs', async t => {
  const stop = new AbortController()
  const readLog = () => new Promise<never>(() => stop.abort(new Error('enough')))
  await t.rejects(move(t, { ...storeOf(range(1)), readLog }, { signal: stop.signal }), { message: 'enough' })
})
