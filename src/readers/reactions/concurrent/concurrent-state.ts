// The states of the concurrent cursor, and their transitions. Those of its lanes are in `lane-state.ts`.

import { invariant } from '../../../core/assert.ts'
import type { CursorInit } from '../cursor/cursor-types.ts'
import { isHalted } from '../write-stop.ts'

type Phase = 'idle' | 'reading' | 'draining'

/**
 * The list of parked events. An operator's request may load it in any phase. It is `full` from the moment that a lane
 * finds no space until the next check for slow lanes.
 */
type ListState =
  | { readonly type: 'unloaded' | 'open' | 'full' }
  | { readonly type: 'loading'; readonly loaded: Promise<void> }

const nextListStates: Readonly<Record<ListState['type'], readonly ListState['type'][]>> = {
  unloaded: ['loading'],
  loading: ['unloaded', 'open'],
  open: ['open', 'full'],
  full: ['open', 'full'],
}

export class ConcurrentState {
  readonly #init: CursorInit
  /**
   * True from a failure with `onError: 'stop'`, until an operator handles the event. Running calls finish in any phase, so
   * they may also stop a draining cursor.
   */
  #hasStopped = false
  #phase: Phase = 'idle'
  #list: ListState = { type: 'unloaded' }

  constructor(init: CursorInit) {
    this.#init = init
  }

  get phase(): Phase {
    return this.#phase
  }

  get list(): ListState {
    return this.#list
  }

  get isListLoaded(): boolean {
    return this.#list.type === 'open' || this.#list.type === 'full'
  }

  get hasStopped(): boolean {
    return this.#hasStopped
  }

  /** No read, call or timer may start while it is true. */
  get isOver(): boolean {
    return this.#init.signal.aborted || this.hasStopped || this.phase === 'draining'
  }

  get isPaused(): boolean {
    return this.#init.pausedBy?.() !== undefined || isHalted(this.#init)
  }

  beginReading(): void {
    invariant(this.phase === 'idle', 'only an idle cursor begins to read')
    this.#phase = 'reading'
  }

  /** A drain may have overtaken the read. */
  endReading(): void {
    invariant(this.phase !== 'idle', 'a read ends only once')
    if (this.phase === 'reading') this.#phase = 'idle'
  }

  stop(): void {
    this.#hasStopped = true
  }

  endStop(): void {
    this.#hasStopped = false
  }

  drain(): void {
    this.#phase = 'draining'
  }

  moveList(next: ListState): void {
    const { type } = this.#list
    invariant(nextListStates[type].includes(next.type), () => `a list that is ${type} became ${next.type}`)
    this.#list = next
  }
}
