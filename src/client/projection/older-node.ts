// During an upgrade or a rollback, a projection may reach a node of a release that has no projections.

import { GlynError } from '../../core/errors.ts'
import { isRefusalOf, isUnsupportedPrefix } from '../../core/foreign-texts/older-releases.ts'

/** Turns the refusal of a node, or of a leader that it has asked, into a retryable error, so that the projection waits. */
export function explainOlderNode(error: unknown): unknown {
  const unavailable = (text: string): GlynError => new GlynError('UNAVAILABLE', text, { cause: error })
  if (isRefusalOf(error, 'projectionRoute'))
    return unavailable('the node runs a release before 0.5.0, which has no projections. Upgrade all nodes.')
  if (isUnsupportedPrefix(error, 'projections.'))
    return unavailable(
      'the leader of a partition is still starting, or runs a release before 0.5.0. If this continues, upgrade all nodes.',
    )
  return error
}
