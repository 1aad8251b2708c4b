// The events of a run that no answer has used up. They are grouped by kind, so that a turn does not search those that no
// wait wants, of which a long run can have any number.
import type { EventEnvelope } from '../../../core/events/event.ts'

export interface Received {
  readonly event: EventEnvelope
  /** True for an event that exists only within the run, such as the notice that its own subject is forgotten. */
  readonly isNotice: boolean
}

const kindOf = ({ event, isNotice }: Received): string => `${isNotice}/${event.aggregate.type}/${event.type}`

/** An event is identified by the sequence of its input. */
export class RunInbox {
  readonly #byInput = new Map<number, Received>()
  /** Each kind has at least one event, and the oldest comes first. */
  readonly #byKind = new Map<string, Map<number, Received>>()

  eventAt(input: number): EventEnvelope | undefined {
    return this.#byInput.get(input)?.event
  }

  add(input: number, received: Received): void {
    this.#byInput.set(input, received)
    this.#byKind.getOrInsertComputed(kindOf(received), () => new Map()).set(input, received)
  }

  delete(input: number): void {
    const received = this.#byInput.get(input)
    if (received === undefined) return
    this.#byInput.delete(input)
    const events = this.#byKind.get(kindOf(received))
    events?.delete(input)
    if (events?.size === 0) this.#byKind.delete(kindOf(received))
  }

  /** Returns the oldest wanted input that is not taken. `isWanted` must depend only on the kind of the event. */
  oldest(isWanted: (received: Received) => boolean, taken: ReadonlySet<number>): number | undefined {
    let oldest: number | undefined
    for (const events of this.#byKind.values()) {
      const first = events.entries().find(([input]) => !taken.has(input))
      if (first !== undefined && isWanted(first[1])) oldest = Math.min(first[0], oldest ?? first[0])
    }
    return oldest
  }
}
