// A payment provider for the simulator. It is slow, fails before and after charging, forgets idempotency keys, and gives
// a different answer on each attempt. The run fails if it charges an order twice.
import { PermanentError, RetryAfterError } from '../../src/index.ts'
import type { SimulatedOutside } from '../../src/testing/index.ts'

interface Charge {
  readonly key: string
  readonly order: string
  /** An `unreachable` card fails even after the faults have ended. */
  readonly card: 'good' | 'declined' | 'unreachable'
}

export function createProvider(
  outside: SimulatedOutside,
  { keepsKeysMs, timeoutMs }: { readonly keepsKeysMs: number; readonly timeoutMs: number },
) {
  const { dice, pause } = outside
  const keysSinceMs = new Map<string, number>()
  const charged = new Set<string>()
  let answers = 0
  const misbehaves = (chance: number): boolean => !outside.isHealed && dice.chance(chance)

  return {
    /** Resolves with a number that no other attempt gets. */
    async charge({ key, order, card }: Charge): Promise<number> {
      const nowMs = outside.now().getTime()
      if (card === 'declined') throw new PermanentError('the card is declined')
      if (card === 'unreachable' || misbehaves(0.1)) throw new Error('the provider is down')
      // A delay of ten seconds or more is stored for the next leader.
      if (misbehaves(0.05)) throw new RetryAfterError(dice.chance(0.3) ? '10s' : '300ms')
      if (nowMs - (keysSinceMs.get(key) ?? Number.NEGATIVE_INFINITY) > keepsKeysMs) {
        outside.expect(!charged.has(order), `order ${order} is charged twice`)
        charged.add(order)
        keysSinceMs.set(key, nowMs)
      }
      await pause(misbehaves(0.5) ? dice.between(300, timeoutMs * 1.15) : dice.between(1, 100))
      if (misbehaves(0.1)) throw new Error('the connection was lost after the charge')
      answers += 1
      return answers
    },
  }
}
