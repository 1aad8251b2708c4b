// Tracks the questions of one query whose answers fail, for the log, `status` and the metrics. A query keeps handling
// events while its answers throw, so its state does not show them.
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import type { LastError } from '../../../plugin/error-text.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import type { FailedAnswer } from '../query.ts'
import type { AnswerError } from '../runner-messages.ts'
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
  /** Set while only the parameters of visitors have caused failures. */
  readonly isOfVisitors: boolean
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
  record(version: Version, question: string, failure: AnswerError | null): void {
    const before = this.#byQuestion.get(question)
    const isCounting = before !== undefined && !before.isOfVisitors && this.#isCurrent(before, version)
    const recent = isCounting ? before.recent : []
    if (failure?.isOfVisitor !== true && recent.push(failure !== null) > recentCallsMax) recent.shift()
    if (failure === null) return
    const clock = this.#clock
    const { isOfVisitor = false, ...error } = failure
    const failures = {
      lastError: { ...error, time: new Date(clock.wallTime()).toISOString() },
      lastAtMs: clock.now(),
      version: new WeakRef(version),
      recent,
      isOfVisitors: isOfVisitor,
    }
    // A visitor must neither hide nor prolong the failures of other callers.
    const kept = isOfVisitor && isCounting ? before : failures
    this.#byQuestion.set(question, { ...kept, total: (before?.total ?? 0) + 1 })
    // The key omits the message, which may differ with the parameters of each call.
    const what = `${version.label()}: the answer to ${question} failed${isOfVisitor ? ' for a visitor' : ''}`
    const fields = { ...version.fields(), question, stack: error.stack, fault: error.fault }
    throttledLog(this.#log, clock, what)[isOfVisitor ? 'warn' : 'error'](fields, `${what}: ${error.message}`)
  }

  /** Sorted by question. */
  status(serving: Version): readonly FailedAnswer[] {
    const all = [...this.#byQuestion].sort(([a], [b]) => (a < b ? -1 : 1))
    return all.map(([question, failures]) => ({
      question,
      state: this.#stateOf(failures, serving),
      failures: failures.total,
      lastError: failures.lastError,
      ...(failures.isOfVisitors && { isOfVisitors: true }),
    }))
  }

  #stateOf(failures: Failures, serving: Version): FailedAnswer['state'] {
    if (!this.#isCurrent(failures, serving)) return 'recovered'
    const { recent, isOfVisitors } = failures
    if (isOfVisitors) return 'occasional'
    return recent.filter(hasFailed => hasFailed).length >= failingShareMin * recent.length
      ? 'failing'
      : 'occasional'
  }

  #isCurrent({ version, lastAtMs }: Failures, serving: Version): boolean {
    return version.deref() === serving && this.#clock.now() - lastAtMs < recoveryMs
  }
}
