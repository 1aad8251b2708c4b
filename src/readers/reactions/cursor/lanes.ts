// Schedules the lanes of the ordered cursor, of which a limited number runs at once. An empty lane is removed.
import { aggregateNameOfRow } from '../../../core/aggregate/aggregate-name.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import type { LastError } from '../../../plugin/error-text.ts'
import {
  type FailingAction,
  type FailingEvent,
  keyOf,
  type StoredParkedEvent,
} from '../../dead-letters/parked-events.ts'
import { Lane } from '../lane/lane.ts'

export class OrderedLane extends Lane {
  /** Set if the rows belong to a parked aggregate that an operator has released. */
  readonly released: StoredParkedEvent | undefined
  /** The index of its last row whose proper lane is unknown. */
  unclearThrough = 0

  constructor(name: string, rows: readonly StoredEvent[], released?: StoredParkedEvent) {
    super(name)
    this.rows = [...rows]
    this.released = released
  }

  /** Whether this is a separate lane that holds only rows whose proper lanes are known. */
  get isCleared(): boolean {
    return this.unclearThrough > 0 && firstIndexOf(this) > this.unclearThrough
  }
}

export class Lanes {
  readonly #runningMax: number
  readonly #byName = new Map<string, OrderedLane>()
  /** The lanes that wait for a free slot. */
  readonly #ready: OrderedLane[] = []
  readonly #separate = new Set<OrderedLane>()
  #running = 0
  #released: StoredParkedEvent | undefined

  constructor(runningMax: number) {
    this.#runningMax = runningMax
  }

  /** The parked event whose aggregate is being redelivered. There is at most one at a time. */
  get released(): StoredParkedEvent | undefined {
    return this.#released
  }

  get all(): readonly OrderedLane[] {
    return [...this.#byName.values()]
  }

  /** Whether a separate lane only has to finish its rows, and is not waiting for another attempt. */
  get isEmptying(): boolean {
    return (
      this.#separate.size > 0 &&
      [...this.#separate].some(lane => lane.isCleared && lane.phase !== 'backing-off')
    )
  }

  /** Whether a running lane must give up its slot after each row. With one slot, that preserves the log order. */
  get mustYield(): boolean {
    return this.#ready.length > 0
  }

  /**
   * A row whose lane is unknown gets a separate lane, together with the later rows of its aggregate. If the causal
   * order makes rows wait across lanes, that ends when the row is finished, or a backlog would never leave the separate lane.
   */
  nameOf(row: StoredEvent, name: string | undefined, hasCausalOrder: boolean): string {
    if (name !== undefined && this.#byName.size === 0) return name
    const unclear = `?${aggregateNameOfRow(row)}`
    if (name === undefined) return unclear
    const lane = this.#byName.get(unclear)
    return lane === undefined || (hasCausalOrder && lane.isCleared) ? name : unclear
  }

  add(row: StoredEvent, name: string, isUnclear = false): void {
    const lane = this.#byName.get(name) ?? this.#create(new OrderedLane(name, []))
    lane.rows.push(row)
    if (!isUnclear) return
    lane.unclearThrough = row.index
    this.#separate.add(lane)
  }

  addReleased(released: StoredParkedEvent, rows: readonly StoredEvent[]): void {
    this.#released = released
    this.#create(new OrderedLane(`!${released.event}`, rows, released))
  }

  /**
   * Takes a slot for the next ready lane. Returns undefined if there is no such lane or no free slot. A lane that
   * `takeOut` accepts stays out of the queue until it is passed to `requeue`.
   */
  start(takeOut?: (lane: OrderedLane) => boolean): OrderedLane | undefined {
    let lane = this.#running < this.#runningMax ? this.#takeReady() : undefined
    while (lane !== undefined && takeOut?.(lane) === true) lane = this.#takeReady()
    return this.#run(lane)
  }

  /** Like `start`, but it takes only a lane that `isChosen` accepts, and leaves the others in the queue. */
  startChosen(isChosen: (lane: OrderedLane) => boolean): OrderedLane | undefined {
    const at = this.#running < this.#runningMax ? this.#ready.findIndex(isChosen) : -1
    return this.#run(at === -1 ? undefined : this.#ready.splice(at, 1)[0])
  }

  /** Frees the lane's slot. A lane that backs off stays out of the queue until it is passed to `requeue`. */
  end(lane: OrderedLane): void {
    this.#running -= 1
    if (lane.phase === 'backing-off') return
    lane.send({ type: 'yield' })
    if (lane.rows.length === 0) {
      this.#byName.delete(lane.name)
      this.#separate.delete(lane)
      if (lane.released !== undefined) this.#released = undefined
    } else this.requeue(lane)
  }

  /** Frees a slot during a wait. Afterwards its lane continues at once, so the limit can be exceeded for a moment. */
  lendSlot<Result>(waiting: Promise<Result>): Promise<Result> {
    this.#running -= 1
    return waiting.finally(() => {
      this.#running += 1
    })
  }

  requeue(lane: OrderedLane): void {
    this.#ready.push(lane)
  }

  failing(shown: (failure: LastError) => LastError): readonly FailingEvent[] {
    return this.all.flatMap(lane => failingOf(lane, shown))
  }

  /** Ends the backoff of the chosen failing lanes, and returns their number. */
  urge(action: FailingAction, isChosen: (failing: FailingEvent) => boolean): number {
    const chosen = this.all.filter(lane => failingOf(lane).some(isChosen))
    for (const lane of chosen) {
      if (action === 'park') lane.send({ type: 'request', action })
      if (lane.wake()) this.requeue(lane)
    }
    return chosen.length
  }

  #run(lane: OrderedLane | undefined): OrderedLane | undefined {
    if (lane === undefined) return undefined
    this.#running += 1
    lane.send({ type: 'start' })
    return lane
  }

  #create(lane: OrderedLane): OrderedLane {
    this.#byName.set(lane.name, lane)
    this.#ready.push(lane)
    return lane
  }

  /** With only one lane at a time, rows run in log order. */
  #takeReady(): OrderedLane | undefined {
    const ready = this.#ready
    if (this.#runningMax > 1 || ready.length < 2) return ready.shift()
    const first = ready.reduce((best, lane) => (firstIndexOf(lane) < firstIndexOf(best) ? lane : best))
    ready.splice(ready.indexOf(first), 1)
    return first
  }
}

const firstIndexOf = ({ rows }: OrderedLane): number => rows[0]?.index ?? 0

function failingOf(
  { name, rows: [row], attempts: { count, postponed, failure } }: OrderedLane,
  shown = (one: LastError): LastError => one,
): readonly FailingEvent[] {
  const attempts = count + postponed
  if (row === undefined || attempts === 0 || failure === undefined) return []
  const { type, index } = row
  // The unnamed lane is shared by all events.
  const event = { aggregate: keyOf(row), event: eventIdOf(row), type, index, stopsAll: name === '' }
  return [{ ...event, attempts, ...shown(failure) }]
}
