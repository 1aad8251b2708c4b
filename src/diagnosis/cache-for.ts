// Limits how often diagnostic data is computed or requested, regardless of the number of callers.
import type { Clock } from '../core/clock.ts'

/** Returns a function that reuses the result of `compute` for `ageMsMax`. A promise is shared while it is pending. */
export function cacheFor<Result>(clock: Clock, ageMsMax: number, compute: () => Result): () => Result {
  let last: { readonly atMs: number; readonly result: Result } | undefined
  return () => {
    const atMs = clock.now()
    if (last === undefined || atMs - last.atMs >= ageMsMax) last = { atMs, result: compute() }
    return last.result
  }
}
