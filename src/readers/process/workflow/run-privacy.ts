// Links a run to each person before its code gets her data. From the first link on, its turns are encrypted with a key of
// the run's own, which is destroyed when one of those people is forgotten and the run has ended.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { GlynError } from '../../../core/errors.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { isReadablePersonal } from '../../../core/events/personal-fields.ts'
import { eventIdOf, parseEventId } from '../../../core/events/record.ts'
import type { DerivedRecord } from '../../../store/derived-subjects.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import { sendTimeoutMs } from '../process-sends.ts'
import { hasPersonalData, withoutPersonalValues } from './erased-steps.ts'
import type { RunScope } from './run-scope.ts'

/** It lasts for one period of work, because no erasure destroys the run's key while it is open. */
export class RunPrivacy implements Disposable {
  readonly holder: AggregateKey
  readonly #scope: RunScope
  readonly #links: DerivedRecord

  constructor(scope: RunScope, holder: AggregateKey, key: string | undefined) {
    this.holder = holder
    this.#scope = scope
    this.#links = scope.environment.derived.open({ holder, partition: scope.partition, key })
  }

  /** Undefined until the run has received personal data. */
  get key(): string | undefined {
    return this.#links.key
  }

  /** Resolves with false if one of the keys' owners is forgotten. The code must then not get the data. */
  link = (keys: readonly string[]): Promise<boolean> => this.#links.link(keys)

  /** Returns the keys that an erasure of this subject destroys. */
  linkSubject = (subject: string): Promise<readonly string[]> => this.#links.linkSubject(subject)

  /** Returns the event as the code may receive it: with its personal data once that is linked, or else with stand-ins. */
  async receive(event: EventEnvelope): Promise<EventEnvelope> {
    const isReadable = hasPersonalData(event)
    if (isReadable ? await this.link([event.key]) : event.isErased !== true) return event
    const { environment, signal } = this.#scope
    const locator = parseEventId(event.id)
    const rows =
      locator === null ? [] : await environment.readEvent(locator, { timeoutMs: sendTimeoutMs, signal })
    const row = rows.find(one => eventIdOf(one) === event.id)
    if (row !== undefined && isReadablePersonal(row))
      throw new GlynError('UNAVAILABLE', `the leader of ${event.id} has not erased its subject yet`)
    if (row?.isErased === true) return toEventEnvelope(row)
    // The original was deleted, or has vanished whole.
    return isReadable ? withoutPersonalValues(event) : event
  }

  [Symbol.dispose](): void {
    this.#links[Symbol.dispose]()
  }
}
