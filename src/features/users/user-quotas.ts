// Counts the requests, bytes and open streams of each user on this node. All JWTs of a user share the counts.
import { LRUCache } from 'lru-cache'
import type { Quota, UserLimits } from '../../api/access/users-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'

/** The least recently active user is forgotten first. That user's bucket has usually been refilled by then. */
const usersMax = 100_000

type Limits = Required<UserLimits>

/** A token bucket: `left` units were available at `atMs`. It is negative while the user is in debt. */
interface Bucket {
  left: number
  atMs: number
}

const rates: Readonly<Record<Quota, (limits: Limits) => readonly [perSecond: number, burst: number]>> = {
  requests: ({ requestsPerSecond, burst }) => [requestsPerSecond, burst],
  bytes: ({ bytesPerSecond }) => [bytesPerSecond, 10 * bytesPerSecond],
  // Starting a watch costs about half as much as a request.
  watchStarts: ({ requestsPerSecond, watches }) => [2 * requestsPerSecond, watches],
}

/** See `UserSession`. */
export interface UserQuotas {
  countRequest(user: string, limits: Limits): void
  charge(user: string, limits: Limits, quota: Quota, amount: number): number
  countStream(user: string, limits: Limits): () => void
}

export function createUserQuotas(clock: Pick<Clock, 'now'>, who = 'a user'): UserQuotas {
  // With `maxSize` instead of `max`, the cache allocates its memory as it fills.
  const buckets = new LRUCache<string, { [Name in Quota]?: Bucket }>({
    maxSize: usersMax,
    sizeCalculation: () => 1,
  })
  const streams = new Map<string, number>()

  function charge(user: string, limits: Limits, quota: Quota, amount: number): number {
    const [perSecond, burst] = rates[quota](limits)
    const nowMs = clock.now()
    let own = buckets.get(user)
    if (own === undefined) {
      own = {}
      buckets.set(user, own)
    }
    own[quota] ??= { left: burst, atMs: nowMs }
    const bucket = own[quota]
    bucket.left = Math.min(burst, bucket.left + ((nowMs - bucket.atMs) * perSecond) / 1000) - amount
    bucket.atMs = nowMs
    return Math.max(0, Math.ceil((-bucket.left * 1000) / perSecond))
  }

  return {
    charge,
    countRequest(user, limits) {
      const retryAfterMs = charge(user, limits, 'requests', 1)
      if (retryAfterMs === 0) return
      // A refused request is free.
      charge(user, limits, 'requests', -1)
      throw new GlynError(
        'OVERLOADED',
        `${who} may make ${limits.requestsPerSecond} requests per second. Retry in ${retryAfterMs} ms`,
        { details: { limit: 'requestsPerSecond', retryAfterMs } },
      )
    },
    countStream(user, { watches }) {
      const open = streams.get(user) ?? 0
      if (open >= watches)
        throw new GlynError(
          'OVERLOADED',
          `${who} may have ${watches} watches and streams open on a node. End some of them`,
          { details: { limit: 'watches' } },
        )
      streams.set(user, open + 1)
      let isOpen = true
      return () => {
        if (!isOpen) return
        isOpen = false
        const left = (streams.get(user) ?? 1) - 1
        if (left === 0) streams.delete(user)
        else streams.set(user, left)
      }
    },
  }
}
