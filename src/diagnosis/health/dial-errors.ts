// What this node knows about why it does not reach other members.
import { describeDialError } from '../../mesh/dialling/dial-error.ts'
import { memberStatuses } from '../node-status.ts'
import type { StatusSources } from '../status-sources.ts'

export const isLeaf = ({ state, self }: StatusSources): boolean => state.nodes.get(self)?.role === 'query'

/** Whether this node reaches nobody who could tell it about the cluster. The fault is then likely to be its own. */
export const isCutOff = (sources: StatusSources): boolean =>
  !memberStatuses(sources).some(
    ({ peerId, role, reachable }) =>
      peerId !== sources.self && reachable && (role === 'full' || !isLeaf(sources)),
  )

/**
 * Describes one failed dial of these members, preferably one that names its fix. With `advised`, it ignores the others,
 * which say little more than that the member is down.
 */
export function findDialError(
  { state, dialErrorOf }: StatusSources,
  peerIds: readonly string[],
  which: 'any' | 'advised',
): string | undefined {
  const advised = peerIds.find(peerId => dialErrorOf(peerId)?.hasAdvice)
  const peerId = advised ?? (which === 'any' ? peerIds.find(dialErrorOf) : undefined)
  const error = peerId === undefined ? undefined : dialErrorOf(peerId)
  return error && describeDialError(`node ${state.nodes.get(peerId ?? '')?.name ?? peerId}`, error)
}
