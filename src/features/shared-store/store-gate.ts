// Guards a shared store: it rejects calls until the store is connected, gives each call a deadline and tracks failures.
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode, isGlynError, messageOf } from '../../core/errors.ts'
import type { SharedStore, StoreBinding } from '../../store/shared-store.ts'
import { backoffMs, pause, withHardDeadline } from '../../time/waiting.ts'

/** A slower call counts as failed, although its write may have succeeded. */
const callMsMax = 10_000
/** How long startup waits for an unreachable store. */
const connectMsMax = 60_000
const backoff = { backoffMsMin: 200, backoffMsMax: 2000 }
/** A failure is reported once no call has succeeded for this long. */
const troubleMs = 2000

type Work = 'reading' | 'writing'

interface Waiting {
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
}

export interface StoreGate {
  /** The guarded store. It throws UNAVAILABLE until it is connected. */
  readonly store: SharedStore
  /**
   * Waits for the store, and passes its cluster id to `check` before allowing calls. Throws UNAVAILABLE after a minute,
   * CLUSTER_MISMATCH, and the errors of `check` and the store.
   */
  connect(
    binding: StoreBinding,
    options: Waiting & { readonly check: (cluster: string | null) => void },
  ): Promise<void>
  /** Claims the store for a cluster and passes the resulting owner to `check`. Waits and throws like `connect`. */
  claim(
    cluster: string,
    options: Waiting & { readonly check: (cluster: string | null) => void },
  ): Promise<void>
  /** Describes why the store is unusable, or returns null. */
  problem(): string | null
}

export function createStoreGate(init: { readonly store: SharedStore; readonly clock: Clock }): StoreGate {
  const { store, clock } = init
  const { location } = store
  let isConnected = false
  /**
   * Reads and writes are tracked separately, because a database can serve reads for hours while no commit completes.
   */
  const failing: Record<Work, { readonly sinceMs: number; readonly message: string } | undefined> = {
    reading: undefined,
    writing: undefined,
  }

  /**
   * Runs a call under the deadline and the caller's signal. It returns on time even if the store ignores the signal.
   */
  async function call<T>(
    work: (signal: AbortSignal) => Promise<T>,
    {
      timeoutMs = callMsMax,
      caller,
      kind = 'reading',
    }: { readonly timeoutMs?: number; readonly caller?: AbortSignal | undefined; readonly kind?: Work } = {},
  ): Promise<T> {
    const late = (): GlynError =>
      new GlynError('UNAVAILABLE', `store ${location}: no answer within ${timeoutMs} ms`)
    try {
      const answer = await withHardDeadline(clock, timeoutMs, work, { late, outer: caller })
      failing.reading = undefined
      if (kind === 'writing') failing.writing = undefined
      return answer
    } catch (error) {
      caller?.throwIfAborted()
      const known = knownError(error)
      if (known.code === 'UNAVAILABLE') recordFailure(kind, known)
      throw known
    }
  }

  function recordFailure(kind: Work, { message }: GlynError): void {
    failing[kind] = { sinceMs: failing[kind]?.sinceMs ?? clock.now(), message }
  }

  /** A custom store may throw anything. */
  function knownError(error: unknown): GlynError {
    if (isGlynError(error)) return error
    const text = messageOf(error)
    return new GlynError('EVENT_STORE_ERROR', `store ${location}: ${text}`, { cause: error })
  }

  function open<T>(
    work: (signal: AbortSignal) => Promise<T>,
    options: { readonly caller?: AbortSignal | undefined; readonly kind?: Work } = {},
  ): Promise<T> {
    if (isConnected) return call(work, options)
    return Promise.reject(new GlynError('UNAVAILABLE', `store ${location} is not connected yet`))
  }

  /** Retries while the store is unreachable. The work must be idempotent. */
  async function retryUntilReachable<T>(work: () => Promise<T>, { signal, onProgress }: Waiting): Promise<T> {
    const deadline = clock.now() + connectMsMax
    for (let attempt = 1; ; attempt += 1) {
      signal.throwIfAborted()
      const left = deadline - clock.now()
      try {
        const timeoutMs = Math.max(1, Math.min(left, callMsMax))
        return await call(work, { timeoutMs, caller: signal })
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE')) throw error
        if (clock.now() >= deadline) {
          const text = `the store could not be reached within ${connectMsMax} ms: ${error.message}`
          throw new GlynError('UNAVAILABLE', text, { cause: error })
        }
        onProgress(`waiting for the store, attempt ${attempt}: ${error.message}`)
      }
      const delayMs = Math.min(backoffMs(attempt, backoff), deadline - clock.now())
      await pause(clock, Math.max(1, delayMs), signal)
    }
  }

  return {
    store: {
      location,
      open: binding => store.open(binding),
      cluster: claim => open(() => store.cluster(claim)),
      append: (appends, options) =>
        open(signal => store.append(appends, { ...options, signal }), {
          caller: options?.signal,
          kind: 'writing',
        }),
      readStream: (aggregate, range) => open(() => store.readStream(aggregate, range)),
      sequences: aggregates => open(() => store.sequences(aggregates)),
      readCommand: (aggregate, commandId) => open(() => store.readCommand(aggregate, commandId)),
      readLog: (partition, range) => open(() => store.readLog(partition, range)),
      // This is polled every second, and a store may use it to report that it rejects writes.
      heads: () => open(() => store.heads(), { kind: 'writing' }),
      latestSnapshot: aggregate => open(() => store.latestSnapshot(aggregate)),
      writeSnapshots: snapshots => open(() => store.writeSnapshots(snapshots)),
      aggregates: filter => open(() => store.aggregates(filter)),
      statistics: () => open(() => store.statistics()),
      close: () => store.close(),
    },
    async connect(binding, { check, ...waiting }) {
      const work = async (): Promise<string | null> => {
        await store.open(binding)
        return await store.cluster()
      }
      check(await retryUntilReachable(work, waiting))
      isConnected = true
    },
    async claim(cluster, { check, ...waiting }) {
      check(await retryUntilReachable(() => store.cluster(cluster), waiting))
    },
    problem() {
      const known = failing.writing ?? failing.reading
      if (known === undefined || clock.now() - known.sinceMs < troubleMs) return null
      return `the store cannot be used: ${known.message}. Commands wait for it, and this node resumes automatically when the store is back`
    },
  }
}
