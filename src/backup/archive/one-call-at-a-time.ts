// Bounds the calls to an object store: each has a deadline, and only one is in progress.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { formatDuration } from '../../core/format.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import type { ObjectStore } from './object-store.ts'

/** A call that takes longer than this is reported in `status`. */
const slowCallMs = 10_000

/**
 * Stops waiting after `msMax`, but refuses further calls until the previous one has ended. A hung network file system can block a thread for
 * hours, and Node.js has only four.
 */
export function oneCallAtATime(
  store: ObjectStore,
  { clock, msMax }: { readonly clock: Clock; readonly msMax: number },
): ObjectStore & { readonly waitsFor: () => string | null } {
  let since: number | null = null
  const late = (): GlynError =>
    new GlynError(
      'TIMEOUT',
      `it has not answered a call for ${formatDuration(Math.max(1000, clock.now() - (since ?? clock.now())))}`,
    )
  async function call<Result>(
    action: (signal: AbortSignal) => Promise<Result>,
    outer: AbortSignal,
  ): Promise<Result> {
    if (since !== null) throw late()
    since = clock.now()
    return await withHardDeadline(
      clock,
      msMax,
      async signal => {
        try {
          return await action(signal)
        } finally {
          since = null
        }
      },
      { late, outer },
    )
  }
  return {
    location: store.location,
    list: (prefix, outer, options) => call(signal => store.list(prefix, signal, options), outer),
    create: (name, bytes, outer) => call(signal => store.create(name, bytes, signal), outer),
    read: (name, outer, options) => call(signal => store.read(name, signal, options), outer),
    remove: (name, outer) => call(signal => store.remove(name, signal), outer),
    waitsFor: () => (since !== null && clock.now() - since > slowCallMs ? late().message : null),
  }
}
