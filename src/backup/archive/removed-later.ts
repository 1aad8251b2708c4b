// What was removed after a moment stays removed when that moment is restored: people who were deleted do not come back with an older state.
import type { AggregateKey } from '../../core/command.ts'
import { hasCode } from '../../core/errors.ts'
import { isDeletion, removedEventType } from '../../core/system-types.ts'
import type { Entry } from '../../raft/entry.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { type ArchiveReader, lastOf } from './archive-series.ts'
import { type Ends, type Increment, type Place, unpack } from './increment.ts'

export interface RemovedLater {
  readonly aggregates: readonly AggregateKey[]
  /** Null when all that came later could be read; otherwise why not. */
  readonly unreadable: string | null
}

/** Those that somebody has deleted: what has only ended since comes back. In all series from that of the moment on. */
export async function removedAfter(
  archive: ArchiveReader,
  { place, increment }: { readonly place: Place; readonly increment: Increment },
  location: string,
): Promise<RemovedLater> {
  const aggregates = new Map<string, AggregateKey>()
  let unreadable: string | null = null
  for (const series of archive.series().filter(one => one >= place.series)) {
    try {
      const isFirst = series === place.series
      let ends = isFirst ? increment.ends : await endsBefore(archive, series)
      for (let number = isFirst ? place.number + 1 : 1; number <= lastOf(archive, series).number; ) {
        const increments = await archive.read({ series, number })
        for (const one of increments) {
          if (one.number < number) continue
          for await (const { entries } of unpack(one, { name: `${location}, series ${series}`, ends }))
            for (const aggregate of entries.flatMap(removedBy))
              aggregates.set(`${aggregate.type}\u0000${aggregate.id}`, aggregate)
          ends = one.ends
        }
        number = (increments.at(-1)?.number ?? number) + 1
      }
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      unreadable ??= error.message
    }
  }
  return { aggregates: [...aggregates.values()], unreadable }
}

async function endsBefore(archive: ArchiveReader, series: number): Promise<Ends> {
  const [first] = await archive.read({ series, number: 1 })
  const after = first?.after ?? null
  if (after === null) return new Map()
  return (await archive.read(after)).find(({ number }) => number === after.number)?.ends ?? new Map()
}

const typeBytes = Buffer.from(removedEventType)

function removedBy({ kind, payload }: Entry): readonly AggregateKey[] {
  // To look at the bytes costs less than to read all records.
  if (
    kind !== 'command' ||
    !Buffer.from(payload.buffer, payload.byteOffset, payload.length).includes(typeBytes)
  )
    return []
  const { aggregate, events } = decodeRecord(payload)
  return events.length === 1 && events.every(isDeletion) ? [aggregate] : []
}
