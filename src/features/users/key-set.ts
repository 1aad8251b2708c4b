// The keys that JWTs are verified with. A provider's keys are fetched when the first of its JWTs arrives, and then
// regularly in the background, so that requests neither wait for the provider nor fail with it.
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { withHardDeadline } from '../../time/waiting.ts'

export const keyTimes = {
  /** A key that the provider has withdrawn is accepted for at most this long, while the provider is reachable. */
  refreshMs: 600_000,
  /** The shortest time between two fetches, and the time after which a failed one is repeated. */
  cooldownMs: 30_000,
  /** How long the cached keys are used during an outage. */
  cachedMsMax: 86_400_000,
  fetchMsMax: 5000,
} as const

/** JSON Web Keys by their JSON text, which identifies a key even if the provider reuses its id. */
export type Keys = ReadonlyMap<string, object>

export interface ProviderOutage {
  /** Wall-clock time. */
  readonly sinceMs: number
  readonly reason: string
  /** The wall-clock time until which the cached keys are used, or null if none are in use. */
  readonly cachedUntilMs: number | null
}

export interface KeySet {
  /** Returns the keys that may be used now. */
  usable(): Keys
  /** Call it if no usable key fits a JWT. Fetches the keys unless it has just done so. Throws UNAVAILABLE in an outage. */
  refresh(): Promise<void>
  outage(): ProviderOutage | null
  close(): void
}

const none: Keys = new Map()
const toKeys = (keys: readonly object[]): Keys => new Map(keys.map(key => [JSON.stringify(key), key]))

export function fixedKeys(list: readonly object[]): KeySet {
  const keys = toKeys(list)
  return { usable: () => keys, async refresh() {}, outage: () => null, close() {} }
}

export function fetchedKeys(init: {
  readonly clock: Clock
  readonly log: Log
  readonly fetch: (signal: AbortSignal) => Promise<readonly object[]>
}): KeySet {
  const { clock, log } = init
  const closed = new AbortController()
  let cached = { keys: none, untilMs: Number.NEGATIVE_INFINITY }
  let failure: Omit<ProviderOutage, 'cachedUntilMs'> | null = null
  let attempt = { startedMs: Number.NEGATIVE_INFINITY, done: Promise.resolve() }
  let cancelNext: Cancel = () => {}

  async function fetchOnce(): Promise<void> {
    const late = (): Error => new Error(`the provider did not respond within ${keyTimes.fetchMsMax} ms`)
    try {
      const keys = await withHardDeadline(clock, keyTimes.fetchMsMax, init.fetch, {
        late,
        outer: closed.signal,
      })
      cached = { keys: toKeys(keys), untilMs: clock.now() + keyTimes.cachedMsMax }
      if (failure !== null) log.info({}, 'users: the keys of the identity provider were fetched again')
      failure = null
    } catch (error) {
      failure = { sinceMs: failure?.sinceMs ?? clock.wallTime(), reason: messageOf(error) }
      const text = 'users: the keys of the identity provider cannot be fetched; retrying'
      if (!closed.signal.aborted) throttledLog(log, clock, text).warn({ error: failure.reason }, text)
    }
    if (closed.signal.aborted) return
    cancelNext = clock.after(failure === null ? keyTimes.refreshMs : keyTimes.cooldownMs, start)
  }

  function start(): void {
    cancelNext()
    attempt = { startedMs: clock.now(), done: fetchOnce() }
  }

  return {
    usable: () => (clock.now() < cached.untilMs ? cached.keys : none),
    async refresh() {
      if (clock.now() - attempt.startedMs >= keyTimes.cooldownMs) start()
      await attempt.done
      if (failure === null) return
      const text = `the JWT cannot be verified, because its key is not cached: ${failure.reason}`
      throw new GlynError('UNAVAILABLE', text)
    },
    outage() {
      const leftMs = cached.untilMs - clock.now()
      return failure && { ...failure, cachedUntilMs: leftMs > 0 ? clock.wallTime() + leftMs : null }
    },
    close() {
      closed.abort()
      cancelNext()
    },
  }
}
