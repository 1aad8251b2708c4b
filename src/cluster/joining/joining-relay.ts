// Decides for whom a joining node relays. Joining needs a quorum, and voters behind NAT may have none until the
// replacement of their only relay connects them again.
import { isGlynError } from '../../core/errors.ts'
import { decodeJson } from '../../core/json/json.ts'
import type { Log } from '../../core/log.ts'
import type { RelayCheck } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { ClusterDescription, ClusterSettings } from '../cluster-state.ts'
import { describeMethod } from '../members/known-peers.ts'

const describeMsMax = 3000

const lists = ({ nodes }: ClusterDescription, peerId: string): boolean =>
  nodes.some(node => node.peerId === peerId && node.state !== 'removed')

/** Accepts two peers that report the same cluster and list each other. Both are asked again for each connection. */
export function createJoiningRelayCheck(init: {
  readonly rpc: Pick<Rpc, 'request'>
  readonly log: Log
  /** Undefined until this node belongs to a cluster. From then on, it relays only to its members. */
  readonly settings: () => ClusterSettings | undefined
}): RelayCheck {
  const { rpc, log } = init

  async function describe(peerId: string): Promise<ClusterDescription | undefined> {
    try {
      const answer = await rpc.request(peerId, describeMethod, new Uint8Array(), { timeoutMs: describeMsMax })
      return decodeJson<ClusterDescription>(answer)
    } catch (error) {
      if (!isGlynError(error)) throw error
      log.debug({ peer: peerId, error: String(error) }, 'cluster: a peer did not describe its cluster')
      return undefined
    }
  }

  return async (from, to) => {
    if (init.settings() !== undefined) return false
    const [caller, target] = await Promise.all([describe(from), describe(to)])
    if (caller === undefined || target === undefined) return false
    return caller.settings.clusterId === target.settings.clusterId && lists(caller, to) && lists(target, from)
  }
}
