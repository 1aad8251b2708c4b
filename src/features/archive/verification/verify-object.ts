// Verifies one object of an archive: its checksums, its hash chain, and that the chain is that of this node.
import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import type { Entry } from '../../../raft/entry.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import { isWithinRun } from '../../../store/removed-entry.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { type ArchiveLayout, readIncrement } from '../format/archive-layout.ts'
import { type Ends, type IncrementRef, unpack } from '../format/increment.ts'
import { pauseAfterWork } from './archive-walk.ts'

export interface VerificationContext {
  readonly location: string
  readonly clock: Clock
  readonly blockEnds: ArchivableBlocks['ends']
  readonly signal: AbortSignal
  /** True for background work, which pauses to leave most of the CPU to commands. */
  readonly isPaced: boolean
}

/** The last increment that was verified. */
export interface VerifiedIncrement extends IncrementRef {
  readonly ends: Ends
}

/**
 * Verifies the object that holds `ref`, from that increment to the end of the object. Passing the previous result saves
 * reading the previous object again. Throws FILE_DAMAGED.
 */
export async function verifyObject(
  layout: ArchiveLayout,
  { ref, previous }: { readonly ref: IncrementRef; readonly previous?: VerifiedIncrement | undefined },
  { location, clock, blockEnds, signal, isPaced }: VerificationContext,
): Promise<VerifiedIncrement> {
  const { series } = ref
  const increments = await layout.archive.read(ref)
  const name = `${location}: ${layout.extentAt(ref).name}`
  let ends = await endsBefore()
  let { number } = ref
  for (const increment of increments.filter(one => one.number >= ref.number)) {
    number = increment.number
    const isOwnHistory = !layout.isSuperseded({ series, number })
    let startedAt = clock.now()
    // If the previous object cannot be read, only the checksums protect the first increment.
    if (ends !== null)
      for await (const { partition, entries } of unpack(increment, { name, ends })) {
        if (isOwnHistory) compareWithBlocks(partition, entries)
        await (isPaced ? pauseAfterWork(clock, startedAt, signal) : nextTurn(clock))
        signal.throwIfAborted()
        startedAt = clock.now()
      }
    ends = increment.ends
  }
  return { series, number, ends: ends ?? new Map() }

  async function endsBefore(): Promise<Ends | null> {
    const before = layout.before(ref)
    if (before === null) return new Map()
    if (before === undefined) return null
    if (previous?.series === before.series && previous.number === before.number) return previous.ends
    const inObject = increments.find(one => one.number === ref.number - 1)
    if (inObject !== undefined) return inObject.ends
    if (layout.isCold(before)) return null
    try {
      return (await readIncrement(layout.archive, before)).ends
    } catch {
      // The previous object is reported when it is verified itself.
      signal.throwIfAborted()
      return null
    }
  }

  function compareWithBlocks(partition: number, entries: readonly Entry[]): void {
    const afterIndex = (entries[0]?.index ?? 1) - 1
    const range = { afterIndex, throughIndex: afterIndex + entries.length, limit: entries.length }
    for (const { lastIndex, hash } of blockEnds(partition, range)) {
      const entry = entries[lastIndex - afterIndex - 1]
      // An entry within a run of removed entries has no hash.
      if (entry === undefined || isWithinRun(entry) || Buffer.compare(entry.hash, hash) === 0) continue
      throw new GlynError(
        'FILE_DAMAGED',
        `${name}: entry ${lastIndex} of partition ${partition} differs from the entry on this node`,
      )
    }
  }
}
