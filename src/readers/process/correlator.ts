// Calls a process manager's `correlate`. Watching a call for its time limit costs far more than the usual call, so the
// rows of a page share one watch, and a row's instance is remembered until it is delivered.
import { definitionName } from '../../aggregates/code-calls.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { checkName } from '../../core/aggregate/names.ts'
import type { Clock } from '../../core/clock.ts'
import { isPromise } from '../../core/code/check-definition.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { type CodeGuard, shareAmong, unguarded } from '../../time/code-guard.ts'
import { CorrelateStops } from './correlate-stops.ts'
import type { AnyProcess } from './define-process.ts'
import { withoutPersonal } from './personal-reads.ts'
import { instanceType } from './process-aggregate.ts'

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
  })
  const instance: unknown = run(name, () => process.correlate(withoutPersonal(event)))
  if (instance === null || instance === undefined) return null
  if (isPromise(instance)) throw new Error('correlate returned a promise; it must return an id synchronously')
  checkName(`process ${process.name}: what correlate returned`, instance)
  return instance
}

type Result = { readonly instance: string | null } | { readonly error: unknown }

/** By the guard of a node and by `correlate`, because each partition has a correlator of its own. */
const allStops = new WeakMap<object, WeakMap<object, CorrelateStops>>()

export class Correlator {
  readonly #process: AnyProcess
  readonly #codeGuard: CodeGuard
  readonly #clock: Clock
  /** A reload replaces `correlate`, which makes the results of the old one stale. */
  readonly #results = new WeakMap<StoredEvent, Result & { readonly correlate: unknown }>()

  constructor(
    process: AnyProcess,
    { codeGuard, clock }: { readonly codeGuard: CodeGuard; readonly clock: Clock },
  ) {
    this.#process = process
    this.#codeGuard = codeGuard
    this.#clock = clock
  }

  prepare(rows: readonly StoredEvent[]): void {
    const { correlate } = this.#process
    const shared = { run: this.#codeGuard.call }
    // Nodes without a watchdog share one guard, which stops no call, and must not keep their clocks alive.
    const owner = this.#codeGuard === unguarded ? this : this.#codeGuard
    const stops = allStops
      .getOrInsertComputed(owner, () => new WeakMap())
      .getOrInsertComputed(correlate, () => new CorrelateStops(this.#clock))
    const correlateRow = (row: StoredEvent): Result => {
      const error = stops.postponement(row)
      if (error !== undefined) return { error }
      const instance = instanceOf(this.#process, toEventEnvelope(row), shared)
      stops.returned()
      return { instance }
    }
    const results = shareAmong(this.#codeGuard, rows, correlateRow, (row, error): Result => {
      stops.failed(row, error)
      return { error }
    })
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
