// What a node tells its servers and clients about its cluster, so that no client mixes two clusters.
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { clustersOf, concealIdentity, identifyHistory } from '../../core/history/history-identity.ts'
import { mistakenMark } from '../http/media-types.ts'
import type { NodeApi } from '../node-api.ts'

export interface ClusterStanding {
  /** See {@link nameCluster}. */
  name(): string
  /** Whether this node knows that it formed a second cluster by mistake. */
  isMistaken(): boolean
  /** Calls the listener when the node finds that out. */
  onMistaken(listener: () => void): void
  /** The calls without the guard of a mistaken cluster, so that an operator can save what the node has. */
  readonly forOperator: Partial<NodeApi>
}

export const standingField = Symbol('standing')

export const standingOf = (node: NodeApi | null): ClusterStanding | undefined =>
  (node as { readonly [standingField]?: ClusterStanding } | null)?.[standingField]

/**
 * Returns the cluster's id, followed by those of the clusters that it was restored from, or else `mistaken <id>`. The ids
 * are concealed, because any caller may see them.
 */
export function nameCluster(settings: ClusterSettings, isMistaken: boolean): string {
  const { clusterId, restoredFrom } = settings
  const ids = isMistaken
    ? [mistakenMark, clusterId]
    : [...clustersOf(identifyHistory(settings)), restoredFrom?.clusterId ?? clusterId]
  return concealIdentity([...new Set(ids)].join(' '))
}

/** Clients of every release ask another node after UNAVAILABLE. */
export const mistakenClusterError = (): GlynError =>
  new GlynError(
    'UNAVAILABLE',
    'this node formed a second cluster by mistake, and serves its data only on its control socket. Use another node, and run "glyn-node status" on this one for the fix',
    { details: { isMistaken: true } },
  )

/** Whether the error may be that of a mistaken cluster, which refuses commands with CLUSTER_MISMATCH. */
export const isFromMistakenCluster = (error: unknown): boolean =>
  hasCode(error, 'CLUSTER_MISMATCH') ||
  (hasCode(error, 'UNAVAILABLE') && Object(error.details).isMistaken === true)
