// During an upgrade or a rollback, a projection may reach a node of a release that has no projections.
import { GlynError, hasCode } from '../../core/errors.ts'

/** Released nodes and clients report an unknown call only in these words, over HTTP and over the mesh. */
const unknownCall =
  /^there is no (PUT|POST) \S*\/v1\/projections\/|^projections\.\w+: the members that were asked run an older/

/** Turns such a node's refusal into a retryable error, so that the projection waits. Other errors are unchanged. */
export function explainOlderNode(error: unknown): unknown {
  if (!hasCode(error, 'INVALID_ARGUMENT') || !unknownCall.test(error.message)) return error
  return new GlynError(
    'UNAVAILABLE',
    'the node runs a release before 0.5.0, which has no projections. Upgrade all nodes.',
    { cause: error },
  )
}
