// The keys that JWTs are verified with. A provider's keys are fetched when the first of its JWTs arrives, and then
// regularly in the background, so that requests neither wait for the provider nor fail with it.
import { hash } from 'node:crypto'
import { LRUCache } from 'lru-cache'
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
  /**
   * Call it if no usable key fits a JWT. Fetches the keys unless it has just done so. Returns 0 if they were fetched after this
   * JWT first arrived, and otherwise the milliseconds until they can be. Throws UNAVAILABLE in an outage.
   */
  refresh(jwt: string): Promise<number>
  /** Whether this node has seen a key with this id, even if it was withdrawn since. */
  hasSeen(kid: unknown): boolean
  /** Starts the regular fetches, if no JWT has done so yet. */
  begin(): void
  outage(): ProviderOutage | null
  close(): void
}

/** The number of key ids, and of JWTs with unknown keys, that are remembered. */
const rememberedMax = 1000

const none: Keys = new Map()
const toKeys = (keys: readonly object[]): Keys => new Map(keys.map(key => [JSON.stringify(key), key]))

export function fixedKeys(list: readonly object[]): KeySet {
  const keys = toKeys(list)
  return {
    usable: () => keys,
    refresh: async () => 0,
    hasSeen: () => true,
    begin() {},
    outage: () => null,
    close() {},
  }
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
  let fetches = 0
  /** The value of `fetches` when each JWT first arrived, by its hash. */
  const arrivals = new LRUCache<string, number>({ max: rememberedMax })
  const seenIds = new LRUCache<string, true>({ max: rememberedMax })

  async function fetchOnce(): Promise<void> {
    const late = (): Error => new Error(`the provider did not respond within ${keyTimes.fetchMsMax} ms`)
    try {
      const keys = await withHardDeadline(clock, keyTimes.fetchMsMax, init.fetch, {
        late,
        outer: closed.signal,
      })
      cached = { keys: toKeys(keys), untilMs: clock.now() + keyTimes.cachedMsMax }
      for (const key of keys) if ('kid' in key) seenIds.set(String(key.kid), true)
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
    fetches += 1
    attempt = { startedMs: clock.now(), done: fetchOnce() }
  }

  return {
    usable: () => (clock.now() < cached.untilMs ? cached.keys : none),
    hasSeen: kid => typeof kid === 'string' && seenIds.has(kid),
    begin() {
      if (fetches === 0) start()
    },
    async refresh(jwt) {
      const digest = hash('sha256', jwt)
      const arrival = arrivals.get(digest) ?? fetches
      arrivals.set(digest, arrival)
      if (clock.now() - attempt.startedMs >= keyTimes.cooldownMs) start()
      await attempt.done
      const leftMs = Math.max(1, Math.ceil(attempt.startedMs + keyTimes.cooldownMs - clock.now()))
      if (failure === null) return arrival < fetches ? 0 : leftMs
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
