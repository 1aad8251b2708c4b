// Leaves old blocks to the archive, so that an endless history fits on a small disk. A block goes only when this node has just read the archive's
// copy of it, and its hash chain ends in that of this node; whoever else has a say is asked before.
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { messageOf } from '../../core/upcast.ts'
import type { ArchivableBlocks } from '../../store/archivable.ts'
import type { LocalStore } from '../../store/store.ts'
import { pause } from '../../time/waiting.ts'
import { damagedPlaceOf, newestTime, readArchive } from './archive-series.ts'
import type { ReadOnlyStore } from './archive-turns.ts'
import { type SeenBlock, walkArchive } from './archive-walk.ts'
import type { Place } from './increment.ts'

/** Others wait for the disk while so many go. */
const blocksAtOnce = 8
const betweenMs = 20
const anyBlock = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: 1 }

/** How far a partition may go, because everybody has read that, and why not further. */
export interface LeavingBound {
  readonly throughIndex: number
  /** Null: nobody holds it up. */
  readonly heldUpBy: string | null
}

export interface LeavingState {
  /** Why events stay that are old enough, in words; null when none do. */
  readonly heldUpBy: string | null
  /** What was found damaged, or is missing, in the archive; null when all that was read is whole. */
  readonly damage: string | null
}

export interface Leaving {
  state(): LeavingState
  /** One round. Never rejects: `state` says what kept it. One at a time. */
  work(): Promise<void>
}

export function createLeaving(init: {
  readonly archive: ReadOnlyStore
  readonly clock: Clock
  readonly log: Log
  readonly cluster: () => string
  readonly blocks: ArchivableBlocks
  readonly readPartition: LocalStore['readPartition']
  readonly partitions: () => readonly number[]
  readonly keepMs: number
  readonly boundOf: (partition: number) => Promise<LeavingBound>
  /** Called with the place of a missing or damaged object. */
  readonly onDamage?: (place: Place) => void
  readonly closed: AbortSignal
}): Leaving {
  const { archive, clock, log, blocks, keepMs, closed } = init
  let state: LeavingState = { heldUpBy: null, damage: null }
  let working: Promise<void> | undefined

  /**
   * Partitions of which something can go, with the last index that may, and where the archive has to be read from. What is held up costs no
   * reading.
   */
  async function findOld(olderMs: number): Promise<{
    readonly bounds: ReadonlyMap<number, number>
    readonly from: Place | null
    readonly heldUpBy: string | null
  }> {
    const bounds = new Map<number, number>()
    const froms: (Place | null)[] = []
    let heldUpBy: string | null = null
    for (const partition of init.partitions()) {
      const last = blocks.lastArchived(partition)
      const range = { afterIndex: last?.lastIndex ?? 0, throughIndex: Number.MAX_SAFE_INTEGER }
      const [first] = blocks.ends(partition, { ...range, limit: 1 })
      if (first === undefined) continue
      const [event] = init.readPartition(partition, { ...range, limit: 1 }).events
      // Where all of a page was removed, the archive says how old it is.
      if (event !== undefined && event.timeMs >= olderMs) continue
      const bound = await init.boundOf(partition)
      if (first.lastIndex > bound.throughIndex) {
        heldUpBy ??= bound.heldUpBy
        continue
      }
      bounds.set(partition, bound.throughIndex)
      froms.push(last === undefined ? null : { series: last.series, number: last.increment })
    }
    const isBefore = (a: Place, b: Place): boolean =>
      a.series < b.series || (a.series === b.series && a.number < b.number)
    const from = froms.reduce(
      (a, b) => (a === null || b === null ? null : isBefore(a, b) ? a : b),
      froms[0] ?? null,
    )
    return { bounds, from, heldUpBy }
  }

  async function leave(leaving: readonly SeenBlock[]): Promise<void> {
    for (let place = 0; place < leaving.length; place += blocksAtOnce) {
      await blocks.leave(leaving.slice(place, place + blocksAtOnce))
      await pause(clock, betweenMs, closed)
      closed.throwIfAborted()
    }
  }

  async function round(): Promise<void> {
    if (init.partitions().every(partition => blocks.ends(partition, anyBlock).length === 0)) return
    const opened = await readArchive(archive, init.cluster(), closed)
    // A clock that is ahead of that of the node that writes there makes nothing old.
    const olderMs = Math.min(clock.wallTime(), (await newestTime(opened)) ?? 0) - keepMs
    const { bounds, from, heldUpBy } = await findOld(olderMs)
    // Nothing would show that it is whole again. Whoever copies reads all of it, and tells.
    state = { heldUpBy, damage: bounds.size === 0 ? null : state.damage }
    if (bounds.size === 0) return
    /** Partitions of which nothing more can go in this round. */
    const ended = new Set<number>()
    let left = 0
    const steps = walkArchive({
      ...{ archive, clock, cluster: init.cluster(), ends: blocks.ends, from, signal: closed },
    })
    for await (const { blocks: seen, madeAt } of steps) {
      const leaving: SeenBlock[] = []
      for (const block of seen) {
        const { partition, lastIndex, timeMs, isArchived } = block
        if (isArchived || !bounds.has(partition) || ended.has(partition)) continue
        // One without any command before it is as old as its copy at least.
        const isOld = (timeMs ?? Date.parse(madeAt)) < olderMs
        if (isOld && lastIndex <= (bounds.get(partition) ?? 0)) leaving.push(block)
        else ended.add(partition)
      }
      await leave(leaving)
      left += leaving.length
      if (ended.size === bounds.size) break
    }
    state = { ...state, damage: null }
    if (left > 0)
      log.info({ blocks: left }, `archive: old events rest in ${archive.location} only from now on`)
  }

  function tell(error: unknown): void {
    if (closed.aborted) return
    const { location } = archive
    if (hasCode(error, 'FILE_DAMAGED')) {
      if (state.damage !== error.message) log.error({ location }, `archive: ${error.message}`)
      state = { ...state, damage: error.message }
      const place = damagedPlaceOf(error)
      if (place !== undefined) init.onDamage?.(place)
      return
    }
    const why = messageOf(error)
    const heldUpBy = hasCode(error, 'STORE_CORRUPT')
      ? why
      : `they cannot be compared with ${location}: ${why}`
    if (state.heldUpBy !== heldUpBy) log.warn({ location }, `archive: old events stay here: ${heldUpBy}`)
    state = { ...state, heldUpBy }
  }

  return {
    state: () => state,
    work() {
      working ??= round()
        .catch(tell)
        .finally(() => {
          working = undefined
        })
      return working
    },
  }
}
