// Reads what an archive holds after a restore point. Aggregates that were deleted later must stay deleted, because the deletion may have been a
// lawful erasure. The same pass finds out which events before the requested time the restore point lacks.

import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { isDeletion, isSystemType, removedEventType } from '../../../core/aggregate/system-types.ts'
import { GlynError, hasCode } from '../../../core/errors.ts'
import type { CommandRecord } from '../../../core/events/record.ts'
import type { Entry } from '../../../raft/entry.ts'
import { decodeRecord } from '../../../store/record-codec.ts'
import type { BackupHeader, RequestedTime } from '../../backup/index.ts'
import { lastRepairMs } from '../format/archive-names.ts'
import type { ArchiveReader } from '../format/archive-series.ts'
import { framesOf, type Increment, type IncrementRef } from '../format/increment.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { originOf, readableIncrements, salvagingReader } from './salvaging-reader.ts'

interface Point {
  readonly ref: IncrementRef
  readonly increment: Increment
}

interface LaterOptions {
  readonly store: Pick<ObjectStore, 'location' | 'read'>
  readonly signal: AbortSignal
  readonly atMs: number | null
  readonly undelete: readonly AggregateKey[]
  readonly onDamage: (message: string) => void
}

/** Throws INVALID_ARGUMENT if an aggregate in `undelete` was not deleted after the restore point. */
export async function readAfterPoint(
  archive: ArchiveReader,
  point: Point,
  options: LaterOptions,
): Promise<Pick<BackupHeader, 'removedLater' | 'requested'>> {
  const { atMs, undelete } = options
  const damage: string[] = []
  const onDamage = (message: string): void => {
    damage.push(message)
    options.onDamage(message)
  }
  const deleted = new Map<string, AggregateKey>()
  const wanted = new Set(undelete.map(aggregateName))
  /** The first sequence after the restore point, for each aggregate in `undelete`. */
  const nextSequences = new Map<string, number>()
  const missing = createMissingEvents(point.increment, atMs)
  let hasEnded = false
  for await (const { increment, partition, entries } of entriesAfter(archive, point, {
    ...options,
    onDamage,
  })) {
    missing.add(increment, partition, entries)
    const pointIndex = point.increment.ends.get(partition)?.index ?? 0
    for (const entry of entries) {
      if (entry.kind !== 'command' || (wanted.size === 0 && !mentionsRemoval(entry))) continue
      const { aggregate, events, firstSequence } = decodeRecord(entry.payload)
      const name = aggregateName(aggregate)
      if (wanted.has(name) && entry.index > pointIndex && !nextSequences.has(name))
        nextSequences.set(name, firstSequence)
      if (events.length === 1 && events.every(isDeletion)) deleted.set(name, aggregate)
      else hasEnded ||= events.some(({ type }) => type === removedEventType)
    }
  }
  const [unreadable = null] = damage
  const undeleted = [...wanted].map(name => {
    const aggregate = deleted.get(name)
    const nextSequence = nextSequences.get(name)
    if (aggregate === undefined || nextSequence === undefined) throw notDeleted(name, point, unreadable)
    deleted.delete(name)
    return { aggregate, nextSequence }
  })
  const rewrittenMs = rewrittenMsThrough(archive, point.ref)
  const mayLack = hasEnded && rewrittenMs > Date.parse(point.increment.madeAt)
  const removedLater = {
    aggregates: [...deleted.values()],
    unreadable,
    ...(mayLack ? { writtenAgainAt: new Date(rewrittenMs).toISOString() } : {}),
    ...(undeleted.length > 0 ? { undeleted } : {}),
  }
  const isEmpty = deleted.size + undeleted.length === 0 && unreadable === null && !mayLack
  const requested = missing.result({ isComplete: unreadable === null })
  return { ...(isEmpty ? {} : { removedLater }), ...(requested === null ? {} : { requested }) }
}

const notDeleted = (name: string, { increment }: Point, unreadable: string | null): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `--undelete ${name}: the archive has no deletion of this aggregate after the restore point of ${increment.madeAt}. ` +
      'Check the type and the id, and set --at to a time before the deletion. `glyn-node backup verify` with the same --at lists the later deletions' +
      (unreadable === null ? '' : `. A part of the archive could not be read: ${unreadable}`),
  )

/** Reads every series from that of the restore point onwards, and continues past damaged and missing objects. */
async function* entriesAfter(
  intact: ArchiveReader,
  { ref }: Point,
  { store, signal, onDamage }: LaterOptions,
): AsyncGenerator<{
  readonly increment: Increment
  readonly partition: number
  readonly entries: readonly Entry[]
}> {
  const archive = salvagingReader(intact, { store, signal, onDamage })
  for (let series = ref.series; series <= (archive.series().at(-1) ?? 0); series += 1) {
    const name = `${store.location}, series ${series}`
    const through = archive.objects(series).highest
    if (through === 0) onDamage(`${name}: all of its objects are missing`)
    const origin = series === ref.series ? null : await originOf(archive, series)
    if (
      origin != null &&
      origin.series >= ref.series &&
      origin.number > archive.objects(origin.series).highest
    )
      onDamage(
        `${name}: it continues from increment ${origin.number} of series ${origin.series}, which is missing`,
      )
    const from = series === ref.series ? ref.number + 1 : 1
    for await (const increment of readableIncrements(archive, { series, from, through })) {
      try {
        for await (const frame of framesOf(increment, name)) yield { increment, ...frame }
      } catch (error) {
        if (!hasCode(error, 'FILE_DAMAGED')) throw error
        onDamage(error.message)
      }
      // A restore point without new entries counts, too.
      yield { increment, partition: 0, entries: [] }
    }
  }
}

/** Counts the events that were stored up to the requested time, but reached the archive only with the next restore point. */
function createMissingEvents(point: Increment, atMs: number | null) {
  // A new series may repeat entries of the series before it.
  const counted = new Map([...point.ends].map(([partition, { index }]) => [partition, index]))
  const eventsIn = ({ aggregate, timeMs, events }: CommandRecord): number =>
    atMs === null || isSystemType(aggregate.type) || timeMs > atMs ? 0 : events.length
  let next: Increment | null = null
  let count = 0
  return {
    add(increment: Increment, partition: number, entries: readonly Entry[]): void {
      if (atMs === null || (next !== null && next !== increment)) return
      if (increment.point !== null && Date.parse(increment.madeAt) > atMs) next = increment
      for (const { kind, index, payload } of entries) {
        if (index <= (counted.get(partition) ?? 0)) continue
        counted.set(partition, index)
        if (kind === 'command') count += eventsIn(decodeRecord(payload))
      }
    },
    result({ isComplete }: { readonly isComplete: boolean }): RequestedTime | null {
      if (atMs === null) return null
      const isKnown = count > 0 || (next !== null && isComplete)
      return {
        at: new Date(atMs).toISOString(),
        behindMs: atMs - Date.parse(point.madeAt),
        nextRestorePoint: next?.madeAt ?? null,
        missingEvents: isKnown ? count : null,
      }
    },
  }
}

/** Returns the time of the latest repair of an object up to this increment, or 0. */
const rewrittenMsThrough = (archive: ArchiveReader, ref: IncrementRef): number =>
  lastRepairMs(
    archive
      .series()
      .flatMap(series =>
        archive
          .objects(series)
          .all.filter(({ first }) => series < ref.series || (series === ref.series && first <= ref.number)),
      ),
  )

const typeBytes = Buffer.from(removedEventType)

/** Searching the bytes is cheaper than decoding every record. */
export const mentionsRemoval = ({ payload }: Entry): boolean =>
  Buffer.from(payload.buffer, payload.byteOffset, payload.length).includes(typeBytes)
