// Decides which peers may connect. It is consulted in both directions, as soon as libp2p knows the peer id.
import type { ConnectionGater, PeerId } from '@libp2p/interface'

export interface Gate {
  isAllowed(peerId: string): boolean
  set(isAllowed: (peerId: string) => boolean): void
  readonly gater: ConnectionGater
}

export function createGate(): Gate {
  let isAllowed: (peerId: string) => boolean = () => true
  const denies = (peerId: PeerId): boolean => !isAllowed(peerId.toString())
  return {
    isAllowed: peerId => isAllowed(peerId),
    set: next => {
      isAllowed = next
    },
    gater: {
      denyDialPeer: denies,
      denyOutboundEncryptedConnection: denies,
      denyInboundEncryptedConnection: denies,
    },
  }
}
