// What was removed after a moment stays removed when that moment is restored: people who were deleted do not come back with an older state.
import type { AggregateKey } from '../../core/command.ts'
import { hasCode } from '../../core/errors.ts'
import { isDeletion, removedEventType } from '../../core/system-types.ts'
import type { Entry } from '../../raft/entry.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { writtenAgainMs } from './archive-names.ts'
import { type ArchiveReader, lastOf } from './archive-series.ts'
import { type Ends, type Increment, type Place, unpack } from './increment.ts'

export interface RemovedLater {
  readonly aggregates: readonly AggregateKey[]
  /** Null when all that came later could be read; otherwise why not. */
  readonly unreadable: string | null
  /** History before that moment was written again later, from the nodes, and others have ended or closed their books since. ISO 8601. */
  readonly writtenAgainAt?: string
}

/** Those that somebody has deleted: what has only ended since comes back. In all series from that of the moment on. */
export async function removedAfter(
  archive: ArchiveReader,
  { place, increment }: { readonly place: Place; readonly increment: Increment },
  location: string,
): Promise<RemovedLater> {
  const aggregates = new Map<string, AggregateKey>()
  let unreadable: string | null = null
  let hasEnded = false
  for (const series of archive.series().filter(one => one >= place.series)) {
    try {
      const isFirst = series === place.series
      let ends = isFirst ? increment.ends : await endsBefore(archive, series)
      for (let number = isFirst ? place.number + 1 : 1; number <= lastOf(archive, series).number; ) {
        const increments = await archive.read({ series, number })
        for (const one of increments) {
          if (one.number < number) continue
          for await (const { entries } of unpack(one, { name: `${location}, series ${series}`, ends }))
            for (const { aggregate, isDeleted } of entries.flatMap(removedBy)) {
              if (isDeleted) aggregates.set(`${aggregate.type}\u0000${aggregate.id}`, aggregate)
              else hasEnded = true
            }
          ends = one.ends
        }
        number = (increments.at(-1)?.number ?? number) + 1
      }
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      unreadable ??= error.message
    }
  }
  const before = archive
    .series()
    .flatMap(series =>
      archive
        .objects(series)
        .filter(({ first }) => series < place.series || (series === place.series && first <= place.number)),
    )
  const againMs = writtenAgainMs(before)
  const mayLack = hasEnded && againMs > Date.parse(increment.madeAt)
  return {
    aggregates: [...aggregates.values()],
    unreadable,
    ...(mayLack ? { writtenAgainAt: new Date(againMs).toISOString() } : {}),
  }
}

async function endsBefore(archive: ArchiveReader, series: number): Promise<Ends> {
  const [first] = await archive.read({ series, number: 1 })
  const after = first?.after ?? null
  if (after === null) return new Map()
  return (await archive.read(after)).find(({ number }) => number === after.number)?.ends ?? new Map()
}

const typeBytes = Buffer.from(removedEventType)

function removedBy({
  kind,
  payload,
}: Entry): readonly { readonly aggregate: AggregateKey; readonly isDeleted: boolean }[] {
  // To look at the bytes costs less than to read all records.
  if (
    kind !== 'command' ||
    !Buffer.from(payload.buffer, payload.byteOffset, payload.length).includes(typeBytes)
  )
    return []
  const { aggregate, events } = decodeRecord(payload)
  if (!events.some(({ type }) => type === removedEventType)) return []
  return [{ aggregate, isDeleted: events.length === 1 && events.every(isDeletion) }]
}
