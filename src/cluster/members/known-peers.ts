// The peers that this node treats as members: those in the controller's log, and those that a member or the operator
// vouches for. After a long downtime, a node's log may end before the current leaders joined.

import type { Clock } from '../../core/clock.ts'
import { decodeJson } from '../../core/json/json.ts'
import type { Log } from '../../core/log.ts'
import { routine } from '../../core/text/terminal-hints.ts'
import type { Mesh, PeerAddress } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { ClusterNode } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'

export const helloMethod = 'cluster.hello'
export const describeMethod = 'cluster.describe'
const vouchTimeoutMs = 1000
/** The minimum interval between inquiries about one unknown peer. */
const inquiryIntervalMs = 1000
/** The maximum number of unknown peers to remember. The list is cleared when it is full. */
const unknownPeersMax = 1000

export interface KnownPeers {
  /** Records a peer's own description, whose addresses are newer than the log's. Unknown peers are ignored. */
  record(node: ClusterNode): void
  /** Records the nodes that a member listed, before this node's copy of the log has arrived. */
  learn(nodes: readonly ClusterNode[]): void
  /** Trusts a peer that the operator configured. */
  trust(peerId: string): void
  /**
   * Whether the peer is a member, or a member or the operator vouches for it. For an unknown peer, it starts an inquiry
   * that later calls benefit from.
   */
  maySpeak(peerId: string): boolean
  /** Returns all known addresses of all members other than this node. */
  addresses(): readonly PeerAddress[]
}

export function createKnownPeers(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly controller: Pick<ControllerLog, 'state'>
  readonly onChange: () => void
}): KnownPeers {
  const { mesh, rpc, clock, log, controller } = init
  const reported = new Map<string, ClusterNode>()
  const trusted = new Set<string>()
  /** The time of the last inquiry about each unknown peer. */
  const unknownPeers = new Map<string, number>()

  const isKnown = (peerId: string): boolean => {
    const node = controller.state().nodes.get(peerId)
    return node === undefined ? reported.has(peerId) || trusted.has(peerId) : node.state !== 'removed'
  }

  function maybeAskAbout(peerId: string): void {
    const now = clock.now()
    if (now - (unknownPeers.get(peerId) ?? Number.NEGATIVE_INFINITY) < inquiryIntervalMs) return
    if (unknownPeers.size >= unknownPeersMax) unknownPeers.clear()
    unknownPeers.set(peerId, now)
    const others = mesh.connectedPeers().filter(other => other !== peerId && isKnown(other))
    for (const other of others) {
      rpc.request(other, describeMethod, new Uint8Array(), { timeoutMs: vouchTimeoutMs }).then(
        answer => {
          const { nodes } = decodeJson<{
            readonly nodes: readonly ClusterNode[]
          }>(answer)
          const node = nodes.find(one => one.peerId === peerId && one.state !== 'removed')
          if (node === undefined) return
          log.info({ peer: peerId, vouchedBy: other, ...routine }, 'cluster: discovered a new member')
          reported.set(peerId, node)
          unknownPeers.delete(peerId)
          init.onChange()
        },
        (error: unknown) => {
          log.debug(
            { peer: peerId, asked: other, error: String(error) },
            'cluster: could not confirm that a peer is a member',
          )
        },
      )
    }
  }

  return {
    record(node) {
      if (!isKnown(node.peerId)) return
      reported.set(node.peerId, node)
      init.onChange()
    },
    learn(nodes) {
      for (const node of nodes) if (node.state !== 'removed') reported.set(node.peerId, node)
      init.onChange()
    },
    trust: peerId => trusted.add(peerId),
    maySpeak(peerId) {
      // A joining node knows no members yet, so it accepts every peer.
      if (isKnown(peerId) || controller.state().nodes.size === 0) return true
      if (!controller.state().nodes.has(peerId)) maybeAskAbout(peerId)
      return false
    },
    addresses() {
      const nodes = new Map<string, ClusterNode>(reported)
      for (const [peerId, node] of controller.state().nodes) {
        const addresses = [...new Set([...(reported.get(peerId)?.addresses ?? []), ...node.addresses])]
        nodes.set(peerId, { ...node, addresses })
      }
      return [...nodes.values()]
        .filter(({ peerId, state }) => peerId !== mesh.peerId && state !== 'removed')
        .map(({ peerId, addresses, role }) => ({ peerId, addresses, isLeaf: role === 'query' }))
    },
  }
}
