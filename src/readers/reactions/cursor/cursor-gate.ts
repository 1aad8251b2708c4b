// Decides what the ordered cursor may do at the moment. The first mode that applies counts:
//
// | mode         | cause                                                 | reads | starts calls                        |
// | ------------ | ----------------------------------------------------- | ----- | ----------------------------------- |
// | `ended`      | The leadership has ended, or the cursor is drained.   | no    | no                                  |
// | `stopped`    | `onError` stops it until an operator intervenes.      | no    | no                                  |
// | `held`       | The code that selects its events may be rolled back.  | no    | no                                  |
// | `paused`     | An operator or a restore has paused the reaction.     | yes   | no                                  |
// | `write-stop` | The writes of the cluster are stopped.                | yes   | only to finish an entry (a handler) |
// | `running`    |                                                       | yes   | yes                                 |
//
// The causes overlap and end independently, so the mode is derived from them each time. A running call always finishes.

import { isHalted } from '../write-stop.ts'
import type { CursorInit } from './cursor-types.ts'
import type { OrderedLane } from './lanes.ts'

export type CursorMode = 'ended' | 'stopped' | 'held' | 'paused' | 'write-stop' | 'running'

export class CursorGate {
  /** True from a failure that stops the reaction on this partition, until an operator retries or parks the event. */
  isStopped = false
  isDraining = false
  readonly #init: CursorInit
  readonly isHandler: boolean
  /** The lanes whose call has failed during the current stop of writes. */
  readonly #failedInStop = new Set<OrderedLane>()
  #halt = new AbortController()

  constructor(init: CursorInit) {
    this.#init = init
    this.isHandler = init.reaction.isRepeatable !== true
  }

  get mode(): CursorMode {
    const { signal, reaction, pausedBy } = this.#init
    if (signal.aborted || this.isDraining) return 'ended'
    if (this.isStopped) return 'stopped'
    if (reaction.isHeld?.() === true) return 'held'
    if (pausedBy?.() !== undefined) return 'paused'
    return this.isWaitingForWrites ? 'write-stop' : 'running'
  }

  get isOver(): boolean {
    const { mode } = this
    return mode === 'ended' || mode === 'stopped'
  }

  get mayRead(): boolean {
    const { mode } = this
    return mode === 'running' || mode === 'write-stop' || mode === 'paused'
  }

  /** A stop of writes holds the reactions that an operator could pause. The others write nothing. */
  get isWaitingForWrites(): boolean {
    return this.#init.pausedBy !== undefined && isHalted(this.#init)
  }

  /** Aborted while no call may start, which ends the waits for a turn or a limit. A resume replaces it. */
  get halt(): AbortSignal {
    return this.#halt.signal
  }

  mayPerform(lane: OrderedLane): boolean {
    return this.mode === 'running' || this.endsEntry(lane)
  }

  /** During a stop of writes, a handler finishes the entry that it has begun, or its first events would be repeated. */
  endsEntry(lane: OrderedLane): boolean {
    const { environment, partition } = this.#init
    return (
      this.isHandler &&
      this.#mayCall &&
      lane.isInEntry &&
      lane.released === undefined &&
      lane.attempts.count === 0 &&
      !this.#failedInStop.has(lane) &&
      environment.writeStageOf?.(partition) === 'halted'
    )
  }

  /** Records that the lane's call has not finished its row. */
  interrupted(lane: OrderedLane): void {
    if (this.isWaitingForWrites) this.#failedInStop.add(lane)
  }

  /** Call this when the mode may have changed. */
  review(): void {
    if (!this.isWaitingForWrites) this.#failedInStop.clear()
    // The rest of a handler's entry must still keep to the rate limit.
    if (!this.#mayCall) this.endWaits()
    else if (this.halt.aborted) this.#halt = new AbortController()
  }

  endWaits(): void {
    this.#halt.abort()
  }

  get #mayCall(): boolean {
    const { mode } = this
    return mode === 'running' || (mode === 'write-stop' && this.isHandler)
  }
}
