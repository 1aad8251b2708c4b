// Offloads old blocks to the archive, so that an unbounded history fits on a small disk. A block is offloaded only if
// this node has just read the archived copy, that copy's hash chain matches the local one, and `boundOf` allows it.
import type { Clock } from '../../../core/clock.ts'
import { hasCode, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import type { LocalStore } from '../../../store/store.ts'
import { pause } from '../../../time/waiting.ts'
import { damagedIncrementOf } from '../format/archive-series.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import { type ScannedBlock, walkArchive } from '../verification/archive-walk.ts'
import { trackNewestTime } from './newest-time.ts'

/** Limits the size of a write, because it blocks other writes to the disk. */
const blocksPerWrite = 8
const writePauseMs = 20

/**
 * The index up to which a partition may be offloaded because all readers have processed it, and what blocks the rest.
 */
export interface OffloadLimit {
  readonly throughIndex: number
  /** Null if nothing blocks offloading. */
  readonly heldUpBy: string | null
}

export interface OffloaderState {
  /** Describes why events that are old enough are still local. Null if there are none. */
  readonly heldUpBy: string | null
  /** Describes damaged or missing objects in the archive. Null if everything that was read is intact. */
  readonly damage: string | null
}

export interface Offloader {
  state(): OffloaderState
  /** Runs one round, or joins the one in progress. Never rejects: `state` reports failures. */
  work(): Promise<void>
}

export function createOffloader(init: {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly blocks: ArchivableBlocks
  readonly readPartition: LocalStore['readPartition']
  readonly partitions: () => readonly number[]
  readonly keepMs: number
  readonly boundOf: (partition: number) => Promise<OffloadLimit>
  /** Called with an increment whose object is missing or damaged. */
  readonly onDamage?: (start: IncrementRef) => void
  readonly closed: AbortSignal
}): Offloader {
  const { archive, clock, log, blocks, keepMs, closed } = init
  let state: OffloaderState = { heldUpBy: null, damage: null }
  let working: Promise<void> | undefined
  const newestTime = trackNewestTime(init)
  /** For each partition, the last block that a scan found too young, although its first event may be old. */
  const tooYoung = new Map<number, { readonly number: number; readonly timeMs: number }>()

  /**
   * Finds the partitions with blocks to offload, the last allowed index of each, and the increment from which to read
   * the archive. Blocked partitions cause no reads.
   */
  async function findOld(cutoffMs: number): Promise<{
    readonly bounds: ReadonlyMap<number, number>
    readonly from: IncrementRef | null
    readonly heldUpBy: string | null
  }> {
    const bounds = new Map<number, number>()
    const starts: (IncrementRef | null)[] = []
    let heldUpBy: string | null = null
    for (const partition of init.partitions()) {
      const last = blocks.lastArchived(partition)
      const range = { afterIndex: last?.lastIndex ?? 0, throughIndex: Number.MAX_SAFE_INTEGER }
      const [first] = blocks.ends(partition, { ...range, limit: 1 })
      if (first === undefined) continue
      const [event] = init.readPartition(partition, { ...range, limit: 1 }).events
      // If all of these events were removed, the archive provides their age.
      if (event !== undefined && event.timeMs >= cutoffMs) continue
      const bound = await init.boundOf(partition)
      if (first.lastIndex > bound.throughIndex) {
        heldUpBy ??= bound.heldUpBy
        continue
      }
      const young = tooYoung.get(partition)
      if (young?.number === first.number && young.timeMs >= cutoffMs) continue
      bounds.set(partition, bound.throughIndex)
      starts.push(last === undefined ? null : { series: last.series, number: last.increment })
    }
    const isBefore = (a: IncrementRef, b: IncrementRef): boolean =>
      a.series < b.series || (a.series === b.series && a.number < b.number)
    const from = starts.reduce(
      (a, b) => (a === null || b === null ? null : isBefore(a, b) ? a : b),
      starts[0] ?? null,
    )
    return { bounds, from, heldUpBy }
  }

  async function offload(batch: readonly ScannedBlock[]): Promise<void> {
    for (let start = 0; start < batch.length; start += blocksPerWrite) {
      await blocks.offload(batch.slice(start, start + blocksPerWrite))
      await pause(clock, writePauseMs, closed)
      closed.throwIfAborted()
    }
  }

  async function round(): Promise<void> {
    // A listing grows with the archive, so a round without work makes none.
    const due = await findOld(clock.wallTime() - keepMs)
    if (due.bounds.size === 0) {
      state = { heldUpBy: due.heldUpBy, damage: null }
      return
    }
    // The archive's newest time limits the cutoff, so that a clock that is ahead of the writer's cannot make events
    // look old.
    const cutoffMs = Math.min(clock.wallTime(), (await newestTime()) ?? 0) - keepMs
    const { bounds, from, heldUpBy } = await findOld(cutoffMs)
    // Without a scan, this node would never notice a repair, so it clears the damage. The writer verifies the whole
    // archive and reports damage itself.
    state = { heldUpBy, damage: bounds.size === 0 ? null : state.damage }
    if (bounds.size === 0) return
    /** The partitions that have no more blocks to offload in this round. */
    const ended = new Set<number>()
    let offloadedCount = 0
    const steps = walkArchive({
      archive,
      clock,
      cluster: init.cluster(),
      ends: blocks.ends,
      from,
      signal: closed,
    })
    for await (const { blocks: seen, madeAt } of steps) {
      const batch: ScannedBlock[] = []
      for (const block of seen) {
        const { partition, number, lastIndex, isArchived } = block
        if (isArchived || !bounds.has(partition) || ended.has(partition)) continue
        // A block that no command precedes is at least as old as its archived copy.
        const timeMs = block.timeMs ?? Date.parse(madeAt)
        const isOld = timeMs < cutoffMs
        if (!isOld) tooYoung.set(partition, { number, timeMs })
        if (isOld && lastIndex <= (bounds.get(partition) ?? 0)) batch.push(block)
        else ended.add(partition)
      }
      await offload(batch)
      offloadedCount += batch.length
      if (ended.size === bounds.size) break
    }
    state = { ...state, damage: null }
    if (offloadedCount > 0)
      log.info({ blocks: offloadedCount }, `archive: started to offload old events to ${archive.location}`)
  }

  function reportFailure(error: unknown): void {
    if (closed.aborted) return
    const { location } = archive
    if (hasCode(error, 'FILE_DAMAGED')) {
      if (state.damage !== error.message) log.error({ location }, `archive: ${error.message}`)
      state = { ...state, damage: error.message }
      const start = damagedIncrementOf(error)
      if (start !== undefined) init.onDamage?.(start)
      return
    }
    const why = messageOf(error)
    const heldUpBy = hasCode(error, 'STORE_CORRUPT')
      ? why
      : `they cannot be compared with ${location}: ${why}`
    if (state.heldUpBy !== heldUpBy)
      log.warn({ location }, `archive: old events are not offloaded: ${heldUpBy}`)
    state = { ...state, heldUpBy }
  }

  return {
    state: () => state,
    work() {
      working ??= round()
        .catch(reportFailure)
        .finally(() => {
          working = undefined
        })
      return working
    },
  }
}
