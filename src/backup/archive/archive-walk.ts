// Reads an archive slowly, and compares it with the blocks of this node. A block may be offloaded only after it was seen here.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Entry } from '../../raft/entry.ts'
import type { ArchivableBlocks, LeavingBlock } from '../../store/archivable.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { isWithinRun } from '../../store/removed-entry.ts'
import { pause } from '../../time/waiting.ts'
import { type ArchiveReader, backwards, forwards, ontoPath, pathOf, readArchive } from './archive-series.ts'
import type { ReadOnlyStore } from './archive-turns.ts'
import { type Ends, type Place, unpack } from './increment.ts'

/** A part of the processor: after each piece there is a pause, so many times as long as the piece took. */
const pauseFactor = 9
const pauseMsMax = 1000
/** Blocks that are asked for at once. */
const endsMax = 1000

/** Limits background work that began at `startedAt` to a tenth of the CPU time. */
export const pauseAfterWork = (clock: Clock, startedAt: number, signal: AbortSignal): Promise<void> =>
  pause(clock, Math.min(pauseMsMax, pauseFactor * (clock.now() - startedAt)), signal)

/** A block whose entries the archive has, as this node has just seen. */
export interface SeenBlock extends LeavingBlock {
  readonly partition: number
  readonly lastIndex: number
  readonly isArchived: boolean
  /** Of its last command; of the one before it, where it has none. Null: no command came before it. */
  readonly timeMs: number | null
}

/** Where a walk is. It can be written down. */
export interface WalkPlace {
  readonly place: Place
  /** ISO 8601. */
  readonly madeAt: string
}

/**
 * Goes on from a place, or from the beginning. Yields once for each increment, with the blocks that end in it, when its hash chain has been found whole. Throws FILE_DAMAGED,
 * which names the object, also where the archive has another history than this node.
 */
export async function* walkArchive(init: {
  readonly archive: ReadOnlyStore
  readonly cluster: string
  readonly clock: Clock
  readonly ends: ArchivableBlocks['ends']
  readonly from: Place | null
  readonly signal: AbortSignal
}): AsyncGenerator<WalkPlace & { readonly blocks: readonly SeenBlock[] }, void, undefined> {
  const { clock, signal } = init
  const archive = await readArchive(init.archive, init.cluster, signal)
  const path = await pathOf(archive)
  if (path[0] === undefined) return
  const known = ontoPath(path, init.from)
  const before = known === null ? null : await endsBefore(archive, known)
  const from = known !== null && before !== null ? known : { ...path[0], number: 1 }
  /** Where the entries of each partition began, increment by increment, for blocks that are not complete. */
  const begun = new Map<number, { readonly index: number; readonly place: Place }[]>()
  const times = new Map<number, number>()
  let ends: Ends = before ?? new Map()
  for await (const { place, increment } of forwards(archive, from)) {
    const blocks: SeenBlock[] = []
    let startedAt = clock.now()
    const name = `${init.archive.location}, series ${place.series}`
    for await (const { partition, entries } of unpack(increment, { name, ends })) {
      blocks.push(...blocksIn(partition, entries, place))
      await pauseAfterWork(clock, startedAt, signal)
      signal.throwIfAborted()
      startedAt = clock.now()
    }
    ends = increment.ends
    yield { place, madeAt: increment.madeAt, blocks }
  }

  function blocksIn(partition: number, entries: readonly Entry[], place: Place): readonly SeenBlock[] {
    const [first] = entries
    const last = entries.at(-1)
    if (first === undefined || last === undefined) return []
    const starts = begun.get(partition) ?? []
    begun.set(partition, starts)
    const known = starts.at(-1)?.place
    if (known?.number !== place.number || known.series !== place.series)
      starts.push({ index: first.index, place })
    const seen: SeenBlock[] = []
    let afterIndex = first.index - 1
    while (afterIndex < last.index) {
      const found = init.ends(partition, { afterIndex, throughIndex: last.index, limit: endsMax })
      for (const { number, firstIndex, lastIndex, hash, isArchived } of found) {
        const entry = entries[lastIndex - first.index]
        // Nobody knows its hash any more: other nodes have removed more than this one. It stays here.
        if (entry !== undefined && isWithinRun(entry)) continue
        if (entry === undefined || Buffer.compare(entry.hash, hash) !== 0)
          throw new GlynError(
            'FILE_DAMAGED',
            `${init.archive.location}: entry ${lastIndex} of partition ${partition} there is another one than on this node`,
          )
        noteTime(partition, entries.slice(0, lastIndex - first.index + 1))
        while ((starts[1]?.index ?? Number.POSITIVE_INFINITY) <= firstIndex) starts.shift()
        const start = starts[0]
        // It began before this walk.
        if (start === undefined || start.index > firstIndex) continue
        const { series, number: increment } = start.place
        const timeMs = times.get(partition) ?? null
        seen.push({ number, hash, partition, lastIndex, isArchived, series, increment, timeMs })
      }
      if (found.length < endsMax) break
      afterIndex = found.at(-1)?.lastIndex ?? last.index
    }
    noteTime(partition, entries)
    return seen
  }

  function noteTime(partition: number, entries: readonly Entry[]): void {
    const command = entries.findLast(({ kind }) => kind === 'command')
    if (command !== undefined) times.set(partition, decodeRecord(command.payload).timeMs)
  }
}

/** How far the history is with the increment before. Null: there is none. Throws FILE_DAMAGED. */
async function endsBefore(archive: ArchiveReader, from: Place): Promise<Ends | null> {
  for await (const { place, increment } of backwards(archive, from, { isStrict: true }))
    if (place.series !== from.series || place.number !== from.number) return increment.ends
  return null
}
