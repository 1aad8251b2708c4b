// Keeps a node out of a running cluster whose level is below `oldestLevel`. This release writes the formats of that level
// without asking, and the older members would exit if it refused them. So the new node exits instead, before it has voted
// or changed anything. A cluster whose members have all stopped rises to that level at its start.
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode, isGlynError, messageOf } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import { clusterTooOld, oldestLevel } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import { majorityOf } from '../../raft/quorum.ts'
import type { LocalStore } from '../../store/store.ts'
import { pause } from '../../time/waiting.ts'
import { type ClusterDescription, type ClusterNode, members } from '../cluster-state.ts'
import { foldController } from '../controller/fold-controller.ts'
import { createFinder } from '../joining/finder.ts'
import { describeMethod } from '../members/known-peers.ts'
import { removedError } from '../members/removed-peers.ts'
import { oldestLevelRow, readContacts, storedLevel } from '../node-settings.ts'

const askTimeoutMs = 5000
const pollIntervalMs = 100
/** A member that has not connected by then counts as gone. One that this node cannot dial tries again within ten seconds. */
const connectMsMax = 12_000

export interface Asking {
  readonly rpc: Pick<Rpc, 'request'>
  readonly self: ClusterNode
  readonly signal: AbortSignal
}

/**
 * `upgraded` means that the peer's cluster may be joined, and `waiting` that the peer runs this release on older data.
 * Throws STORE_FORMAT if the peer runs an older cluster, MEMBER_REMOVED, and the errors of a request.
 */
export async function checkPeerLevel(
  peerId: string,
  { rpc, self, signal }: Asking,
  ownClusterId?: string,
): Promise<'upgraded' | 'waiting'> {
  const answer = await rpc.request(peerId, describeMethod, encodeJson({}), {
    timeoutMs: askTimeoutMs,
    signal,
  })
  const { settings, nodes, levels } = decodeJson<ClusterDescription>(answer)
  const { clusterId } = settings
  if (ownClusterId !== undefined && clusterId !== ownClusterId)
    throw new GlynError('CLUSTER_MISMATCH', `${peerId} belongs to cluster ${clusterId}`)
  // Members disconnect a removed node after one round trip, so it would never get to ask for more.
  if (nodes.some(node => node.peerId === self.peerId && node.state === 'removed'))
    throw removedError(self.peerId, clusterId)
  if (levels !== undefined && levels.cluster >= oldestLevel) return 'upgraded'
  if (levels !== undefined && levels.understood > oldestLevel) return 'waiting'
  if (nodes.length === 0) throw new GlynError('UNAVAILABLE', `${peerId} has no copy of the cluster state yet`)
  throw clusterTooOld(nodes.find(node => node.peerId === peerId)?.name ?? peerId)
}

/**
 * Returns at once unless the data directory is below `oldestLevel`. It then waits until no older member can commit, and
 * locks older releases out of the directory. Throws STORE_FORMAT if one runs, MEMBER_REMOVED, and the signal's reason.
 */
export async function awaitUpgradedMembers(
  init: Asking & {
    readonly mesh: Mesh
    readonly store: LocalStore
    readonly clock: Clock
    readonly log: Log
    readonly clusterId: string
    readonly bootstrap: readonly string[]
    readonly onProgress: (text: string) => void
  },
): Promise<void> {
  const { mesh, store, clock, log, signal } = init
  if (storedLevel(store) >= oldestLevel) return
  const { others, voters } = readMembers(store, mesh.peerId)
  const waiting = new Set([mesh.peerId])
  let isUpgraded = false

  async function ask(peerId: string): Promise<void> {
    try {
      if ((await checkPeerLevel(peerId, init, init.clusterId)) === 'waiting') waiting.add(peerId)
      else isUpgraded = true
    } catch (error) {
      if (!isGlynError(error) || hasCode(error, 'STORE_FORMAT', 'MEMBER_REMOVED')) throw error
      log.debug({ peer: peerId, error: messageOf(error) }, 'cluster: a peer did not report its level')
    }
  }

  mesh.setMembers(
    others.map(({ peerId, addresses, role }) => ({ peerId, addresses, isLeaf: role === 'query' })),
  )
  const finder = createFinder({ mesh, clock, addresses: init.bootstrap, onFound() {} })
  const goneAt = clock.now() + connectMsMax
  try {
    for (let reported = ''; ; await pause(clock, pollIntervalMs, signal)) {
      signal.throwIfAborted()
      await Promise.all(mesh.connectedPeers().map(ask))
      const missing = others.filter(({ peerId }) => !waiting.has(peerId))
      const hasQuorum = voters.filter(peerId => waiting.has(peerId)).length >= majorityOf(voters.length)
      const areGone = missing.every(({ peerId }) => clock.now() >= goneAt && !mesh.isConnected(peerId))
      if (isUpgraded || (hasQuorum && areGone)) break
      const names = missing.map(({ name }) => name).join(', ')
      if (names !== reported)
        init.onProgress(
          `the data is from an older release; waiting for a majority on this one (missing: ${names})`,
        )
      reported = names
    }
  } finally {
    finder.stop()
  }
  await store.write({ partitions: [], snapshots: [], settings: oldestLevelRow })
}

/** A node whose join was interrupted has no log of the controller, and knows only its contacts. */
export function readMembers(
  store: LocalStore,
  self: string,
): { readonly others: readonly ClusterNode[]; readonly voters: readonly string[] } {
  const controller = store.recover().find(({ partition }) => partition === controllerPartition)
  const listed = members(foldController(store.log(controllerPartition), controller?.lastIndex ?? 0).state)
  const known = listed.length > 0 ? listed : readContacts(store)
  return {
    others: known.filter(({ peerId, state }) => peerId !== self && state !== 'removed'),
    voters: (controller?.configurations.at(-1)?.configuration.voters ?? []).map(peerIdOf),
  }
}
