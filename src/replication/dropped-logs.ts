// Frees disk space by deleting the logs of replicas that moved away, while the node keeps running.
//
// A log is deleted from its end, a few entries per write. The remainder is always a valid log, even after a crash, and
// a leader that adds this replica again continues from there. The replica's votes and acknowledgements must outlive its
// log, so its term, its vote and the former end of the log are kept (see `RaftInit.formerEnd`).
import type { Clock } from '../core/clock.ts'
import type { LogEnd } from '../raft/raft.ts'
import type { LocalStore, RecoveredPartition } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import { retryWhenOverloaded } from './raft-writes.ts'

/**
 * With one event per entry, deleting this many takes about as long as a commit (measured: 7 ms). An entry may hold a
 * thousand events.
 */
const entriesMax = 256
const initialEntries = 16
/** A deletion and commands delay each other. A write that takes longer than this was too large. */
const writeMsMax = 100
/** The minimum pause between writes. On a busy disk the pause is a multiple of the last write's duration. */
const pauseMsMin = 50
const pausesPerWrite = 5

export interface DroppedLogs {
  /** Returns where the dropped log ended, or null if this replica never dropped one. */
  formerEndOf(partition: number): LogEnd | null
  /** Whether the log is deleted or being deleted, and so has no Raft group. */
  has(partition: number): boolean
  /** Whether a deletion must continue at startup, because the log is empty or its current end is damaged. */
  isUnusable(recovered: RecoveredPartition): boolean
  /** Deletes the log. Resolves when it is gone, or when `reclaim` or `stop` interrupts. Rejects if the store fails. */
  drop(recovered: RecoveredPartition): Promise<void>
  /**
   * Stops the deletion and returns the remaining log. Returns undefined during a write or while the end is damaged; the
   * caller retries later.
   */
  reclaim(partition: number): RecoveredPartition | undefined
  stop(): void
}

export function createDroppedLogs(init: {
  readonly store: Pick<LocalStore, 'log' | 'settings' | 'write'>
  readonly clock: Clock
}): DroppedLogs {
  const { store, clock } = init
  const remaining = new Map<number, { recovered: RecoveredPartition; isWriting: boolean }>()
  const formerEnds = readFormerEnds(store.settings())
  let isStopped = false

  function isUnusable({ partition, lastIndex }: RecoveredPartition): boolean {
    const former = formerEnds.get(partition)
    if (former === undefined || lastIndex >= former.index) return false
    return lastIndex === 0 || store.log(partition).hash(lastIndex) === undefined
  }

  return {
    formerEndOf: partition => formerEnds.get(partition) ?? null,
    has: partition => remaining.has(partition),
    isUnusable,
    async drop(recovered) {
      const { partition } = recovered
      const one = { recovered, isWriting: false }
      remaining.set(partition, one)
      // Other replicas rely on the later of this log's end and that of a previously dropped log.
      const own = endOf(store, recovered)
      const former = formerEnds.get(partition)
      const end = isBefore(own, former) ? former : own
      let entries = initialEntries
      while (one.recovered.lastIndex > 0 && remaining.get(partition) === one && !isStopped) {
        const startedAt = clock.now()
        const rest = withoutLast(one.recovered, entries)
        one.isWriting = true
        await retryWhenOverloaded(
          { store, clock },
          {
            partitions: [
              {
                partition,
                hardState: rest.hardState,
                truncateFrom: rest.lastIndex + 1,
                entries: [],
                isGivenUp: true,
              },
            ],
            snapshots: [],
            settings: { [settingOf(partition)]: `${end.term} ${end.index}` },
          },
        )
        formerEnds.set(partition, end)
        // The store could not delete the entries and has reported why. A leader that adds this replica again gets the
        // remaining log.
        if (store.log(partition).term(rest.lastIndex + 1) !== undefined) {
          one.isWriting = false
          return
        }
        one.recovered = rest
        one.isWriting = false
        const tookMs = clock.now() - startedAt
        entries = tookMs > writeMsMax ? Math.ceil(entries / 2) : Math.min(entriesMax, 2 * entries)
        const pauseMs = Math.max(pauseMsMin, pausesPerWrite * tookMs)
        await pause(clock, pauseMs)
      }
    },
    reclaim(partition) {
      const one = remaining.get(partition)
      if (one === undefined || one.isWriting) return undefined
      if (one.recovered.lastIndex > 0 && isUnusable(one.recovered)) return undefined
      remaining.delete(partition)
      return one.recovered
    },
    stop() {
      isStopped = true
    },
  }
}

/**
 * Returns the partitions of which the store has only a prefix, because their logs were dropped and not replicated
 * again.
 */
export function droppedPartitionsIn(
  store: Pick<LocalStore, 'log' | 'recover' | 'settings'>,
): readonly number[] {
  const formerEnds = readFormerEnds(store.settings())
  return store
    .recover()
    .filter(recovered => isBefore(endOf(store, recovered), formerEnds.get(recovered.partition)))
    .map(({ partition }) => partition)
}

const endOf = (store: Pick<LocalStore, 'log'>, { partition, lastIndex }: RecoveredPartition): LogEnd => ({
  index: lastIndex,
  term: store.log(partition).term(lastIndex) ?? 0,
})

const isBefore = (end: LogEnd, other: LogEnd | undefined): other is LogEnd =>
  other !== undefined && (end.term - other.term || end.index - other.index) < 0

function withoutLast(
  { partition, hardState, lastIndex, configurations }: RecoveredPartition,
  entries: number,
): RecoveredPartition {
  const end = Math.max(0, lastIndex - entries)
  return {
    partition,
    hardState: { ...hardState, commit: Math.min(hardState.commit, end) },
    lastIndex: end,
    configurations: configurations.filter(({ index }) => index <= end),
  }
}

const settingPrefix = 'former end of log '
const settingOf = (partition: number): string => `${settingPrefix}${partition}`

function readFormerEnds(settings: ReadonlyMap<string, string>): Map<number, LogEnd> {
  const ends = new Map<number, LogEnd>()
  for (const [name, value] of settings) {
    if (!name.startsWith(settingPrefix)) continue
    const [term = 0, index = 0] = value.split(' ').map(Number)
    ends.set(Number(name.slice(settingPrefix.length)), { term, index })
  }
  return ends
}
