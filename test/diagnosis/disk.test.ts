// How long the disk lasts: what the history says of its own growth.
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { createDiskWatch, sharePerDay } from '../../src/diagnosis/disk.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { asOrdinaryUser } from '../support/as-ordinary-user.ts'
import { directoryOf } from '../support/directory-of.ts'
import { createFolder } from '../support/memory-io.ts'

const dayMs = 24 * 60 * 60 * 1000
const nowMs = 1_700_000_000_000

/** Partitions by id; each is the age in days of its entries. Null: an entry without events. */
function historyOf(partitions: Readonly<Record<number, readonly (number | null)[]>>, deletedBytes = 0) {
  let reads = 0
  return {
    reads: () => reads,
    heads: new Map(Object.entries(partitions).map(([id, ages]) => [Number(id), ages.length])),
    store: {
      statistics: () => ({ events: 0, entries: 0, bytes: 0, freeBytes: deletedBytes, commits: 0 }),
      readPartition(partition: number, { afterIndex }: { readonly afterIndex: number }) {
        reads += 1
        const age = partitions[partition]?.slice(afterIndex).find(each => each !== null)
        const isThere = age !== undefined && age !== null
        const events = isThere ? [{ timeMs: nowMs - age * dayMs } as StoredEvent] : []
        return { events, throughIndex: afterIndex + 1 }
      },
    },
  }
}

const days = (from: number, to: number, perDay: number): number[] =>
  Array.from({ length: (from - to) * perDay }, (_, place) => from - place / perDay)

t.test('a day adds what the last week did, on the average', async t => {
  const share = (partitions: Parameters<typeof historyOf>[0]): number => {
    const { store, heads } = historyOf(partitions)
    return Number(sharePerDay({ store, heads, nowMs }).toFixed(3))
  }
  t.equal(share({ 1: days(100, 0, 10) }), 0.01, 'a hundred equal days')
  t.equal(share({ 1: days(100, 7, 10), 2: days(7, 0, 10) }), 0.01, 'over all partitions')
  t.equal(share({ 1: [...days(97, 7, 1), ...days(7, 0, 90)] }), 0.125, 'it has become more')
  t.equal(share({ 1: days(4, 0, 10) }), 0.25, 'it began four days ago')
  t.equal(share({ 1: days(0.1, 0, 100_000) }), 1, 'it began hours ago: a day adds no more than that')
  t.equal(share({ 1: days(0.01, 0, 1_000_000) }), 0, 'it began a moment ago: that says nothing yet')
  t.equal(share({ 1: days(100, 8, 10), 2: [] }), 0, 'it has ended')
  t.equal(share({ 1: [null, null] }), 0, 'nothing has happened')
  const long = historyOf({ 1: days(100, 0, 10_000) })
  sharePerDay({ ...long, nowMs })
  t.ok(long.reads() < 30, `${long.reads()} looks into a million entries`)
})

t.test('the disk lasts as long as the free room has place for such days', async t => {
  const path = directoryOf(t)
  mkdirSync(join(path, 'queries'))
  const megabytes = (count: number) => Buffer.alloc(count * 1024 ** 2)
  writeFileSync(join(path, 'glyn.db'), megabytes(3))
  writeFileSync(join(path, 'glyn.db-wal'), megabytes(20))
  writeFileSync(join(path, 'queries', 'balance.db'), megabytes(1))
  const { store, heads } = historyOf({ 1: days(4, 0, 10) })
  const clock = { ...createManualClock(), wallTime: () => nowMs }
  const disk = createDiskWatch({ path, clock, store, heads: () => heads })()
  // A quarter of four megabytes a day. The disk is not ours alone: others write on it meanwhile.
  t.ok(Math.abs((disk?.daysLeft ?? 0) - (disk?.freeBytes ?? 0) / 1024 ** 2) <= 1)
  const halfDeleted = historyOf({ 1: days(4, 0, 10) }, 2 * 1024 ** 2).store
  const roomy = createDiskWatch({ path, clock, store: halfDeleted, heads: () => heads })()
  t.ok(Math.abs((roomy?.daysLeft ?? 0) - (roomy?.freeBytes ?? 0) / (1024 ** 2 / 2) - 4) <= 1)
  const silent = createDiskWatch({ path, clock, store, heads: () => new Map() })()
  t.match(silent, { path, freeBytes: Number, daysLeft: null })
  const broken = {
    ...store,
    readPartition: () => {
      throw new Error('the store fails')
    },
  }
  t.match(createDiskWatch({ path, clock, store: broken, heads: () => heads })(), { daysLeft: null })
  t.equal(createDiskWatch({ path: null, clock, store, heads: () => heads })(), null)
})

t.test('folders that the node cannot read do not silence the forecast', async t => {
  const path = await createFolder(t)
  chmodSync(path, 0o755)
  writeFileSync(join(path, 'glyn.db'), Buffer.alloc(1024 ** 2))
  for (const name of ['lost+found', '.snapshots']) mkdirSync(join(path, name), { mode: 0 })
  const { store, heads } = historyOf({ 1: days(4, 0, 10) })
  const clock = { ...createManualClock(), wallTime: () => nowMs }
  const disk = await asOrdinaryUser(createDiskWatch({ path, clock, store, heads: () => heads }))
  t.type(disk?.daysLeft, 'number')
})
