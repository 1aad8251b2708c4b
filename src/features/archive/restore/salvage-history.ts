// Reads the history up to a restore point from a damaged archive: the entries that are intact, and a gap for each run of entries that is not.
import { GlynError } from '../../../core/errors.ts'
import { type Entry, genesisHash, isKnownHash, unknownHash } from '../../../raft/entry.ts'
import { hashEntry } from '../../../store/hash-entry.ts'
import type { Gap, HistoryPart } from '../../backup/index.ts'
import type { ArchiveReader } from '../format/archive-series.ts'
import { type End, type Ends, framesOf, type IncrementRef } from '../format/increment.ts'
import type { SalvagedIncrement } from './intact-increments.ts'
import { originOf, readableIncrements } from './salvaging-reader.ts'

/** Where the partitions end at the restore point. One that may have lost an unknown number of entries gets one more index, for its gap. */
export function endsOf({ ends, uncertain }: SalvagedIncrement): Ends {
  const all = new Map(ends)
  for (const partition of uncertain ?? [])
    all.set(partition, { index: (ends.get(partition)?.index ?? 0) + 1, hash: unknownHash })
  return all
}

/**
 * `archive` is a salvaging reader. The hash chain is verified wherever the archive still has the hash before an entry. Elsewhere an entry is protected
 * by two checksums only. After a gap, the yielded entries form a new chain that starts from the gap's hash.
 */
export async function* salvageHistory(
  archive: ArchiveReader,
  point: { readonly ref: IncrementRef; readonly increment: SalvagedIncrement },
  location: string,
): AsyncGenerator<HistoryPart, void, undefined> {
  /** `hash` is that of the yielded chain, and `original` that of the archive's chain. */
  const reached = new Map<number, End & { readonly original: Uint8Array }>()
  const reachedIn = (partition: number) =>
    reached.get(partition) ?? { index: 0, hash: genesisHash, original: genesisHash }

  function gapThrough(partition: number, { index, hash }: End): Gap {
    const firstIndex = reachedIn(partition).index + 1
    reached.set(partition, { index, hash, original: hash })
    return { partition, firstIndex, lastIndex: index, hash: Buffer.from(hash).toString('hex') }
  }

  function chain(partition: number, entry: Entry): Entry {
    const before = reachedIn(partition)
    const hash = hashEntry(before.hash, entry)
    const isVerifiable = isKnownHash(before.original) || entry.kind === 'removed'
    let original = unknownHash
    if (isVerifiable) original = before.original === before.hash ? hash : hashEntry(before.original, entry)
    reached.set(partition, { index: entry.index, hash, original })
    return { ...entry, hash }
  }

  function* reach(ends: Ends, name: string): Generator<Gap> {
    for (const [partition, end] of ends) {
      const found = reachedIn(partition)
      if (end.index > found.index) yield gapThrough(partition, end)
      else if (end.index < found.index || !isKnownHash(end.hash)) continue
      else if (!isKnownHash(found.original)) reached.set(partition, { ...found, original: end.hash })
      else if (Buffer.compare(found.original, end.hash) !== 0)
        throw new GlynError(
          'FILE_DAMAGED',
          `${name}: partition ${partition} does not match its hash at index ${end.index}, although its checksums are correct. The object belongs to another history. Remove it from a copy of the archive, and restore from that copy`,
        )
    }
  }

  const path: IncrementRef[] = []
  for (
    let end: IncrementRef | null | undefined = point.ref;
    end != null;
    end = await originOf(archive, end.series)
  )
    path.unshift(end)
  for (const { series, number: through } of path)
    for await (const increment of readableIncrements(archive, { series, from: 1, through })) {
      const name = `${location}, series ${series}`
      for await (const { partition, entries } of framesOf(increment, name)) {
        const fresh = entries.filter(({ index }) => index > reachedIn(partition).index)
        const [first] = fresh
        if (first === undefined) continue
        if (first.index > reachedIn(partition).index + 1)
          yield gapThrough(partition, { index: first.index - 1, hash: unknownHash })
        yield { partition, entries: fresh.map(entry => chain(partition, entry)) }
      }
      yield* reach(increment.ends, `${name}, increment ${increment.number}`)
    }
  for (const gap of reach(endsOf(point.increment), location)) yield { ...gap, isLengthUnknown: true }
}
