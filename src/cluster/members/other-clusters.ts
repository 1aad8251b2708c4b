// Detects a second cluster that was formed by mistake. A node that loses its disk and is started alone begins a second
// history without any visible error. Members therefore probe the addresses of a missing member, and notify a newer
// cluster that they find there. Clusters that meet in any other way, as after a restore, continue and report each other.

import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import { isLoopbackAddress } from '../../mesh/listen-address.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import { repeat } from '../../time/waiting.ts'
import { type ClusterNode, type ClusterSettings, type ClusterState, members } from '../cluster-state.ts'
import { createFinder, type Finder } from '../joining/finder.ts'

const pollIntervalMs = 1000
/** The maximum number of other clusters to log. Each is logged once. */
const loggedMax = 1000

/** Describes a missing member to a node of another cluster that answers at its address. */
export interface Replaced {
  readonly peerId: string
  readonly name: string
  /** The topic of the member's cluster. A cluster with another topic is assumed to be intentional. */
  readonly topic: string
}

/** A node of another cluster. */
export interface ForeignNode extends Side {
  readonly name: string
}

export interface OtherClusters {
  /** Starts probing the addresses of missing members. */
  start(): void
  stop(): void
  /** Handles a hello from a node of another cluster, and returns the error to answer with. */
  onHello(other: {
    readonly clusterId: string
    readonly topic: string | undefined
    readonly node: ClusterNode
    readonly replaced?: Replaced | undefined
  }): GlynError
  /** Handles the error that `onHello` has returned on another node. */
  onMismatch(peerId: string, error: GlynError): void
  /** The nodes of other clusters that this node has met, and is still connected to. */
  foreignNodes(): readonly ForeignNode[]
  /** The error with which this cluster refuses commands, or null if it accepts them. */
  refusal(): GlynError | null
  /** Calls the listener when this node finds out that it must refuse. */
  onRefusal(listener: () => void): void
  /** Confirms that this cluster is intended, so that it accepts commands again. Resolves when that is stored. */
  keep(): Promise<void>
}

/** The durable record that this node formed a second cluster, so that a restart does not hide the mistake. */
export interface SecondCluster {
  readonly reason: () => string | undefined
  readonly remember: (reason: string) => Promise<void>
  readonly keep: () => Promise<void>
}

export function createOtherClusters(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  readonly settings: () => ClusterSettings | undefined
  /** Whether this node formed its cluster alone, because it knew no other node. */
  readonly hasFormedAlone: () => boolean
  readonly secondCluster: SecondCluster
  /**
   * Called when another peer answers at a member's address. Resolves with whether that peer was notified. A peer that
   * is still starting must be notified again.
   */
  readonly onReplaced: (peerId: string, replaced: Replaced) => Promise<boolean>
}): OtherClusters {
  const { mesh, clock, log, state } = init
  const finders = new Map<string, Finder>()
  const logged = new Set<string>()
  /** The peers that were notified on their current connection, or are being notified. */
  const notified = new Set<string>()
  const foreign = new Map<string, ForeignNode>()
  const reason = init.secondCluster.reason()
  let refusal = reason === undefined ? null : new GlynError('CLUSTER_MISMATCH', reason)
  if (refusal !== null) log.error({}, `cluster: ${refusal.message}`)
  const listeners: (() => void)[] = []
  let stop = (): void => {}

  async function notify(peerId: string, { peerId: missing, name }: ClusterNode): Promise<void> {
    const topic = init.settings()?.topic
    if (topic === undefined || peerId === missing || state().nodes.has(peerId)) return
    notified.add(peerId)
    if (!(await init.onReplaced(peerId, { peerId: missing, name, topic }))) notified.delete(peerId)
  }

  function poll(): void {
    for (const peerId of notified) if (!mesh.isConnected(peerId)) notified.delete(peerId)
    for (const peerId of foreign.keys()) if (!mesh.isConnected(peerId)) foreign.delete(peerId)
    const missing = members(state()).filter(
      ({ peerId }) => peerId !== mesh.peerId && !mesh.isConnected(peerId),
    )
    for (const [peerId, finder] of finders) {
      if (missing.some(node => node.peerId === peerId)) continue
      finder.stop()
      finders.delete(peerId)
    }
    for (const node of missing) {
      const known = finders.get(node.peerId)
      for (const found of known?.peers() ?? []) if (!notified.has(found)) void notify(found, node)
      if (known !== undefined) continue
      const finder = createFinder({
        mesh,
        clock,
        addresses: node.addresses.map(address => address.replace(/\/p2p\/[^/]+$/, '')),
        onFound: found => void notify(found, node),
      })
      finders.set(node.peerId, finder)
    }
  }

  return {
    start() {
      stop = repeat(clock, pollIntervalMs, poll)
    },
    stop() {
      stop()
      for (const finder of finders.values()) finder.stop()
    },
    onHello({ clusterId: theirs, topic: theirTopic, node, replaced }) {
      const { clusterId: ours = '', topic } = init.settings() ?? {}
      if (replaced !== undefined && state().nodes.size === 0 && init.hasFormedAlone())
        return new GlynError(
          'UNAVAILABLE',
          'this node is starting, and does not know yet whether it is alone',
        )
      const isSecond = state().nodes.size === 1 && init.hasFormedAlone() && isOlder(theirs, ours)
      if (replaced !== undefined && replaced.topic === topic && isSecond && refusal === null) {
        const { addresses } = node
        // Prefer a routable address, because the other node may be on another machine.
        const address = addresses.find(one => !isLoopbackAddress(one)) ?? addresses[0] ?? '<its address>'
        refusal = new GlynError(
          'CLUSTER_MISMATCH',
          `this node accepts no commands: it was started alone and formed cluster ${ours}, but it replaces ` +
            `${replaced.name} (${replaced.peerId}) of the older cluster ${theirs}. To join that cluster, empty ` +
            `the data directory and start with --bootstrap ${address}. To keep the new cluster, run "glyn-node ` +
            'keep-cluster" here',
          { details: { ours, theirs } },
        )
        log.error({ ours, theirs, peer: node.peerId }, `cluster: ${refusal.message}`)
        init.secondCluster.remember(refusal.message).catch((error: unknown) => {
          log.warn(
            { error: String(error), fault: faultOf(error) },
            'cluster: could not save that this node has formed a second cluster; after a restart it accepts commands until the older cluster contacts it',
          )
        })
        for (const listener of listeners) listener()
      } else if (!logged.has(theirs) && logged.size < loggedMax) {
        logged.add(theirs)
        log.warn(
          { ours, theirs, peer: node.peerId, name: node.name },
          'cluster: a node of another cluster is in contact with this one; two clusters do not merge',
        )
      }
      const isReported = refusal === null && (theirTopic ?? replaced?.topic) === topic
      if (isReported) foreign.set(node.peerId, { clusterId: theirs, peerId: node.peerId, name: node.name })
      const name = isReported ? (state().nodes.get(mesh.peerId)?.name ?? mesh.peerId) : undefined
      return otherCluster(
        { clusterId: ours, peerId: mesh.peerId, name },
        { clusterId: theirs, peerId: node.peerId },
        refusal === null ? '' : `; node ${mesh.peerId} was started alone, and no longer accepts commands`,
      )
    },
    onMismatch(peerId, { details }) {
      const { ours: clusterId, name } = (details ?? {}) as { readonly ours?: string; readonly name?: string }
      if (clusterId !== undefined && name !== undefined) foreign.set(peerId, { clusterId, peerId, name })
      else foreign.delete(peerId)
    },
    foreignNodes: () => (refusal === null ? [...foreign.values()] : []),
    refusal: () => refusal,
    onRefusal: listener => void listeners.push(listener),
    async keep() {
      await init.secondCluster.keep()
      refusal = null
      foreign.clear()
    },
  }
}

interface Side {
  readonly clusterId: string
  readonly peerId: string
  /** Present if both clusters should report the meeting. */
  readonly name?: string | undefined
}

export const otherCluster = (ours: Side, theirs: Side, more = ''): GlynError =>
  new GlynError(
    'CLUSTER_MISMATCH',
    `node ${ours.peerId} belongs to cluster ${ours.clusterId}, node ${theirs.peerId} to cluster ${theirs.clusterId}; ` +
      `two clusters do not merge: start one of the nodes with an empty data directory to join the other${more}`,
    { details: { ours: ours.clusterId, theirs: theirs.clusterId, name: ours.name } },
  )

/** Cluster ids start with their creation time (UUID version 7). Ids of any other form cannot be ordered. */
const isOlder = (a: string, b: string): boolean => isDated(a) && isDated(b) && a < b
const isDated = (id: string): boolean => /^[0-9a-f]{8}-[0-9a-f]{4}-7/.test(id)
