// Records go straight to the members, where the DHT would only find out that it is all of them.
import type { FinalPeerEvent, KadDHT } from '@libp2p/kad-dht'
import { peerIdFromString } from '@libp2p/peer-id'

/** What kad-dht has in its classes, not in its interface. */
interface Inside {
  readonly routingTable: { readonly kBucketSize: number }
  readonly contentFetching: { peerRouting: PeerRouting }
}

interface PeerRouting {
  getClosestPeers(key: Uint8Array, options: unknown): AsyncIterable<unknown> | Iterable<unknown>
}

/**
 * A record is stored on the twenty peers that are closest to its key. To find them, `@libp2p/kad-dht` 16.4.5 asks each peer for all that it
 * knows, and dials those that are gone: a cost that grows with the square of the members, for every record. From now on it does that only
 * where there are more members than holders of a record, or none.
 */
export function putWithoutSearch(dht: KadDHT, connectedMembers: () => readonly string[]): void {
  const { contentFetching, routingTable } = dht as unknown as Inside
  const searching = contentFetching.peerRouting
  const getClosestPeers: PeerRouting['getClosestPeers'] = (key, options) => {
    const members = connectedMembers()
    if (members.length === 0 || members.length > routingTable.kBucketSize)
      return searching.getClosestPeers(key, options)
    return members.map(
      (peerId): Pick<FinalPeerEvent, 'name' | 'peer'> => ({
        name: 'FINAL_PEER',
        peer: { id: peerIdFromString(peerId), multiaddrs: [] },
      }),
    )
  }
  // Only for records: the search that fills the routing table stays as it is.
  contentFetching.peerRouting = Object.assign(Object.create(searching), { getClosestPeers })
}
