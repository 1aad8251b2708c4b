// Removed events on the ways that history takes out of a cluster, and back: none of them comes along, and what is left stays proven.
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { frameOf, type Increment, pack, unpack } from '../../../src/features/archive/format/increment.ts'
import { archiveAsBackup } from '../../../src/features/archive/restore/read-archive.ts'
import { removalWarnings } from '../../../src/features/backup/backup-contents.ts'
import { restoreBackup } from '../../../src/features/backup/restore-backup.ts'
import { readToEnd } from '../../../src/features/backup/save-backup.ts'
import { writeBackup } from '../../../src/features/backup/write-backup.ts'
import { openStoppedSource } from '../../../src/features/export/stopped-source.ts'
import type { Entry } from '../../../src/raft/entry.ts'
import type { LogCopy } from '../../../src/readers/log-copy.ts'
import { createMemoryStore } from '../../../src/store/memory/memory-store.ts'
import { encodeRecord } from '../../../src/store/record-codec.ts'
import type { LocalStore } from '../../../src/store/store.ts'
import { gather } from '../../support/gather.ts'
import { memoryPlace, startArchiver } from '../archive/some-archive.ts'
import { nextMillisecond } from './next-millisecond.ts'
import { added, type Draft, logOf, noop } from './some-log.ts'

const signal = new AbortController().signal
const cluster = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 1, replicas: 3 }

const removed: Draft = {
  kind: 'command',
  payload: encodeRecord({
    aggregate: { type: 'counter', id: 'gone' },
    commandId: 'glyn:remove:30',
    firstSequence: 31,
    timeMs: 1_700_000_000_000,
    metadata: '{}',
    events: [{ type: 'glyn.Removed', version: 1, data: '{"through":30}' }],
  }),
}
const turns = Array.from({ length: 30 }, (_, n) => [
  added('gone', n + 1),
  ...(n % 3 === 0 ? [added('left', n / 3 + 1)] : []),
])
const log = logOf([noop, ...turns.flat(), removed, noop])

/** Where the events were removed, and their room was given back. */
async function openRemoved(): Promise<LocalStore> {
  const store = createMemoryStore({ blockCharacters: 1000 })
  const hardState = { term: 3, vote: null, commit: log.length }
  const write = { partition: 1, hardState, truncateFrom: null, entries: log }
  await store.write({ partitions: [write], snapshots: [], settings: {} })
  await store.removeEvents(1, [{ aggregate: { type: 'counter', id: 'gone' }, throughSequence: 30 }])
  return store
}

const entriesOf = (store: LocalStore): readonly Entry[] => store.log(1).entries(1, log.length, 1e9)

const copyOf = (entries: readonly Entry[]): LogCopy => ({
  has: async () => true,
  head: async () => entries.length,
  async *entries() {
    yield entries
  },
})

for (const isBefore of [true, false])
  t.test(
    `a backup that was made ${isBefore ? 'before' : 'after'} events were removed brings none back`,
    async t => {
      const store = await openRemoved()
      const entries = isBefore ? log : entriesOf(store)
      t.equal(entries.filter(({ kind }) => kind === 'removed').length, isBefore ? 0 : 30)
      const bytes = writeBackup({
        copy: copyOf(entries),
        settings: () => cluster,
        timeMs: 0,
        signal,
        restorePoints: { make: async () => ({ type: 'none', why: 'nobody leads' }) },
      })
      const directory = t.testdir()
      const summary = await restoreBackup(bytes, 'backup', directory, { log: silentLog, signal })
      t.equal(summary.entries, log.length)
      const source = openStoppedSource(directory)
      t.teardown(() => source.close())
      const found = await gather(source.events({ from: '', types: null, signal }))
      t.strictSame(
        found.map(({ aggregate, sequence }) => `${aggregate.id}/${sequence}`),
        [...Array.from({ length: 10 }, (_, n) => `left/${n + 1}`), 'gone/31'],
      )
      const later = await gather(source.events({ from: '1:20', types: null, signal }))
      t.ok(later.length > 3 && later.length < found.length, 'from an entry on that is removed, too')
    },
  )

t.test('who was deleted after a moment does not come back with it from an archive', async t => {
  const place = memoryPlace()
  const idOf = (name: string): string =>
    Array.from({ length: 99 }, (_, n) => `${name}${n}`).find(
      id => partitionOf({ type: 'counter', id }, 3) === 1,
    ) ?? ''
  const [gone, left, carried] = [idOf('gone'), idOf('left'), idOf('carried')]
  const drafts = [gone, left, carried].flatMap(id => [1, 2, 3].map(n => added(id, n)))
  const entries = new Map([1, 2, 3].map(partition => [partition, logOf(partition === 1 ? drafts : [])]))
  const archiver = startArchiver(place, { entries, grow() {}, lose() {} })
  await archiver.work()
  const atMs = Date.parse(archiver.state().restorePoint ?? '')
  const removal = (id: string, ...types: readonly string[]): Draft => ({
    kind: 'command',
    payload: encodeRecord({
      aggregate: { type: 'counter', id },
      commandId: 'glyn:remove:3',
      firstSequence: 4,
      timeMs: 1_800_000_000_000,
      metadata: '{}',
      events: types.map(type => ({ type, version: 1, data: '{"through":3}' })),
    }),
  })
  entries.set(1, logOf([...drafts, removal(gone, 'glyn.Removed'), removal(carried, 'glyn.Removed', 'Added')]))
  await nextMillisecond()
  await archiver.work()
  t.equal(archiver.state().problem, null)

  const directory = t.testdir()
  const bytes = archiveAsBackup(place, { atMs, signal })
  const summary = await restoreBackup(bytes, 'the archive', directory, { log: silentLog, signal })
  t.match(summary.leftOut, { length: 1, 0: { id: gone } })
  const source = openStoppedSource(directory)
  t.teardown(() => source.close())
  const found = await gather(source.events({ from: '', types: null, signal }))
  t.strictSame(
    found.map(({ aggregate, sequence, type }) => `${aggregate.id}/${sequence} ${type}`),
    [...[left, carried].flatMap(id => [1, 2, 3].map(n => `${id}/${n} Added`)), `${gone}/4 glyn.Removed`],
    'what was carried on later is as it was',
  )

  const [name = ''] = [...place.objects.keys()].slice(-1)
  place.objects.set(name, (place.objects.get(name) ?? Buffer.alloc(0)).subarray(0, -20))
  const damaged = await readToEnd(archiveAsBackup(place, { atMs, signal }), 'the archive', {})
  t.match(removalWarnings(damaged), [/may be back, because the archive is damaged there/])
})

t.test('an archive goes on from entries that were removed since', async t => {
  const entries = entriesOf(await openRemoved())
  const half = entries.findIndex(({ kind }, place) => place > 20 && kind === 'removed')
  const [first, second] = [log.slice(0, half), entries.slice(half)]
  const endOf = (some: readonly Entry[]) => {
    const last = some.at(-1)
    return new Map(last === undefined ? [] : [[1, { index: last.index, hash: last.hash }]])
  }
  const incrementOf = async (some: readonly Entry[]): Promise<Increment> => ({
    number: 1,
    madeAt: '2026-01-01T00:00:00.000Z',
    point: null,
    cluster,
    nodeVersion: '0',
    after: null,
    ends: endOf(some),
    packed: await pack([frameOf(1, some)]),
  })
  const read = async (some: readonly Entry[], before: readonly Entry[]): Promise<readonly Entry[]> => {
    const parts = await gather(unpack(await incrementOf(some), { name: 'it', ends: endOf(before) }))
    return parts.flatMap(part => part.entries)
  }
  const plain = (some: readonly Entry[]): unknown =>
    some.map(({ index, kind, payload, hash }) => [
      index,
      kind,
      ...[payload, hash].map(bytes => Buffer.from(bytes).toString('hex')),
    ])
  t.strictSame(plain(await read(first, [])), plain(first))
  t.strictSame(plain(await read(second, first)), plain(second))
})
