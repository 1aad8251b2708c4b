// The filter with which reactions and consumers read the log.
import type { EventFilter } from '../../../core/events/event-filter.ts'
import type { ReactionEnvironment } from '../reaction.ts'

/** Selects all event types if an aggregate's code is not loaded, because their former names are then unknown. */
export function readFilter(
  filter: EventFilter,
  { whyUnread }: Pick<ReactionEnvironment, 'whyUnread'>,
): EventFilter {
  const { aggregateTypes } = filter
  if (aggregateTypes === undefined) return whyUnread() === undefined ? filter : {}
  return aggregateTypes.some(type => whyUnread(type) !== undefined) ? { aggregateTypes } : filter
}
