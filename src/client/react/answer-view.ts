// What one `useAnswer` remembers while its parameters change. This file does not know React.
import { warn } from '../fetch/web-platform.ts'
import { type AnswerState, type AnswerStore, isRefusal, loading, parseKey } from './answer-store.ts'

type State = AnswerState<unknown>

/** A key of null stands for `null` as parameters. */
export interface AnswerView {
  /** Returns the function that reads the state for these parameters. */
  reader(key: string | null, keepPrevious: boolean): () => State
  /** Called after each render that React has committed. */
  rendered(key: string | null, state: State): void
}

/** The warning appears after this many consecutive renders with new parameters, or this many discarded answers among them. */
const changesMax = 100
const discardedMax = 3

/** A view serves one question, so that a previous answer always has the right type. */
export function createAnswerView(store: AnswerStore, question: string): AnswerView {
  let previous: { readonly answer: unknown; readonly clearings: number } | undefined
  /** React needs the same object for as long as nothing changes. */
  let kept: State = loading
  let shown: { readonly key: string | null; readonly state: State } = { key: null, state: loading }
  let changes = 0
  let discarded = 0
  let hasWarned = false

  /** With a parameter such as the current time, each answer causes a render, which asks a new question. */
  function checkStability(key: string | null): void {
    if (key === null || shown.key === null || key === shown.key) {
      changes = 0
      discarded = 0
      return
    }
    changes += 1
    if (store.stateOf(shown.key) !== shown.state) discarded += 1
    if (hasWarned || (changes < changesMax && discarded < discardedMax)) return
    hasWarned = true
    const [[, , before], [, , after]] = [parseKey(shown.key), parseKey(key)]
    const names = Object.keys({ ...before, ...after }).filter(
      field => JSON.stringify(before[field]) !== JSON.stringify(after[field]),
    )
    warn(
      `these parameters of ${question} change at every render, so useAnswer keeps loading: ${names.join(', ')}. Keep their values in useState or useMemo.`,
    )
  }

  function withPrevious(state: State): State {
    const { answer, error } = state
    if (answer !== undefined || isRefusal(error) || previous?.clearings !== store.clearings()) return state
    if (kept.answer !== previous.answer || kept.error !== error)
      kept = { answer: previous.answer, error, isStale: error !== undefined, isPrevious: true }
    return kept
  }

  return {
    reader(key, keepPrevious) {
      if (key === null) return () => loading
      // React discards a render whose state is the same object. That would hide unstable parameters, but it also ends their loop.
      const ownLoading = hasWarned ? loading : { ...loading }
      return () => {
        const state = keepPrevious ? withPrevious(store.stateOf(key)) : store.stateOf(key)
        return state === loading ? ownLoading : state
      }
    },
    rendered(key, { answer }) {
      checkStability(key)
      shown = { key, state: key === null ? loading : store.stateOf(key) }
      previous = answer === undefined ? undefined : { answer, clearings: store.clearings() }
    },
  }
}
