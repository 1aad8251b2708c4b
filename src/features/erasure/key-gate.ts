// Blocks a change of a group's voters until the new voters have the keys, because an event is useless without its key.
import type { Clock } from '../../core/clock.ts'
import type { KeyExchange } from './key-exchange.ts'

export interface KeyGate {
  /**
   * Called by the leader before each change of voters. Returns true if, during this leadership, it has compared keys
   * with a majority of the current voters and then with a majority of the new ones. The first step gives it the key of
   * every acknowledged event.
   */
  mayChange(
    partition: number,
    voters: { readonly now: readonly string[]; readonly next: readonly string[] },
  ): boolean
  /** Called when this node starts or stops leading the partition. */
  roleChanged(partition: number, isLeader: boolean): void
}

export function createKeyGate(init: {
  readonly self: string
  readonly exchange: Pick<KeyExchange, 'hasAgreedSince'>
  readonly clock: Clock
  /** Whether any subjects exist. Without them, nothing is blocked. */
  readonly isUsed: () => boolean
}): KeyGate {
  const { self, exchange, clock } = init
  /** When this node began to lead each partition, and since when it has had all of its keys. */
  const led = new Map<number, { readonly since: number; completeSince: number | undefined }>()

  const hasMajority = (voters: readonly string[], since: number): boolean => {
    const agreed = voters.filter(peerId => peerId === self || exchange.hasAgreedSince(peerId, since))
    return 2 * agreed.length > voters.length
  }

  return {
    mayChange(partition, { now, next }) {
      if (!init.isUsed()) return true
      const leadership = led.get(partition)
      if (leadership === undefined) return false
      if (leadership.completeSince === undefined && hasMajority(now, leadership.since)) {
        leadership.completeSince = clock.now()
      }
      return leadership.completeSince !== undefined && hasMajority(next, leadership.completeSince)
    },
    roleChanged(partition, isLeader) {
      if (!isLeader) led.delete(partition)
      else if (!led.has(partition)) led.set(partition, { since: clock.now(), completeSince: undefined })
    },
  }
}
