// The invariants that users define for their aggregates, and the view of the committed state on which they are checked.
import type { CommitOracle } from './checks/commit-oracle.ts'

/** A condition that must hold after every committed command. */
export interface Invariant {
  readonly name: string
  /** Returns null if the invariant holds, and otherwise describes the violation. */
  readonly check: (view: InvariantView) => string | null
}

/** The committed state, as an invariant sees it. */
export interface InvariantView {
  /** Returns the state of every aggregate of this type that has events, by id. */
  states<State = unknown>(type: string): ReadonlyMap<string, State>
  /** True when the workload has finished and every command has an outcome. */
  readonly isOver: boolean
}

/** The caller defines the aggregate, so it chooses the `State` type. */
export function statesOf<State>(oracle: CommitOracle, type: string): ReadonlyMap<string, State> {
  const states = new Map<string, State>()
  for (const { key, states: all } of oracle.aggregates()) {
    if (key.type === type) states.set(key.id, all.at(-1) as State)
  }
  return states
}
