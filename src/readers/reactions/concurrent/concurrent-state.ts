// The states of the concurrent cursor, and their transitions. Those of its lanes are in `lane-state.ts`.

import { invariant } from '../../../core/assert.ts'
import type { CursorInit } from '../cursor/cursor.ts'
import { isHalted } from '../write-stop.ts'

/** `stopped` follows `onError: 'stop'`. Running calls finish in any phase, so they may also stop a draining cursor. */
type Phase =
  | { readonly type: 'idle' | 'reading' | 'stopped' }
  | { readonly type: 'draining'; readonly hasStopped: boolean }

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
  #phase: Phase = { type: 'idle' }
  #list: ListState = { type: 'unloaded' }

  constructor(init: CursorInit) {
    this.#init = init
  }

  get phase(): Phase['type'] {
    return this.#phase.type
  }

  get list(): ListState {
    return this.#list
  }

  get isListLoaded(): boolean {
    return this.#list.type === 'open' || this.#list.type === 'full'
  }

  get hasStopped(): boolean {
    return this.#phase.type === 'draining' ? this.#phase.hasStopped : this.phase === 'stopped'
  }

  /** It never becomes false again. No read, call or timer may start from then on. */
  get isOver(): boolean {
    return this.#init.signal.aborted || this.phase === 'stopped' || this.phase === 'draining'
  }

  get isPaused(): boolean {
    return this.#init.pausedBy?.() !== undefined || isHalted(this.#init)
  }

  beginReading(): void {
    invariant(this.phase === 'idle', 'only an idle cursor begins to read')
    this.#phase = { type: 'reading' }
  }

  /** A stop or a drain may have overtaken the read. */
  endReading(): void {
    invariant(this.phase !== 'idle', 'a read ends only once')
    if (this.phase === 'reading') this.#phase = { type: 'idle' }
  }

  stop(): void {
    this.#phase = this.phase === 'draining' ? { type: 'draining', hasStopped: true } : { type: 'stopped' }
  }

  drain(): void {
    this.#phase = { type: 'draining', hasStopped: this.hasStopped }
  }

  moveList(next: ListState): void {
    const { type } = this.#list
    invariant(nextListStates[type].includes(next.type), () => `a list that is ${type} became ${next.type}`)
    this.#list = next
  }
}
