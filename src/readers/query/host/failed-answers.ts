// Tracks the questions of one query whose answers fail, for the log, `status` and the metrics. A query keeps handling
// events while its answers throw, so its state does not show them.
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import type { ErrorText, LastError } from '../../../plugin/error-text.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import type { FailedAnswer } from '../query.ts'
import type { QueryIdentity } from './query-identity.ts'

/** A question that has not failed for this long counts as recovered. */
const recoveryMs = 15 * 60_000
/** The number of recent calls whose outcomes are kept. */
const recentCallsMax = 20
/** Below this share of failed recent calls, one caller with odd parameters is the likely cause. */
const failingShareMin = 0.1

/** One version of the query. */
type Version = Pick<QueryIdentity, 'label' | 'fields'>

interface Failures {
  readonly total: number
  readonly lastError: LastError
  readonly lastAtMs: number
  /** The version that failed last. Its failures say nothing about the versions that follow. */
  readonly version: WeakRef<Version>
  /** True for each recent call that failed, oldest first. It begins with the first failure after a recovery. */
  readonly recent: boolean[]
}

export class FailedAnswers {
  readonly #clock: Clock
  readonly #log: Log
  /** Runners report only questions that the query defines, which bounds this map. */
  readonly #byQuestion = new Map<string, Failures>()

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock
    this.#log = log
  }

  /** Records one call of an answer. `error` is null if the call succeeded. */
  record(version: Version, question: string, error: ErrorText | null): void {
    const before = this.#byQuestion.get(question)
    const recent = before !== undefined && this.#isCurrent(before, version) ? before.recent : []
    if (recent.push(error !== null) > recentCallsMax) recent.shift()
    if (error === null) return
    const clock = this.#clock
    this.#byQuestion.set(question, {
      total: (before?.total ?? 0) + 1,
      lastError: { ...error, time: new Date(clock.wallTime()).toISOString() },
      lastAtMs: clock.now(),
      version: new WeakRef(version),
      recent,
    })
    // The key omits the message, which may differ with the parameters of each call.
    const what = `${version.label()}: the answer to ${question} failed`
    const fields = { ...version.fields(), question, stack: error.stack, fault: error.fault }
    throttledLog(this.#log, clock, what).error(fields, `${what}: ${error.message}`)
  }

  /** Sorted by question. */
  status(serving: Version): readonly FailedAnswer[] {
    const all = [...this.#byQuestion].sort(([a], [b]) => (a < b ? -1 : 1))
    return all.map(([question, failures]) => ({
      question,
      state: this.#stateOf(failures, serving),
      failures: failures.total,
      lastError: failures.lastError,
    }))
  }

  #stateOf(failures: Failures, serving: Version): FailedAnswer['state'] {
    if (!this.#isCurrent(failures, serving)) return 'recovered'
    const { recent } = failures
    return recent.filter(hasFailed => hasFailed).length >= failingShareMin * recent.length
      ? 'failing'
      : 'occasional'
  }

  #isCurrent({ version, lastAtMs }: Failures, serving: Version): boolean {
    return version.deref() === serving && this.#clock.now() - lastAtMs < recoveryMs
  }
}
