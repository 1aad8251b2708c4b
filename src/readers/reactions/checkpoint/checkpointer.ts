// Records the progress of a partition's reactions. It occasionally writes one log entry for all of them, and none if
// only checkpoints were written since. Handlers must repeat little after a crash, so in between their positions are
// stored outside the log, where each write replaces the last.

import type { Cancel } from '../../../core/clock.ts'
import { Alarm } from '../../../time/alarm.ts'
import { type CheckpointChange, type PendingTimer, timerKey } from './checkpoint-aggregate.ts'
import { type CheckpointPositions, isKeyOfType } from './checkpoint-keys.ts'
import { type CheckpointWriterInit, createCheckpointWriter, timerChangesMax } from './checkpoint-writer.ts'

/**
 * After a crash, a handler repeats at most the work of this interval. All partitions are due at the same moment and
 * share a write.
 */
const checkpointMs = 1000
/** Positions are also stored after this many events, if that comes first. */
const performedMax = 200
/**
 * A process manager's work is idempotent, so repeating it only costs time. The log keeps every checkpoint, so these are
 * rare.
 */
const loggedMs = 60_000
const loggedMax = 1000
/**
 * Each reaction reads at most this many unwanted events again. A limit on their sum would make checkpoints both more
 * frequent and larger with each reaction.
 */
const passedMax = 5000
/** Counts of the events that a reaction has finished. */
export interface DoneCounts {
  /** Events whose handling should not be repeated needlessly. */
  readonly performed?: number
  /** Events whose handling is idempotent. See `isRepeatable` of a reaction. */
  readonly repeatable?: number
  /** Events that the reaction did not want. */
  readonly passed: number
}

export interface Checkpointer {
  /** Records that everything up to `position` is done. */
  note(reaction: string, position: number, counts: DoneCounts): void
  /** Records a timer, set by a row that the reaction's next position includes. */
  set(timer: PendingTimer): void
  gone(key: string): void
  /** Applies backpressure while too many timer changes are unwritten. */
  backpressure(): Promise<void> | undefined
  /** Resolves when everything recorded so far is durable, or the leadership has ended. */
  flush(): Promise<void>
  /** Resolves when all progress so far is in the log itself, or the leadership has ended. */
  log(): Promise<void>
  /**
   * Resolves when all progress so far is durable, outside the log if possible. Returns false if the leadership has
   * ended.
   */
  persist(): Promise<boolean>
  /** Stops writing positions that are no longer needed. */
  forget(isOutdated: (reaction: string) => boolean): void
  /** Like `forget`, but durable: once it resolves, the next leader does not find the positions either. */
  drop(isOutdated: (reaction: string) => boolean): Promise<void>
  /** Returns the positions, whether written or pending. */
  positions(): CheckpointPositions
  /** Returns only the keys of stand-ins among them, in a time that does not depend on the number of reactions. */
  standIns(): CheckpointPositions
}

export interface CheckpointerInit extends CheckpointWriterInit {
  /**
   * The positions stored outside the log when this leadership began. Each write replaces the last, so it must include
   * them.
   */
  readonly kept?: CheckpointPositions
  /** The subset of `kept` that is ahead of the log. */
  readonly unlogged?: CheckpointPositions
}

/** The progress that has not been handed to the writer yet. */
interface Pending {
  readonly positions: Record<string, number>
  readonly set: Map<string, PendingTimer>
  readonly gone: Set<string>
  /** The number of events that a new leader would perform again without harm. */
  repeatable: number
  /** The number of events that each reaction would only read again, and the largest of these numbers. */
  readonly passed: Map<string, number>
  mostPassed: number
  /** True if this includes performed events. Skipped events do not count, because rereading them is harmless. */
  hasWork: boolean
}

const pendingWith = (positions: CheckpointPositions = {}): Pending => ({
  positions: { ...positions },
  set: new Map(),
  gone: new Set(),
  repeatable: 0,
  passed: new Map(),
  mostPassed: 0,
  hasWork: Object.keys(positions).length > 0,
})

export function createCheckpointer(init: CheckpointerInit): Checkpointer {
  const { environment, partition, signal } = init
  const { clock, log } = environment
  const { state } = init.known
  const writer = createCheckpointWriter(init)
  let pending = pendingWith(init.unlogged)
  /**
   * Running totals of the events that should not be repeated: all that were performed, those whose position is stored
   * or being logged, and those whose position is durable. Invariant: `durable` <= `kept` <= `performed`.
   */
  const totals = { performed: 0, kept: 0, durable: 0 }
  /** The last position of each reaction that is not repeatable. */
  const handled: Record<string, number> = { ...init.kept }
  const standIns: Record<string, number> = Object.fromEntries(
    Object.entries(state.positions).filter(([key]) => isKeyOfType(key, 'stand-in')),
  )
  /** At most one write into the log and one outside it are in progress. */
  let writing: Promise<void> | undefined
  let keeping: Promise<void> | undefined
  /** Counts the writes into the log. */
  const writes = { begun: 0, ended: 0 }
  const flushAlarm = new Alarm(clock, () => void flush())
  let cancelKeep: Cancel | undefined

  signal.addEventListener('abort', () => {
    flushAlarm.cancel()
    cancelKeep?.()
  })

  const timerChanges = (): number => pending.set.size + pending.gone.size

  function take(): CheckpointChange {
    const { positions, set, gone } = pending
    pending = pendingWith()
    totals.kept = totals.performed
    flushAlarm.cancel()
    return {
      positions,
      ...(set.size === 0 ? {} : { set: [...set.values()] }),
      ...(gone.size === 0 ? {} : { gone: [...gone] }),
    }
  }

  async function flush(): Promise<void> {
    // Any write that begins after this call includes the caller's progress, so callers that wait together share one.
    const sufficient = writes.begun + 1
    while (writing !== undefined) {
      await writing
      if (writes.ended >= sufficient) return
    }
    if (signal.aborted) return
    if (!writer.needsNewPart() && Object.keys(pending.positions).length === 0 && timerChanges() === 0) return
    const through = totals.performed
    writes.begun += 1
    writing = writer.write(take()).finally(() => {
      writing = undefined
      writes.ended += 1
      if (!signal.aborted) totals.durable = Math.max(totals.durable, through)
    })
    await writing
  }

  /** Stores the handlers' positions outside the log, or in the log if that fails. */
  async function keep(): Promise<void> {
    cancelKeep?.()
    cancelKeep = undefined
    if (signal.aborted || keeping !== undefined || totals.performed === totals.kept) return
    const through = totals.performed
    const { promise, resolve } = Promise.withResolvers<void>()
    keeping = promise
    const isKept = await storeOutsideLog()
    keeping = undefined
    resolve()
    if (!isKept) {
      await flush()
      return
    }
    // The log may have advanced further meanwhile.
    pending.repeatable += Math.max(0, through - totals.kept)
    totals.kept = Math.max(totals.kept, through)
    totals.durable = Math.max(totals.durable, through)
    schedule()
  }

  async function storeOutsideLog(): Promise<boolean> {
    try {
      return (await environment.places?.keep(partition, { ...handled })) ?? false
    } catch (error) {
      log.debug(
        { partition },
        `reactions: the checkpoints of partition ${partition} are written to the log instead: ${String(error)}`,
      )
      return false
    }
  }

  function schedule(): void {
    if (signal.aborted) return
    const unkept = totals.performed - totals.kept
    if (unkept >= performedMax) void keep()
    else if (unkept > 0)
      cancelKeep ??= clock.after(checkpointMs - (clock.now() % checkpointMs), () => void keep())
    const isDue = pending.repeatable >= loggedMax || pending.mostPassed >= passedMax
    if (isDue && writing === undefined) void flush()
    else if (isDue) flushAlarm.within(checkpointMs)
    else if (pending.repeatable > 0) flushAlarm.within(loggedMs)
  }

  function forget(isOutdated: (reaction: string) => boolean): void {
    for (const stored of [handled, pending.positions, standIns])
      for (const reaction of Object.keys(stored)) if (isOutdated(reaction)) delete stored[reaction]
    const left = Object.entries(state.positions).filter(([reaction]) => !isOutdated(reaction))
    state.positions = Object.fromEntries(left)
  }

  return {
    note(reaction, position, counts) {
      pending.positions[reaction] = position
      totals.performed += counts.performed ?? 0
      pending.repeatable += counts.repeatable ?? 0
      const passed = (pending.passed.get(reaction) ?? 0) + counts.passed
      pending.passed.set(reaction, passed)
      pending.mostPassed = Math.max(pending.mostPassed, passed)
      if (isKeyOfType(reaction, 'stand-in')) standIns[reaction] = position
      pending.hasWork ||= (counts.performed ?? 0) + (counts.repeatable ?? 0) > 0
      if (counts.performed !== undefined) handled[reaction] = position
      schedule()
    },
    set(timer) {
      const key = timerKey(timer)
      pending.gone.delete(key)
      pending.set.set(key, timer)
    },
    gone(key) {
      pending.set.delete(key)
      // A timer that was set and removed since the last checkpoint needs no record.
      if (state.timers.has(key)) pending.gone.add(key)
    },
    backpressure: () => (timerChanges() >= timerChangesMax ? flush() : undefined),
    flush,
    async log() {
      while (writing !== undefined) await writing
      if (pending.hasWork || timerChanges() > 0) await flush()
    },
    async persist() {
      const through = totals.performed
      while (totals.durable < through && !signal.aborted) await (writing ?? keeping ?? keep())
      return !signal.aborted
    },
    forget,
    async drop(isOutdated) {
      while (writing !== undefined) await writing
      forget(isOutdated)
      writer.requireNewPart()
      // The positions outside the log must go too, because they would count as newer.
      await storeOutsideLog()
      await flush()
    },
    positions: () => ({ ...state.positions, ...pending.positions }),
    standIns: () => standIns,
  }
}
