// The filter with which reactions and consumers read the log.
import type { EventFilter } from '../../core/event-filter.ts'
import type { ReactionEnvironment } from './reaction.ts'

/** Selects all event types if an aggregate's code is not loaded, because their former names are then unknown. */
export function readFilter(
  filter: EventFilter,
  { whyUnread }: Pick<ReactionEnvironment, 'whyUnread'>,
): EventFilter {
  const { aggregateTypes } = filter
  const isUnread = aggregateTypes?.some(type => whyUnread?.(type) !== undefined) === true
  return isUnread ? { aggregateTypes } : filter
}
