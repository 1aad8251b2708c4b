// Ends the watches of remote clients on a node that is no longer ready. Such a node may be cut off from its cluster, and
// would otherwise keep its clients on an outdated answer while other nodes have a newer one.
import { GlynError } from '../../core/errors.ts'
import type { NodeApi } from '../node-api.ts'

/**
 * Returns a check for one connection. It throws UNAVAILABLE if the node was ready at an earlier check and is not now. A client
 * that finds no better node can therefore return and stay.
 */
export function createReadinessCheck(node: Pick<NodeApi, 'readiness'>): () => void {
  let wasReady = node.readiness().isReady
  return () => {
    const { isReady, reason } = node.readiness()
    if (wasReady && !isReady)
      throw new GlynError('UNAVAILABLE', `this node is no longer ready: ${reason}. Watch on another node`)
    wasReady = isReady
  }
}
