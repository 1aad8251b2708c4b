// Records the progress of a partition's reactions. It occasionally writes one log entry for all of them, and none if
// only checkpoints were written since. Handlers must repeat little after a crash, so in between their positions are
// stored outside the log, where each write replaces the last.

import type { Cancel } from '../../core/clock.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { pause } from '../../time/waiting.ts'
import {
  applyChange,
  beginningOf,
  type Checkpoint,
  type CheckpointChange,
  changesOf,
  checkpointKey,
  type PendingTimer,
  timerKey,
} from './checkpoint-aggregate.ts'
import type { CheckpointPositions } from './checkpoint-keys.ts'
import { type ReactionEnvironment, retryDelayMs } from './reaction.ts'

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
/** At most this many unwanted events are read again. */
const passedMax = 5000
/** The number of timer changes that fit into one event. A single step may cancel more timers than that. */
const timerChangesMax = 400
/**
 * The number of entries in a part, which bounds what a new leader reads. A part begins with all timers, so with many
 * timers it gets more entries. Timers are then rewritten no more often than new ones are set.
 */
const checkpointsPerPartMax = 500
const timersPerCheckpoint = 100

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
}

export interface CheckpointerInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  /** Makes this leadership's checkpoint ids unique. */
  readonly term: number
  /**
   * The previous leader's state, its part and that part's number of entries. Parts up to `lastPart` have begun. The
   * checkpointer takes ownership of the state.
   */
  readonly known: {
    readonly state: Checkpoint
    readonly part: number
    readonly sequence: number
    readonly lastPart: number
  }
  /**
   * The positions stored outside the log when this leadership began. Each write replaces the last, so it must include
   * them.
   */
  readonly kept?: CheckpointPositions
  /** The subset of `kept` that is ahead of the log. */
  readonly unlogged?: CheckpointPositions
  readonly signal: AbortSignal
}

export function createCheckpointer(init: CheckpointerInit): Checkpointer {
  const { environment, partition, signal } = init
  const { clock, log } = environment
  let positions: Record<string, number> = { ...init.unlogged }
  /**
   * True if the log lacks progress on performed events. Skipped events do not count, because rereading them is
   * harmless.
   */
  let isLogBehind = Object.keys(positions).length > 0
  let set = new Map<string, PendingTimer>()
  let gone = new Set<string>()
  /** The running totals of performed events, and of those whose position is stored. */
  let performed = 0
  let kept = 0
  /** The number of performed events whose position is durable. */
  let durable = 0
  let repeatable = 0
  let passed = 0
  /** The last position of each reaction that is not repeatable. */
  const handled: Record<string, number> = { ...init.kept }
  let cancelKeep: Cancel | undefined
  let keeping: Promise<void> | undefined
  let cancel: Cancel | undefined
  let writesAtMs = Number.POSITIVE_INFINITY
  let writing: Promise<void> | undefined
  let written = 0
  /** True if the part still holds dropped positions, so a new part must begin. */
  let hasDropped = false
  const { state } = init.known
  let { part, sequence, lastPart } = init.known
  const scope = environment.checkpointScope?.() ?? ''
  /** The epoch exceeds the previous writer's too, because terms may restart in a recovered or new cluster. */
  const epoch =
    environment.checkpointScope === undefined ? undefined : Math.max(init.term, (state.epoch ?? 0) + 1)
  const leadership = epoch === undefined ? `${init.term}` : `${init.term}.${epoch}`
  const perPartMax = environment.checkpointsPerPartMax ?? checkpointsPerPartMax

  signal.addEventListener('abort', () => {
    cancel?.()
    cancelKeep?.()
  })

  function take(): CheckpointChange {
    const change: CheckpointChange = {
      positions,
      ...(set.size === 0 ? {} : { set: [...set.values()] }),
      ...(gone.size === 0 ? {} : { gone: [...gone] }),
    }
    positions = {}
    isLogBehind = false
    set = new Map()
    gone = new Set()
    kept = performed
    repeatable = 0
    passed = 0
    cancel?.()
    writesAtMs = Number.POSITIVE_INFINITY
    return change
  }

  /** Resolves when the whole change is in the log, or the leadership has ended. */
  async function write(change: CheckpointChange): Promise<void> {
    applyChange(state, change)
    const isLast = hasDropped || sequence >= perPartMax + state.timers.size / timersPerCheckpoint
    hasDropped = false
    if (isLast) {
      lastPart += 1
      part = lastPart
      sequence = 0
    }
    for (const one of isLast ? beginningOf(state, timerChangesMax) : changesOf(change, timerChangesMax)) {
      sequence += 1
      await propose(one)
    }
  }

  async function propose(change: CheckpointChange): Promise<void> {
    written += 1
    const envelope = {
      aggregate: checkpointKey(partition, part),
      command: { type: 'Checkpoint', data: epoch === undefined ? change : { ...change, epoch } },
      commandId: `${ownIdPrefix}checkpoint/${scope}${partition}/${leadership}.${written}`,
      metadata: {},
    }
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        await environment.execute(partition, envelope)
        return
      } catch (error) {
        if (signal.aborted) return
        const text = `reactions: a checkpoint of partition ${partition} was not written: ${String(error)}`
        if (attempt > 3)
          throttledLog(log, clock, `checkpoint: ${String(error)}`).warn({ partition, attempt }, text)
        await pause(clock, retryDelayMs(attempt), signal)
      }
    }
  }

  async function flush(): Promise<void> {
    while (writing !== undefined) await writing
    if (signal.aborted) return
    if (!hasDropped && Object.keys(positions).length === 0 && set.size === 0 && gone.size === 0) return
    const through = performed
    writing = write(take()).finally(() => {
      writing = undefined
      if (!signal.aborted) durable = Math.max(durable, through)
    })
    await writing
  }

  function writeWithin(ms: number): void {
    const atMs = clock.now() + ms
    if (writesAtMs <= atMs) return
    writesAtMs = atMs
    cancel?.()
    cancel = clock.after(ms, () => void flush())
  }

  /** Stores the handlers' positions outside the log, or in the log if that fails. */
  async function keep(): Promise<void> {
    cancelKeep?.()
    cancelKeep = undefined
    if (signal.aborted || keeping !== undefined || performed === kept) return
    const through = performed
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
    repeatable += Math.max(0, through - kept)
    kept = Math.max(kept, through)
    durable = Math.max(durable, through)
    schedule()
  }

  async function storeOutsideLog(): Promise<boolean> {
    try {
      return (await environment.places?.keep(partition, { ...handled })) ?? false
    } catch (error) {
      log.debug(
        { partition },
        `reactions: places of partition ${partition} go into the log: ${String(error)}`,
      )
      return false
    }
  }

  function schedule(): void {
    if (signal.aborted) return
    if (performed - kept >= performedMax) void keep()
    else if (performed > kept)
      cancelKeep ??= clock.after(checkpointMs - (clock.now() % checkpointMs), () => void keep())
    const isDue = repeatable >= loggedMax || passed >= passedMax
    if (isDue && writing === undefined) void flush()
    else if (isDue) writeWithin(checkpointMs)
    else if (repeatable > 0) writeWithin(loggedMs)
  }

  const changes = (): number => set.size + gone.size

  function forget(isOutdated: (reaction: string) => boolean): void {
    for (const stored of [handled, positions])
      for (const reaction of Object.keys(stored)) if (isOutdated(reaction)) delete stored[reaction]
    const left = Object.entries(state.positions).filter(([reaction]) => !isOutdated(reaction))
    state.positions = Object.fromEntries(left)
  }

  return {
    note(reaction, position, counts) {
      positions[reaction] = position
      performed += counts.performed ?? 0
      repeatable += counts.repeatable ?? 0
      passed += counts.passed
      isLogBehind ||= (counts.performed ?? 0) + (counts.repeatable ?? 0) > 0
      if (counts.performed !== undefined) handled[reaction] = position
      schedule()
    },
    set(timer) {
      const key = timerKey(timer)
      gone.delete(key)
      set.set(key, timer)
    },
    gone(key) {
      set.delete(key)
      // A timer that was set and removed since the last checkpoint needs no record.
      if (state.timers.has(key)) gone.add(key)
    },
    backpressure: () => (changes() >= timerChangesMax ? flush() : undefined),
    flush,
    async log() {
      while (writing !== undefined) await writing
      if (isLogBehind || changes() > 0) await flush()
    },
    async persist() {
      const through = performed
      while (durable < through && !signal.aborted) await (writing ?? keeping ?? keep())
      return !signal.aborted
    },
    forget,
    async drop(isOutdated) {
      while (writing !== undefined) await writing
      forget(isOutdated)
      hasDropped = true
      // The positions outside the log must go too, because they would count as newer.
      await storeOutsideLog()
      await flush()
    },
    positions: () => ({ ...state.positions, ...positions }),
  }
}
