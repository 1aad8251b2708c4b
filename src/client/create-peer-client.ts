// Creates a mesh client. The mesh code is loaded on first use, as it is for nodes.
import type { PeerClient, PeerClientOptions } from './peer-client.ts'

/** Throws PEER_UNREACHABLE if no member responds, or CLUSTER_MISMATCH if it has another scope. */
export async function createPeerClient(options: PeerClientOptions): Promise<PeerClient> {
  const { startPeerClient } = await import('./start-peer-client.ts')
  return await startPeerClient(options)
}
