// The runs of a query that have a key. A change repeats those with its key at once, and the others later.
import type { WatchSliceReply } from '../../readers/query/thread/answers/answer-watches.ts'
import { watchLimits } from './watch-limits.ts'

export class KeyedRuns<Run> {
  /** The least recently run first. A run loses its key when it is affected, and `dueMs` is infinite while it is current. */
  readonly runs = new Map<Run, { key: string | undefined; dueMs: number; readonly earliestMs: number }>()
  /** Invariant: no change up to this cursor has had the key of a run. */
  cursor: NonNullable<WatchSliceReply['changes']>['cursor'] | undefined
  #learned: { readonly revision?: symbol; readonly atMs: number } = { atMs: 0 }
  /** No run is due earlier. */
  #dueMs = Number.POSITIVE_INFINITY

  affect(run: Run): void {
    const state = this.runs.get(run)
    if (state !== undefined) this.runs.set(run, { ...state, key: undefined, dueMs: state.earliestMs })
    this.#dueMs = 0
  }

  /** Call it after each slice, before its runs return. `revision` is from before it. Without `changes`, all are affected. */
  learn(changes: WatchSliceReply['changes'], revision: symbol, atMs: number): void {
    const keys = changes?.keys && new Set<string | undefined>(changes.keys)
    const waitMs = revision === this.#learned.revision ? Number.POSITIVE_INFINITY : watchLimits.recheckMs
    for (const [run, state] of this.runs)
      if (keys?.has(state.key) ?? true) this.affect(run)
      else state.dueMs = Math.min(state.dueMs, atMs + waitMs)
    this.cursor = changes?.cursor
    this.#learned = { revision, atMs }
    this.#dueMs = 0
  }

  /** Returns the affected runs that are due, and the skipped ones. */
  takeDue(nowMs: number): readonly Run[][] {
    const due: [Run[], Run[]] = [[], []]
    if (nowMs < this.#dueMs) return due
    this.#dueMs = Number.POSITIVE_INFINITY
    for (const [run, { key, dueMs }] of this.runs) {
      const list = due[key === undefined ? 0 : 1]
      if (dueMs <= nowMs && list.length < watchLimits.sliceQuestionsMax) list.push(run)
      this.#dueMs = Math.min(this.#dueMs, dueMs)
    }
    return due
  }

  /** When the next slice is due, even an empty one that only fetches the changed keys. Call it after `takeDue`. */
  dueMs(revision: symbol): number {
    const needsKeys = this.runs.size > 0 && revision !== this.#learned.revision
    return needsKeys ? Math.min(this.#dueMs, this.#learned.atMs + watchLimits.keysIntervalMs) : this.#dueMs
  }
}
