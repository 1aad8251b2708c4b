// What the concurrent cursor offers to a reaction while it performs one event.
import { type Clock, runningTime } from '../../../core/clock.ts'
import type { CallGate, Release } from '../lane/call-gate.ts'
import type { Lane } from '../lane/lane.ts'
import type { Blocker, PageProgress } from '../lane/lane-state.ts'

export interface LaneTurn {
  /** The progress that an earlier attempt at this event reported. */
  readonly progress: PageProgress | undefined
  /** The error message of the last failed call. */
  readonly lastMessage: string | undefined
  /** The keys of the personal data that it may quote. */
  readonly lastKeys: readonly string[]
  /** What the previous attempt at this event was postponed for. */
  readonly waitedFor: Blocker | undefined
  /** The number of the partition's last restore. */
  readonly lastRestore: number | undefined
  /** Returns the number of the attempt, which starts at 1 for each page. */
  attempt(): number
  /** Whether an operator has dropped the event. */
  isDropped(): boolean
  /**
   * Waits until a call may start. Returns undefined if the event is dropped, or the wall-clock deadline passes first.
   * Throws like `throwIfHalted`.
   */
  enter(gate: CallGate, deadlineMs?: number): Promise<Release | undefined>
  /** Throws {@link Halted} if no call may start, because of a pause or the end of the leadership. */
  throwIfHalted(): void
  report(progress: PageProgress): void
  /** Ends any backoff at this wall-clock time. */
  retryBy(wallTimeMs: number): void
}

/** Creates the turn for one attempt at the lane's first event. `halt` is aborted while no call may start. */
export function createLaneTurn(
  lane: Lane,
  init: Pick<LaneTurn, 'lastRestore' | 'retryBy'> & {
    readonly clock: Clock
    readonly halt: AbortSignal
    readonly tenant: string | undefined
  },
): LaneTurn {
  const { clock, halt, tenant } = init
  const throwIfHalted = (): void => {
    if (halt.aborted) throw new Halted()
  }
  const isDropped = (): boolean => lane.isDropped
  return {
    progress: lane.attempts.progress,
    lastMessage: lane.attempts.callMessage,
    lastKeys: lane.failureKeys,
    waitedFor: lane.attempts.blocker,
    lastRestore: init.lastRestore,
    attempt: () => lane.attempts.count + 1,
    isDropped,
    retryBy: init.retryBy,
    throwIfHalted,
    async enter(gate, deadlineMs) {
      const isRetry = lane.attempts.count > 0
      const release = await lane.waitFor(
        'limit',
        gate.enter(halt, { deadlineMs, isDropped, isRetry, tenant }),
        gate.review,
      )
      if (halt.aborted) release?.()
      throwIfHalted()
      lane.send({ type: 'admitted', nowMs: runningTime(clock) })
      return release
    },
    report: progress => lane.send({ type: 'progress', progress, nowMs: runningTime(clock) }),
  }
}

/**
 * Lets a call that a crash has interrupted wait for the rate limit, but not beyond its wall-clock deadline, which the
 * call checks itself. Throws {@link Halted} if it must not start again for another reason.
 */
export async function readmit(
  gate: CallGate,
  halt: AbortSignal,
  turn: Pick<LaneTurn, 'isDropped'> | undefined,
  deadlineMs?: number,
): Promise<void> {
  await gate.enter(halt, { isRetry: true, hasSlot: true, deadlineMs, isDropped: turn?.isDropped })
  if (halt.aborted || turn?.isDropped() === true) throw new Halted()
}

/** The event was not attempted, and continues when the reaction is resumed. */
export class Halted extends Error {}

/** The event is retried, but its call has not failed. So it uses up no attempt, and is never parked for this. */
export class Postponed extends Error {
  /** Replaces the backoff. Such a wait is planned, so it is not reported as an error. */
  readonly delayMs: number | undefined
  readonly waitsFor: 'refused-list' | 'giving-up' | 'earlier-event' | 'parked-event' | undefined

  constructor(message: string, { delayMs, waitsFor }: Partial<Pick<Postponed, 'delayMs' | 'waitsFor'>> = {}) {
    super(message)
    this.delayMs = delayMs
    this.waitsFor = waitsFor
  }
}
