// Decides whether this node relays a connection for another peer.
import type { Clock } from '../../core/clock.ts'
import type { Mesh, RelayCheck } from '../mesh.ts'
import { isDirect, type RelayRequest, type Wiring } from './wiring.ts'

export interface RelayRules extends Pick<Mesh, 'setRelayCheck'> {
  /** Must be called whenever a link comes up, goes down, or changes between direct and relayed. */
  onLinkChange(peerId: string): void
  /** Resolves with the reason for a refusal, or undefined if the connection may be relayed. */
  refusalOf(from: string, request: RelayRequest): Promise<string | undefined>
}

export function createRelayRules(init: {
  readonly wiring: Pick<Wiring, 'isUp' | 'isAllowed' | 'relayOf'>
  readonly clock: Clock
  readonly isMember: (peerId: string) => boolean
}): RelayRules {
  const { wiring, clock } = init
  const directSinceMs = new Map<string, number>()
  let check: RelayCheck | undefined
  return {
    setRelayCheck(next) {
      check = next
    },
    onLinkChange(peerId) {
      if (isDirect(wiring, peerId)) directSinceMs.set(peerId, clock.now())
      else directSinceMs.delete(peerId)
    },
    async refusalOf(from, { to, dialledMs }) {
      const dialledAtMs = clock.now() - dialledMs
      const areDirect = (): boolean => isDirect(wiring, from) && isDirect(wiring, to)
      // The check takes time, in which a link may change.
      const isKnown = init.isMember(to) || (areDirect() && (await check?.(from, to)) === true && areDirect())
      // A chain of relays could form a cycle, so both halves must be direct.
      if (!wiring.isAllowed(from) || wiring.relayOf(from) !== undefined)
        return 'it does not accept the caller'
      if (to === from || !isKnown) return 'it does not know that peer as a member'
      const sinceMs = directSinceMs.get(to)
      if (sinceMs === undefined) return 'it has no direct connection to that peer either'
      if (sinceMs > dialledAtMs) return 'that peer has only just connected'
      return undefined
    },
  }
}
