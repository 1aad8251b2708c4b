// The lease of one consumer in one partition. There is at most one at a time. Leases live in memory, so after a leader
// change all unacknowledged events are redelivered.
import { type Clock, runningTime } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import type { ConsumerBatch } from './consumer-reader.ts'

/** The leased events. Finished events are removed from it. */
export interface Lease extends ConsumerBatch {
  readonly name: string
  readonly leaseMs: number
  /** The expiry, by `runningTime`. */
  readonly untilMs: number
  /** The last finished event, whose acknowledgement may be repeated. */
  readonly through?: string
}

/** `grant` begins a lease. It ends by `complete`, `release` or `takeExpired`. */
export class Leases {
  readonly #prefix: string
  readonly #clock: Clock
  #lastNumber: number
  #current: Lease | undefined
  #lastCompleted: string | undefined

  /** `prefix` is `<partition>.<term>.<generation>`. */
  constructor(prefix: string, clock: Clock) {
    this.#prefix = prefix
    this.#clock = clock
    // Numbers start from the time, because terms and generations may repeat after a cluster recovery.
    this.#lastNumber = Math.floor(clock.wallTime())
  }

  /** An expired lease stays current, and its client may still settle it, until `takeExpired` is called. */
  get current(): Lease | undefined {
    return this.#current
  }

  get isActive(): boolean {
    return this.#current !== undefined && runningTime(this.#clock) < this.#current.untilMs
  }

  grant(batch: ConsumerBatch, leaseMs: number): Lease {
    this.#lastNumber += 1
    const name = `${this.#prefix}.${this.#lastNumber}`
    this.#current = { ...batch, name, leaseMs, untilMs: runningTime(this.#clock) + leaseMs }
    return this.#current
  }

  renew(lease: Lease, ms: number): void {
    this.#current = { ...lease, untilMs: runningTime(this.#clock) + ms }
  }

  /** Removes the events up to `last`, which are done, and returns the remainder. */
  shrink(lease: Lease, last: StoredEvent): Lease {
    this.#current = {
      ...lease,
      rows: lease.rows.slice(lease.rows.indexOf(last) + 1),
      through: eventIdOf(last),
    }
    return this.#current
  }

  /** Ends the lease because all its events are done. */
  complete({ name }: Lease): void {
    this.#current = undefined
    this.#lastCompleted = name
  }

  /** Whether this is the last completed lease. Its client repeats the acknowledgement if the response was lost. */
  wasCompleted(name: string): boolean {
    return name === this.#lastCompleted
  }

  /** Ends the lease with events that are not done. */
  release(): void {
    this.#current = undefined
  }

  /** Ends the lease and returns it, if it has expired. */
  takeExpired(): Lease | undefined {
    if (this.isActive) return undefined
    const expired = this.#current
    this.release()
    return expired
  }
}

/** Returns the number of events that an acknowledgement finishes: all without `through`, and none if it is repeated. */
export function countThrough(through: string | undefined, lease: Lease): number {
  if (through === undefined) return lease.rows.length
  return through === lease.through ? 0 : indexInLease(through, lease) + 1
}

/** Throws INVALID_ARGUMENT for an event outside the lease. */
export function indexInLease(event: string, { rows }: Lease): number {
  const found = rows.findIndex(row => eventIdOf(row) === event)
  if (found !== -1) return found
  const allowed = rows.map(eventIdOf)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `event is ${JSON.stringify(event)}; allowed: an event of the lease, from ${allowed[0]} to ${allowed.at(-1)}`,
  )
}
