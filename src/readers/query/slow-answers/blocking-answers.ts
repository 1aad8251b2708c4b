// Finds the answers that keep the thread of one query version from its other work, so that `status` can name them.
import type { Clock } from '../../../core/clock.ts'
import type { BlockingAnswer } from '../query.ts'
import type { FromRunner } from '../runner-messages.ts'

const slowMs = 100
/** One slow call may be due to a cold cache or a busy machine. */
const callsMin = 3
/** An answer that has not blocked the thread for this long is forgotten. */
const memoryMs = 15 * 60_000

export interface BlockingAnswersInit {
  readonly clock: Pick<Clock, 'now'>
  /** Whether this request is a plain question, while other requests or events wait for the thread. */
  isDelayingOthers(ask: number): boolean
}

export class BlockingAnswers {
  readonly #init: BlockingAnswersInit
  /** Runners report only questions that the query defines, which bounds this map. */
  readonly #byQuestion = new Map<string, BlockingAnswer & { readonly atMs: number }>()
  /** If another call begins during an answer, that answer awaits something and leaves the thread free. */
  #newest: Extract<FromRunner, { type: 'begin' }> | undefined

  constructor(init: BlockingAnswersInit) {
    this.#init = init
  }

  /** Call it with each report of the thread, before the request that it concerns is settled. */
  observe(report: FromRunner): void {
    if (report.type === 'begin') this.#newest = report
    if (report.type !== 'end' || report.busyMs < slowMs || report.work !== this.#newest?.work) return
    const { ask, question } = this.#newest
    if (ask === null || question === undefined || !this.#init.isDelayingOthers(ask)) return
    const before = this.#recent().find(one => one.question === question)
    this.#byQuestion.set(question, {
      question,
      calls: (before?.calls ?? 0) + 1,
      longestMs: Math.max(before?.longestMs ?? 0, Math.round(report.busyMs)),
      atMs: this.#init.clock.now(),
    })
  }

  /** Sorted by question. */
  list(): readonly BlockingAnswer[] {
    return this.#recent()
      .filter(({ calls }) => calls >= callsMin)
      .map(({ question, calls, longestMs }) => ({ question, calls, longestMs }))
      .sort((a, b) => (a.question < b.question ? -1 : 1))
  }

  #recent(): readonly (BlockingAnswer & { readonly atMs: number })[] {
    return [...this.#byQuestion.values()].filter(({ atMs }) => this.#init.clock.now() - atMs < memoryMs)
  }
}
