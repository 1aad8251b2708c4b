// Brings the keys of other members to this node. A key is only guaranteed to be on a majority of its partition's voters.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { pause } from '../../time/waiting.ts'
import type { KeyExchange } from './key-exchange.ts'
import type { Member } from './member-methods.ts'

const pollIntervalMs = 50
/** Once majorities have answered, a connected member gets this long to answer, too. */
const stragglerMsMax = 2000
const majorityMsMax = 30_000

export interface GatherKeysInit {
  readonly self: string
  readonly exchange: Pick<KeyExchange, 'hasAgreedSince' | 'loadAll'>
  readonly clock: Clock
  readonly listMembers: () => readonly Member[]
  readonly isConnected: (peerId: string) => boolean
  /** The peer ids of the voters of each data partition. */
  readonly voterSets: () => readonly (readonly string[])[]
}

/** Resolves when this node has the key of every event that was committed before the call. Throws UNAVAILABLE if too few members answer. */
export async function gatherKeys(init: GatherKeysInit, signal: AbortSignal): Promise<void> {
  const { self, exchange, clock, isConnected } = init
  const since = clock.now()
  if (await exchange.loadAll()) return
  for (;;) {
    const missing = init
      .listMembers()
      .filter(({ peerId }) => peerId !== self && !exchange.hasAgreedSince(peerId, since))
    const missingIds = new Set(missing.map(({ peerId }) => peerId))
    const hasMajorities = init
      .voterSets()
      .every(voters => 2 * voters.filter(peerId => !missingIds.has(peerId)).length > voters.length)
    const waitMsMax = hasMajorities ? stragglerMsMax : majorityMsMax
    if (!missing.some(({ peerId }) => isConnected(peerId)) || clock.now() - since >= waitMsMax) {
      if (hasMajorities) return
      const names = missing.map(({ name }) => name).join(', ')
      throw new GlynError('UNAVAILABLE', `${names} did not answer, and may have keys that this node lacks`)
    }
    await pause(clock, pollIntervalMs, signal)
    signal.throwIfAborted()
  }
}
