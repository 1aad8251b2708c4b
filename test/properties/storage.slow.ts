// Blocks, backups, archives and key copies. These formats have checksums, so damage must never decode to other content.
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import type { ClusterSettings } from '../../src/cluster/cluster-state.ts'
import { toStoredEvents } from '../../src/core/events/record.ts'
import {
  decodeObject,
  type Ends,
  encodeObject,
  frameOf,
  type Increment,
  pack,
  unpack,
} from '../../src/features/archive/format/increment.ts'
import { decodeKeyObject, encodeKeyObject } from '../../src/features/archive/keys/key-objects.ts'
import { backupMagic, encodeFrame, readFrames } from '../../src/features/backup/backup-frames.ts'
import { readBackup } from '../../src/features/backup/read-backup.ts'
import type { RestorePoints } from '../../src/features/backup/restore-points.ts'
import { writeBackup } from '../../src/features/backup/write-backup.ts'
import { formatKnownKeys } from '../../src/features/erasure/known-keys-codec.ts'
import { type Entry, genesisHash } from '../../src/raft/entry.ts'
import { encodeBlock, openBlock } from '../../src/store/block.ts'
import type { KnownKeys } from '../../src/store/key-store.ts'
import { decodeRecord, isWithNext } from '../../src/store/record-codec.ts'
import { withinRun } from '../../src/store/removed-entry.ts'
import { openSentBlock } from '../../src/store/sent-blocks.ts'
import type { SentBlock } from '../../src/store/store.ts'
import { createChain } from '../store/entries.ts'
import { gather } from '../support/gather.ts'
import { applyDamage, chunkSizes, damage, inChunks, misplace, misplacement } from './damage.ts'
import { attempt, property, refused } from './property.ts'
import { aggregate, assertSame, bytesOf, count, log, name } from './values.ts'

function blockOf(entries: readonly Entry[]): SentBlock {
  const block = encodeBlock(entries, Number.POSITIVE_INFINITY)
  assert.ok(block !== null)
  return { ...block, hash: entries.at(-1)?.hash ?? genesisHash }
}

/** Of consecutive removed entries, a block keeps only the last one's hash. */
const asInBlock = (entries: readonly Entry[]): readonly Entry[] =>
  entries.map((entry, index) =>
    entry.kind === 'removed' && entries[index + 1]?.kind === 'removed' ? withinRun(entry) : entry,
  )

const entriesIn = (block: SentBlock): readonly Entry[] => openSentBlock(1, block, genesisHash).entries

property(t, 'a block returns its entries, and their events by range and by aggregate', log, entries => {
  const block = blockOf(entries)
  assertSame(entriesIn(block), asInBlock(entries))
  const events = entries.flatMap(({ kind, index, payload }) =>
    kind === 'command' ? toStoredEvents(decodeRecord(payload), { partition: 1, index }) : [],
  )
  const opened = openBlock(block)
  for (let afterIndex = 0; afterIndex < entries.length; afterIndex += 1) {
    const throughIndex = afterIndex + 2
    assertSame(
      opened.events({ partition: 1, afterIndex, throughIndex }),
      events
        .filter(({ index }) => index > afterIndex && index <= throughIndex)
        .map(event =>
          isWithNext(entries[event.index - 1].payload) ? { ...event, isWithNext: true } : event,
        ),
    )
  }
  for (const { aggregateType: type, aggregateId: id } of events)
    assertSame(
      opened.eventsOf({ type, id }, 1),
      events.filter(event => event.aggregateType === type && event.aggregateId === id),
    )
})

// Some edits change nothing: the last byte of deflated data has unused bits, and zlib ignores what follows its checksum.
property(
  t,
  'a block with damaged text gives a GlynError, or the same entries',
  fc.tuple(log, damage),
  async ([entries, edits]) => {
    const block = blockOf(entries)
    const text = applyDamage(block.text, edits)
    const found = await attempt(() => entriesIn({ ...block, text }), 'STORE_CORRUPT')
    if (found !== refused) assertSame(found, asInBlock(entries))
  },
)

property(
  t,
  'a block with a wrong size or last index gives a GlynError, and no huge allocation',
  fc.tuple(log, fc.constantFrom('textBytes', 'lastIndex'), count),
  async ([entries, field, value]) => {
    const block = blockOf(entries)
    fc.pre(block[field] !== value)
    assert.equal(await attempt(() => entriesIn({ ...block, [field]: value }), 'STORE_CORRUPT'), refused)
  },
  { examples: [[[createChain().noop()], 'textBytes', 2 ** 30]] },
)

property(
  t,
  'a block opens however well its text compresses',
  fc.integer({ min: 0, max: 2_000_000 }),
  length => {
    const entries = [createChain().command('a', { data: JSON.stringify('a'.repeat(length)) })]
    assert.deepEqual(entriesIn(blockOf(entries)).at(-1)?.hash, entries[0]?.hash)
  },
  { runs: 3, examples: [2_000_000] },
)

const frameKind = fc.constantFrom('header', 'entries', 'end', 'error', 'packed')

property(
  t,
  'backup frames are read as they were written, however the stream is split',
  fc.tuple(fc.array(fc.record({ kind: frameKind, body: fc.uint8Array() })), chunkSizes),
  async ([frames, sizes]) => {
    const bytes = Buffer.concat([backupMagic, ...frames.map(({ kind, body }) => encodeFrame(kind, body))])
    const found = await gather(readFrames(inChunks(bytes, sizes)))
    assertSame(
      found.map(({ kind, body, isChecksumValid: isGood }) => ({ kind, body, isGood })),
      frames.map(frame => ({ ...frame, isGood: true })),
    )
  },
)

type Logs = readonly (readonly Entry[])[]
/** The logs of partitions 1 and 2. */
const logs: fc.Arbitrary<Logs> = fc.tuple(log, fc.oneof(log, fc.constant([])))
const cluster: ClusterSettings = {
  clusterId: 'c',
  topic: 'bank',
  scope: 'default',
  partitions: 2,
  replicas: 3,
}

/** Returns the frames of a backup. The first one starts with the magic line. */
function backupOf(partitions: Logs): Promise<Uint8Array[]> {
  const positions = new Map(partitions.map((entries, index) => [index + 1, entries.length]))
  const restorePoints: Pick<RestorePoints, 'make'> = {
    make: async () => ({ type: 'made', positions, closedMs: 0 }),
  }
  const frames = writeBackup({
    copy: {
      head: async partition => positions.get(partition) ?? 0,
      has: async () => true,
      async *entries(partition) {
        const entries = partitions[partition - 1] ?? []
        for (let index = 0; index < entries.length; index += 2) yield entries.slice(index, index + 2)
      },
    },
    restorePoints: restorePoints as RestorePoints,
    settings: () => cluster,
    timeMs: 0,
    signal: new AbortController().signal,
  })
  return gather(frames)
}

async function logsInBackup(chunks: readonly Uint8Array[]): Promise<Logs> {
  const found: Entry[][] = [[], []]
  for await (const part of readBackup(ReadableStream.from(chunks), 'backup'))
    if (part.type === 'entries') found[part.partition - 1]?.push(...part.entries)
  return found
}

property(
  t,
  'a backup returns the logs that were written',
  fc.tuple(logs, chunkSizes),
  async ([partitions, sizes]) => {
    const bytes = Buffer.concat(await backupOf(partitions))
    assertSame(await logsInBackup(inChunks(bytes, sizes)), partitions)
  },
  { runs: 50 },
)

/** Both kinds of damage to a file that consists of these frames. A result that equals the original is left out. */
function damagedFiles(
  frames: readonly Uint8Array[],
  [edits, misplaced]: readonly [Parameters<typeof applyDamage>[1], Parameters<typeof misplace>[1]],
): Buffer[] {
  const bytes = Buffer.concat(frames)
  const files = [applyDamage(bytes, edits), Buffer.concat(misplace(frames, misplaced))]
  return files.filter(file => !file.equals(bytes))
}

const fileDamage = fc.tuple(damage, misplacement)

property(
  t,
  'a backup that is truncated or altered, or has a misplaced frame, gives a GlynError',
  fc.tuple(logs, fileDamage),
  async ([partitions, harm]) => {
    for (const file of damagedFiles(await backupOf(partitions), harm))
      assert.equal(await attempt(() => logsInBackup([file]), 'FILE_DAMAGED'), refused)
  },
)

/** Each increment takes the next `take` entries of both partitions, and the last one takes the rest. */
const archive = fc.record({
  partitions: logs,
  first: fc.integer({ min: 1, max: 1_000_000 }),
  steps: fc.array(
    fc.record({
      take: fc.nat(2),
      point: fc.option(fc.record({ closedMs: fc.nat(), lacks: name }, { requiredKeys: ['closedMs'] })),
      cluster: fc.constantFrom(cluster, { ...cluster, replicas: 5 }),
      nodeVersion: fc.constantFrom('0.4.0', '0.5.0'),
      after: fc.constantFrom(null, { series: 1, number: 7 }),
    }),
    { minLength: 1, maxLength: 4 },
  ),
})
type Archive = typeof archive extends fc.Arbitrary<infer Value> ? Value : never

async function incrementsOf({ partitions, first, steps }: Archive): Promise<Increment[]> {
  const increments: Increment[] = []
  let taken = 0
  for (const [step, { take, ...header }] of steps.entries()) {
    const end = step === steps.length - 1 ? Number.POSITIVE_INFINITY : taken + take
    const ends = new Map(increments.at(-1)?.ends)
    const frames = partitions.flatMap((all, index) => {
      const entries = all.slice(taken, end)
      const last = entries.at(-1)
      if (last === undefined) return []
      ends.set(index + 1, { index: last.index, hash: last.hash })
      return frameOf(index + 1, entries)
    })
    const madeAt = new Date(step * 1000).toISOString()
    increments.push({ ...header, number: first + step, madeAt, ends, packed: await pack(frames) })
    taken = end
  }
  return increments
}

/** Reads an object as a restore does: it decodes the increments, and then verifies their entries. */
async function readObject(bytes: Buffer, { first, steps }: Archive) {
  const increments = await decodeObject(bytes, 'object', { span: { first, last: first + steps.length - 1 } })
  const partitions: Entry[][] = [[], []]
  let ends: Ends = new Map()
  for (const increment of increments) {
    for await (const { partition, entries } of unpack(increment, { name: 'object', ends }))
      partitions[partition - 1]?.push(...entries)
    ends = increment.ends
  }
  return { increments, partitions }
}

property(
  t,
  'an archive object returns its increments and their entries',
  archive,
  async input => {
    const increments = await incrementsOf(input)
    assertSame(await readObject(encodeObject(increments), input), {
      increments,
      partitions: input.partitions,
    })
  },
  { runs: 50 },
)

const emptyStep = { take: 0, point: null, cluster, nodeVersion: '0.4.0', after: null } as const
const twoIncrements: Archive = {
  partitions: [[createChain().noop()], []],
  first: 1,
  steps: [emptyStep, emptyStep],
}

property(
  t,
  'an archive object that is truncated or altered, or has a misplaced frame, gives a GlynError',
  fc.tuple(archive, fileDamage),
  async ([input, harm]) => {
    const magic = encodeObject([])
    const frames = await gather(readFrames([encodeObject(await incrementsOf(input))], { magic }))
    for (const file of damagedFiles([magic, ...frames.map(({ bytes }) => bytes)], harm))
      assert.equal(await attempt(() => readObject(file, input), 'FILE_DAMAGED'), refused)
  },
  // The entries of the second increment also follow the header of the first, which lists no partition.
  { examples: [[twoIncrements, [[], { type: 'repeat', at: 2, from: 3 }]]] },
)

const base64Of = (length: number) => bytesOf(length).map(bytes => Buffer.from(bytes).toString('base64url'))
const keyPage: fc.Arbitrary<KnownKeys> = fc.record({
  keys: fc.array(
    fc.record({ id: base64Of(16), subject: base64Of(32), aggregate, key: fc.option(bytesOf(32)) }),
    {
      maxLength: 2,
    },
  ),
  forgotten: fc.array(base64Of(32), { maxLength: 2 }),
})
const keyPages = fc.array(keyPage, { minLength: 1, maxLength: 3 })
const textOf = (page: KnownKeys): string => JSON.stringify(formatKnownKeys(page))

property(
  t,
  'a key object returns its pages, also in the form of release 0.4.0',
  keyPages,
  pages => {
    assertSame(decodeKeyObject(encodeKeyObject(pages)), { pages, state: 'intact' })
    assertSame(decodeKeyObject(Buffer.from(pages.map(textOf).join('\n'))), { pages, state: 'unchecked' })
  },
  { runs: 50 },
)

const forgetting = (letter: string): KnownKeys => ({ keys: [], forgotten: [letter.repeat(43)] })

property(
  t,
  'a damaged key object returns only original pages, and is intact only if it returns all of them',
  fc.tuple(keyPages, damage, misplacement),
  ([pages, edits, misplaced]) => {
    const bytes = encodeKeyObject(pages)
    const lines = misplace(bytes.toString().split('\n'), misplaced)
    for (const file of [applyDamage(bytes, edits), Buffer.from(lines.join('\n'))]) {
      const found = decodeKeyObject(file)
      for (const page of found.pages) assert.ok(pages.map(textOf).includes(textOf(page)))
      if (found.state !== 'damaged') assertSame(found.pages, pages)
    }
  },
  { examples: [[[forgetting('a'), forgetting('b')], [], { type: 'overwrite', at: 1, from: 0 }]] },
)

const validKey = { id: 'a'.repeat(22), subject: 'a'.repeat(43), aggregate: { type: 'a', id: 'a' }, key: null }

property(
  t,
  'a key object with any JSON in a field is reported as damaged',
  fc.tuple(fc.constantFrom('id', 'subject', 'aggregate', 'key'), fc.jsonValue({ maxDepth: 2 })),
  ([field, value]) => {
    const line = { keys: [{ ...validKey, [field]: value }], forgotten: [], index: 0, count: 1, sha256: '' }
    assertSame(decodeKeyObject(Buffer.from(JSON.stringify(line))), { pages: [], state: 'damaged' })
  },
  { examples: [['key', { toString: 0 }]] },
)
