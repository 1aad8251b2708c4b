// The order in which background work resumes.

/** Work is `awaited` if a timer or a request with a deadline waits for it. */
export type Urgency = 'awaited' | 'background'

/** After this many awaited waiters in a row, another one resumes, so that none starves. */
const overtakesMax = 3

/** Each reader waits at most once at a time, so the number of readers bounds the queue. */
export class UrgencyQueue {
  readonly #waiting: Record<Urgency, (() => void)[]> = { awaited: [], background: [] }
  #overtakes = 0

  get isEmpty(): boolean {
    return this.#waiting.awaited.length + this.#waiting.background.length === 0
  }

  /** With `isFirst`, the caller goes ahead of the others of its urgency. */
  wait(urgency: Urgency, { isFirst = false } = {}): Promise<void> {
    return new Promise(resolve => {
      if (isFirst) this.#waiting[urgency].unshift(resolve)
      else this.#waiting[urgency].push(resolve)
    })
  }

  /** Returns false if nobody waits. */
  resumeNext(): boolean {
    const { awaited, background } = this.#waiting
    const isAwaitedNext = awaited.length > 0 && (background.length === 0 || this.#overtakes < overtakesMax)
    this.#overtakes = isAwaitedNext && background.length > 0 ? this.#overtakes + 1 : 0
    const resume = (isAwaitedNext ? awaited : background).shift()
    resume?.()
    return resume !== undefined
  }
}
