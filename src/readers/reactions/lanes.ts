// Schedules the lanes of a cursor. A lane is ready, running, or paused after a failure. An empty lane is removed.
import { aggregateNameOfRow } from '../../core/aggregate-name.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import type { LastError } from '../../plugin/error-text.ts'
import {
  type FailingAction,
  type FailingEvent,
  keyOf,
  type StoredParkedEvent,
} from '../dead-letters/parked-events.ts'

/** Rows that are performed sequentially. */
export interface Lane {
  readonly name: string
  readonly rows: StoredEvent[]
  /** The number of failed attempts at the first row. */
  attempts: number
  /** The last failure. */
  failure?: LastError
  /** Ends the backoff before the next attempt. */
  wake?: () => void
  /** Set if an operator wants the first row parked. */
  isParkRequested?: true
  /** Set if the rows belong to a parked aggregate that an operator has released. */
  readonly released?: StoredParkedEvent
}

export class Lanes {
  readonly #runningMax: number
  readonly #byName = new Map<string, Lane>()
  /** The lanes that wait for a free slot. */
  readonly #ready: Lane[] = []
  #running = 0
  #released: StoredParkedEvent | undefined

  constructor(runningMax: number) {
    this.#runningMax = runningMax
  }

  /** The parked event whose aggregate is being redelivered. There is at most one at a time. */
  get released(): StoredParkedEvent | undefined {
    return this.#released
  }

  get isRetrying(): boolean {
    return [...this.#byName.values()].some(({ attempts }) => attempts > 0)
  }

  /** Whether the running lane must give up the only slot after each row, to preserve the log order. */
  get mustYield(): boolean {
    return this.#runningMax === 1 && this.#ready.length > 0
  }

  /** A row whose lane is unknown gets a separate lane, together with the later rows of its aggregate. */
  add(row: StoredEvent, laneName: string | undefined): void {
    const name = this.#nameOf(row, laneName)
    const lane = this.#byName.get(name)
    if (lane === undefined) this.#create({ name, rows: [row], attempts: 0 })
    else lane.rows.push(row)
  }

  addReleased(released: StoredParkedEvent, rows: readonly StoredEvent[]): void {
    this.#released = released
    this.#create({ name: `!${released.event}`, rows: [...rows], attempts: 0, released })
  }

  /** Takes a slot for the next ready lane. Returns undefined if there is no such lane or no free slot. */
  start(): Lane | undefined {
    const lane = this.#running < this.#runningMax ? this.#takeReady() : undefined
    if (lane !== undefined) this.#running += 1
    return lane
  }

  /** Frees the lane's slot. A paused lane stays out of the queue until it is passed to `requeue`. */
  end(lane: Lane, isPaused: boolean): void {
    this.#running -= 1
    if (lane.rows.length === 0) {
      this.#byName.delete(lane.name)
      if (lane.released !== undefined) this.#released = undefined
    } else if (!isPaused) this.requeue(lane)
  }

  requeue(lane: Lane): void {
    this.#ready.push(lane)
  }

  failing(): readonly FailingEvent[] {
    return [...this.#byName.values()].flatMap(failingOf)
  }

  /** Ends the backoff of the chosen failing lanes, and returns their number. */
  urge(action: FailingAction, isChosen: (failing: FailingEvent) => boolean): number {
    const chosen = [...this.#byName.values()].filter(lane => failingOf(lane).some(isChosen))
    for (const lane of chosen) {
      if (action === 'park') lane.isParkRequested = true
      lane.wake?.()
    }
    return chosen.length
  }

  #nameOf(row: StoredEvent, name: string | undefined): string {
    if (name !== undefined && this.#byName.size === 0) return name
    const unclear = `?${aggregateNameOfRow(row)}`
    return name === undefined || this.#byName.has(unclear) ? unclear : name
  }

  #create(lane: Lane): void {
    this.#byName.set(lane.name, lane)
    this.#ready.push(lane)
  }

  /** With only one lane at a time, rows run in log order. */
  #takeReady(): Lane | undefined {
    const ready = this.#ready
    if (this.#runningMax > 1 || ready.length < 2) return ready.shift()
    const first = ready.reduce((best, lane) => (firstIndexOf(lane) < firstIndexOf(best) ? lane : best))
    ready.splice(ready.indexOf(first), 1)
    return first
  }
}

const firstIndexOf = ({ rows }: Lane): number => rows[0]?.index ?? 0

function failingOf({ name, rows: [row], attempts, failure }: Lane): readonly FailingEvent[] {
  if (row === undefined || attempts === 0 || failure === undefined) return []
  const { type, index } = row
  // The unnamed lane is shared by all events.
  const event = { aggregate: keyOf(row), event: eventIdOf(row), type, index, stopsAll: name === '' }
  return [{ ...event, attempts, ...failure }]
}
