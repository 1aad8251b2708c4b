// The last failure of one consumer in one partition, and the backoff during which no events are handed out.
import { type Clock, runningTime } from '../../core/clock.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { retryDelayMs } from '../blame.ts'
import type { ConsumerBatch } from './consumer-reader.ts'

interface Failure {
  /** The event's id. */
  readonly event: string
  readonly row: StoredEvent
  readonly attempts: number
}

export class Retries {
  readonly #clock: Clock
  #failing: Failure | undefined
  #notBeforeMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The event that failed last, until it is done or parked. */
  get failing(): Failure | undefined {
    return this.#failing
  }

  /** The end of the backoff, by `runningTime`. */
  get notBeforeMs(): number {
    return this.#notBeforeMs
  }

  get isWaiting(): boolean {
    return runningTime(this.#clock) < this.#notBeforeMs
  }

  /** Returns the number of earlier attempts. For a released event, the parked list has that number. */
  attemptsAt(row: StoredEvent, { released }: Pick<ConsumerBatch, 'released'>): number {
    const known = released ?? this.#failing
    return known?.event === eventIdOf(row) ? known.attempts : 0
  }

  /** Records a failed attempt and begins its backoff. */
  fail(row: StoredEvent, attempts: number): void {
    this.#failing = { event: eventIdOf(row), row, attempts }
    this.backOff(retryDelayMs(attempts))
  }

  backOff(ms: number): void {
    this.#notBeforeMs = runningTime(this.#clock) + ms
  }

  endBackoff(): void {
    this.#notBeforeMs = 0
  }

  /** Clears the failure if its event is among these. */
  done(rows: readonly StoredEvent[]): void {
    if (rows.some(row => eventIdOf(row) === this.#failing?.event)) this.#failing = undefined
  }
}
