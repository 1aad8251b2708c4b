// The versions of one query, as a pure state machine. `version-changes.ts` reports each step here.
import { invariant } from '../../../core/assert.ts'
import type { QueryVersion } from './query-version.ts'

/** `serving` receives the questions, and `next` is built alongside it. */
export type LifecycleState = { readonly serving: QueryVersion } & (
  | { readonly type: 'single'; readonly next: null }
  | { readonly type: 'building'; readonly next: QueryVersion }
  /** `serving` is held until `next` has reached its positions. */
  | { readonly type: 'swapping'; readonly next: QueryVersion }
  /** The questions and the read model's file move to another version. `next` is a rebuild that starts afterwards. */
  | { readonly type: 'handing-over'; readonly next: QueryVersion | null }
  /** The versions remain, because a query on standby still describes its code. */
  | { readonly type: 'closed'; readonly next: QueryVersion | null }
)

export type LifecycleInput =
  | { readonly type: 'build'; readonly version: QueryVersion }
  | { readonly type: 'cancel-build' | 'begin-swap' | 'exchange' | 'begin-code-change' | 'close' }
  /** This version continues with the read model of the serving one. */
  | { readonly type: 'change-code'; readonly version: QueryVersion }
  /** A swap or a code change is over, whether or not it has succeeded. */
  | { readonly type: 'settle' }
  /** This version becomes the only one. A failure can cause that during a swap, which then exchanges nothing. */
  | { readonly type: 'replace'; readonly version: QueryVersion }

/** Whether a swap or a code change is in progress. Changed files and lost events wait until it has settled. */
export const isChanging = ({ type }: LifecycleState): boolean =>
  type === 'swapping' || type === 'handing-over'

/** Throws an InvariantError for an input that the state does not allow. */
export function nextLifecycleState(state: LifecycleState, input: LifecycleInput): LifecycleState {
  const { serving, next } = state
  const refusal = `a query that is ${state.type} got the input ${input.type}`
  switch (input.type) {
    case 'build':
      invariant(next === null, 'a query builds one version at a time')
      return { type: state.type === 'single' ? 'building' : state.type, serving, next: input.version }
    case 'cancel-build':
      invariant(state.type === 'building', refusal)
      return { type: 'single', serving, next: null }
    case 'begin-swap':
      invariant(state.type === 'building', refusal)
      return { ...state, type: 'swapping' }
    case 'exchange':
      invariant(state.type === 'swapping', refusal)
      return { type: 'handing-over', serving: state.next, next: null }
    case 'begin-code-change':
      invariant(state.type === 'single', refusal)
      return { ...state, type: 'handing-over' }
    case 'change-code':
      invariant(state.type === 'handing-over', refusal)
      return { ...state, serving: input.version }
    case 'settle':
      if (state.type === 'closed') return state
      invariant(isChanging(state), refusal)
      return next === null ? { type: 'single', serving, next } : { type: 'building', serving, next }
    case 'replace':
      invariant(state.type !== 'closed', refusal)
      return { type: isChanging(state) ? 'handing-over' : 'single', serving: input.version, next: null }
    case 'close':
      return { type: 'closed', serving, next }
  }
}
