// Calls a process manager's `correlate`. Watching a call for its time limit costs far more than the usual call, so the
// rows of a page share one watch, and a row's instance is remembered until it is delivered.
import { definitionName } from '../../aggregates/code-calls.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { checkName } from '../../core/aggregate/names.ts'
import { isPromise } from '../../core/code/check-definition.ts'
import { waitsForBackoff } from '../../core/code/watched-calls.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { type CodeGuard, shareAmong, unguarded } from '../../time/code-guard.ts'
import { Postponed } from '../reactions/concurrent/lane-turn.ts'
import type { AnyProcess } from './define-process.ts'
import { withoutPersonal } from './personal-reads.ts'
import { instanceType } from './process-aggregate.ts'
import { byAggregateId } from './workflow/workflow.ts'

/** Returns the event's instance id, or null if it has none. Throws if `correlate` throws or returns an invalid id. */
export function instanceOf(
  process: AnyProcess,
  event: EventEnvelope,
  { run }: Pick<CodeGuard, 'run'> = unguarded,
): string | null {
  const name = () => ({
    definition: definitionName(instanceType(process.name)),
    id: aggregateName(event.aggregate),
    input: `correlate at event ${event.id} (${event.type})`,
    dataId: '',
    kind: 'correlate',
  })
  const instance: unknown = run(name, () => process.correlate(withoutPersonal(event)))
  if (instance === null || instance === undefined) return null
  if (isPromise(instance)) throw new Error('correlate returned a promise; it must return an id synchronously')
  checkName(`process ${process.name}: what correlate returned`, instance)
  return instance
}

type Result = { readonly instance: string | null } | { readonly error: unknown }

export class Correlator {
  readonly #process: AnyProcess
  readonly #codeGuard: CodeGuard
  /** A reload replaces `correlate`, which makes the results of the old one stale. */
  readonly #results = new WeakMap<StoredEvent, Result & { readonly correlate: unknown }>()

  constructor(process: AnyProcess, codeGuard: CodeGuard) {
    this.#process = process
    this.#codeGuard = codeGuard
  }

  prepare(rows: readonly StoredEvent[]): void {
    const { correlate } = this.#process
    const guard = correlate === byAggregateId ? unguarded : this.#codeGuard
    const shared = { run: guard.call }
    const results = shareAmong<StoredEvent, Result>(
      guard,
      rows,
      row => ({ instance: instanceOf(this.#process, toEventEnvelope(row), shared) }),
      // Such an event waits instead of being parked, because the loop may not concern it.
      (_, error) => ({ error: waitsForBackoff(error) ? new Postponed(error.message) : error }),
    )
    for (const [at, row] of rows.entries()) this.#results.set(row, { ...(results[at] as Result), correlate })
  }

  /** Throws like {@link instanceOf}, or `Postponed` during a backoff. After a failure, the next call runs `correlate` again. */
  instanceOf(row: StoredEvent): string | null {
    if (this.#results.get(row)?.correlate !== this.#process.correlate) this.prepare([row])
    const result = this.#results.get(row) as Result
    if ('instance' in result) return result.instance
    this.#results.delete(row)
    throw result.error
  }
}
