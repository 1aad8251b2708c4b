// During an upgrade or a rollback, a projection may reach a node of a release that has no projections.
import { GlynError, hasCode } from '../../core/errors.ts'

/** Released nodes and clients report an unknown call only in these words, over HTTP and over the mesh. */
const unknownCall =
  /^there is no (PUT|POST) \S*\/v1\/projections\/|^projections\.\w+: the members that were asked run an older/

/** The node has asked the leader of a partition, which does not serve the method. */
const unknownToLeader = /rpc method is "projections\./

/** Turns such a refusal into a retryable error, so that the projection waits. Other errors are unchanged. */
export function explainOlderNode(error: unknown): unknown {
  if (!hasCode(error, 'INVALID_ARGUMENT')) return error
  const unavailable = (text: string): GlynError => new GlynError('UNAVAILABLE', text, { cause: error })
  if (unknownCall.test(error.message))
    return unavailable('the node runs a release before 0.5.0, which has no projections. Upgrade all nodes.')
  if (unknownToLeader.test(error.message))
    return unavailable(
      'the leader of a partition is still starting, or runs a release before 0.5.0. If this continues, upgrade all nodes.',
    )
  return error
}
