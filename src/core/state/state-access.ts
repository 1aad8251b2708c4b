// Gives aggregate code a state that it may mutate without affecting the original.
import { freezeState } from './frozen-state.ts'
import { lend } from './lent-state.ts'
import { MutationWatch } from './mutation-watch.ts'
import { copyState } from './own-state.ts'

/** `name` is the command or event type. Code that enumerates a large state for one type is expected to do so again. */
export interface StateAccess {
  /** Calls `handle`. The result shares nothing mutable with the state. */
  read<Result>(state: unknown, name: string, handle: (state: unknown) => Result): Result
  /** Calls `apply` and returns the next state. `isOwn` means that `state` is not shared. */
  change(state: unknown, name: string, apply: (state: unknown) => unknown, isOwn?: boolean): unknown
}

/** Passes the code a copy made by `own`. */
export const accessTo = (own: typeof copyState): StateAccess => ({
  read: (state, _, handle) => handle(own(state, true)),
  change: (state, _, apply, isOwn = false) => apply(own(state, !isOwn)),
})

export const onCopies: StateAccess = accessTo(copyState)

const onFrozen: StateAccess = accessTo(state => freezeState(state))

/** Returns the access for an aggregate's code. An aggregate with `frozenState` never needs a copy. */
export const accessFor = (
  { frozenState }: { readonly frozenState?: boolean },
  otherwise: StateAccess,
): StateAccess => (frozenState === true ? onFrozen : otherwise)

/**
 * Uses copy-on-write proxies instead of copying a large state per command. Code that is incompatible with proxies is
 * called twice. Access patterns are remembered per `code` object.
 */
export function onLoan(code: object): StateAccess {
  let access = accesses.get(code)
  if (access === undefined) {
    const [handlePaths, applyPaths] = [new Set<string>(), new Set<string>()]
    const watch = new MutationWatch()
    access = {
      watch,
      read: (state, name, handle) =>
        watch.run(state, name, () =>
          lend(state, handle, { name, enumeratedPaths: handlePaths, isKept: false }),
        ) as never,
      change: (state, name, apply) =>
        watch.run(state, name, () => lend(state, apply, { name, enumeratedPaths: applyPaths, isKept: true })),
    }
    accesses.set(code, access)
  }
  return access
}

const accesses = new WeakMap<object, StateAccess & { readonly watch: MutationWatch }>()

/** Returns the command or event type for which the code was seen to change a state in spite of {@link onLoan}. */
export const mutationBy = (code: object): string | undefined => accesses.get(code)?.watch.found
