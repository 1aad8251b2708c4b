// Counts the requests and open streams of each user on this node. All JWTs of a user share the counts.
import { LRUCache } from 'lru-cache'
import type { UserLimits } from '../../api/users-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'

/** The least recently active user is forgotten first. That user's bucket has usually been refilled by then. */
const usersMax = 100_000

/** A token bucket: `left` requests were available at `atMs`. */
interface Bucket {
  left: number
  atMs: number
}

export interface UserQuotas {
  countRequest(user: string, limits: UserLimits): void
  /** Counts work that is already being done. The user's next requests are refused until the rate has paid for it. */
  charge(user: string, limits: UserLimits, requests: number): void
  countStream(user: string, limits: UserLimits): () => void
}

export function createUserQuotas(clock: Pick<Clock, 'now'>): UserQuotas {
  // With `maxSize` instead of `max`, the cache allocates its memory as it fills.
  const buckets = new LRUCache<string, Bucket>({ maxSize: usersMax, sizeCalculation: () => 1 })
  const streams = new Map<string, number>()

  function refilled(user: string, { requestsPerSecond, burst }: UserLimits): Bucket {
    const nowMs = clock.now()
    let bucket = buckets.get(user)
    if (bucket === undefined) {
      bucket = { left: burst, atMs: nowMs }
      buckets.set(user, bucket)
    }
    bucket.left = Math.min(burst, bucket.left + ((nowMs - bucket.atMs) * requestsPerSecond) / 1000)
    bucket.atMs = nowMs
    return bucket
  }

  return {
    charge(user, limits, requests) {
      refilled(user, limits).left -= requests
    },
    countRequest(user, limits) {
      const { requestsPerSecond } = limits
      const bucket = refilled(user, limits)
      if (bucket.left >= 1) {
        bucket.left -= 1
        return
      }
      const retryAfterMs = Math.ceil(((1 - bucket.left) * 1000) / requestsPerSecond)
      throw new GlynError(
        'OVERLOADED',
        `a user may make ${requestsPerSecond} requests per second. Retry in ${retryAfterMs} ms`,
        { details: { limit: 'requestsPerSecond', retryAfterMs } },
      )
    },
    countStream(user, { watches }) {
      const open = streams.get(user) ?? 0
      if (open >= watches)
        throw new GlynError(
          'OVERLOADED',
          `a user may have ${watches} watches and streams open on a node. End some of them`,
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
