// A circuit breaker for a client's connections to members. Dialling a dead machine, or calling over its stale
// connection, takes seconds. The client avoids repeating that wait while other members could respond.
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { within } from '../time/waiting.ts'

/** An intercontinental connection takes about a second. */
const patienceMs = 1500
/** How long an unreachable or unresponsive member is skipped. */
const cooldownMs = 2000

export interface ReachMembers {
  /** Resolves when the member is connected. Throws PEER_UNREACHABLE, immediately during a cooldown. */
  to(peerId: string): Promise<void>
  answered(peerId: string): void
  /** Records a timeout. The cooldown starts only after sustained silence, because callers may use short timeouts. */
  silent(peerId: string, askedAtMs: number): void
}

export function createReachMembers(init: {
  readonly clock: Clock
  readonly isConnected: (peerId: string) => boolean
  /** Tries the member's addresses, with a deadline. */
  readonly dial: (peerId: string) => Promise<void>
}): ReachMembers {
  const { clock, isConnected, dial } = init
  const cooldownUntil = new Map<string, number>()
  /** For each member, the time of the first request since its last response. */
  const silentSince = new Map<string, number>()
  const dials = new Map<string, { readonly result: Promise<void>; readonly beganMs: number }>()

  const unreachable = (peerId: string, cause?: unknown): GlynError =>
    new GlynError('PEER_UNREACHABLE', `${peerId} cannot be reached from here`, { cause })

  function dialOnce(peerId: string): { readonly result: Promise<void>; readonly beganMs: number } {
    const found = dials.get(peerId)
    if (found !== undefined) return found
    const result = dial(peerId).finally(() => dials.delete(peerId))
    result.catch(() => cooldownUntil.set(peerId, clock.now() + cooldownMs))
    const begun = { result, beganMs: clock.now() }
    dials.set(peerId, begun)
    return begun
  }

  return {
    async to(peerId) {
      if (clock.now() < (cooldownUntil.get(peerId) ?? 0)) throw unreachable(peerId)
      if (isConnected(peerId)) return
      const { result, beganMs } = dialOnce(peerId)
      const leftMs = beganMs + patienceMs - clock.now()
      const isThere =
        leftMs > 0 &&
        (await within(
          clock,
          leftMs,
          result.then(() => true),
        )) === true
      if (!isThere) throw unreachable(peerId)
    },
    answered(peerId) {
      cooldownUntil.delete(peerId)
      silentSince.delete(peerId)
    },
    silent(peerId, askedAtMs) {
      const since = silentSince.get(peerId) ?? askedAtMs
      silentSince.set(peerId, since)
      if (clock.now() - since >= patienceMs) cooldownUntil.set(peerId, clock.now() + cooldownMs)
    },
  }
}
