// A lane with its rows and its backoff timer. All decisions about its state are in `lane-state.ts`.
import { type Cancel, type Clock, runningTime } from '../../../core/clock.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { type LaneInput, type LaneState, newLane, nextLaneState, type RunStep, waitOf } from './lane-state.ts'
import type { WaitReason, Waits } from './waits.ts'

const noKeys: readonly string[] = []

export class Lane {
  readonly name: string
  /** The unfinished rows, in log order. */
  rows: StoredEvent[] = []
  #state: LaneState
  #finishedIndex = 0
  /** The ids of the finished events of that entry. */
  #finishedEvents: string[] = []
  #cancelBackoff: Cancel | undefined
  /** Set during a wait that a drop should end. */
  #onDrop: (() => void) | undefined
  /** The keys of the personal data that the current attempt has received since its last page. */
  #attemptKeys: Set<string> | undefined
  #failureKeys: readonly string[] = noKeys

  constructor(name: string, state: LaneState = newLane) {
    this.name = name
    this.#state = state
  }

  get state(): LaneState {
    return this.#state
  }

  get phase(): LaneState['phase']['type'] {
    return this.#state.phase.type
  }

  get attempts(): LaneState['attempts'] {
    return this.#state.attempts
  }

  get isDropped(): boolean {
    return this.attempts.request === 'drop'
  }

  /** Whether the lane has finished only some events of an entry. No position or mark can express that. */
  get isInEntry(): boolean {
    return this.rows[0]?.index === this.#finishedIndex
  }

  /** The ids of the events that the next leader would begin with: the current one, and the finished ones of its entry. */
  get repeatedEvents(): readonly string[] {
    return [...(this.isInEntry ? this.#finishedEvents : []), ...this.rows.slice(0, 1).map(eventIdOf)]
  }

  /** The keys of the personal data that the messages of the current event's failures may quote. */
  get failureKeys(): readonly string[] {
    return this.#failureKeys
  }

  markPersonal(keys: readonly string[]): void {
    this.#attemptKeys ??= new Set()
    for (const key of keys) this.#attemptKeys.add(key)
  }

  send(input: LaneInput): void {
    if (input.type === 'begin' || input.type === 'progress') this.#attemptKeys = undefined
    if (input.type === 'fail') {
      // The message of the last failed call outlasts other failures.
      const earlier = input.failure.kind === 'call' ? noKeys : this.#failureKeys
      this.#failureKeys = [...new Set([...earlier, ...(this.#attemptKeys ?? noKeys)])]
    }
    if (input.type === 'finish') {
      this.#failureKeys = noKeys
      if (this.#finishedIndex !== this.#state.index) this.#finishedEvents = []
      this.#finishedIndex = this.#state.index
      if (this.attempts.event !== undefined) this.#finishedEvents.push(this.attempts.event)
    }
    this.#state = nextLaneState(this.#state, input)
    if (this.phase !== 'backing-off') this.cancelTimer()
    if (input.type === 'request' && input.action === 'drop') this.#onDrop?.()
  }

  begin(row: StoredEvent): void {
    this.send({ type: 'begin', event: eventIdOf(row), index: row.index })
  }

  /** Starts a backoff, or replaces the current one. `onReady` is called when the time is over. */
  backOff(clock: Clock, delayMs: number, onReady: () => void): void {
    this.cancelTimer()
    this.send({ type: 'back-off', untilMs: runningTime(clock) + delayMs })
    this.#cancelBackoff = clock.after(Math.max(0, delayMs), () => {
      this.send({ type: 'wake' })
      onReady()
    })
  }

  /** Ends a backoff, or releases a parked lane. Returns false if the lane was in neither phase. */
  wake(): boolean {
    if (this.phase !== 'backing-off' && this.phase !== 'parked') return false
    this.send({ type: 'wake' })
    return true
  }

  /** Leaves the lane in its phase. A cursor calls it when it ends. */
  cancelTimer(): void {
    this.#cancelBackoff?.()
    this.#cancelBackoff = undefined
  }

  /** Awaits something that precedes or follows a call, so that the status can name it meanwhile. */
  async waitFor<Result>(step: RunStep, waiting: Promise<Result>, onDrop?: () => void): Promise<Result> {
    this.send({ type: 'wait', step })
    this.#onDrop = onDrop
    try {
      return await waiting
    } finally {
      this.#onDrop = undefined
      this.send({ type: 'wait', step: 'call' })
    }
  }
}

/** Counts why these lanes wait. `haltedBy` is what keeps the cursor from starting the ready ones. */
export function countWaits(
  lanes: Iterable<Lane>,
  reaction: { limitReached?(): 'rate-limit' | 'concurrency' },
  haltedBy: WaitReason | undefined,
): Waits {
  const limit = reaction.limitReached?.() ?? 'concurrency'
  const waits: Partial<Record<WaitReason, number>> = haltedBy === undefined ? {} : { [haltedBy]: 0 }
  for (const { state, phase } of lanes) {
    const reason = phase === 'ready' ? haltedBy : waitOf(state, limit)
    if (reason !== undefined) waits[reason] = (waits[reason] ?? 0) + 1
  }
  return waits
}

/** The highest number of failed attempts at the first event of any of these lanes. */
export const mostFailures = (lanes: readonly Lane[]): number =>
  lanes.reduce((most, { attempts }) => Math.max(most, attempts.count + attempts.postponed), 0)
