// Finds the readers that receive `glyn.Removed` after a deletion although their event types leave it out. Such a reader
// compiles, and may then fail on the event's data.

import type { NotReached } from '../../api/history/erasure-reports.ts'
import { describeKind } from '../../api/readers/describe-calls.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { readsType } from '../../readers/reader.ts'
import type { ReaderView } from '../../readers/reader-view.ts'
import { groupByText } from './blocker.ts'
import type { MemberAnswers } from './member-reports.ts'

export interface UnpreparedReadersNeeds {
  readonly aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>
  readonly readers: Pick<ReaderView, 'reactions'>
}

/** Returns one warning per reader. Handlers and process managers run on the partition's leader, which must call this. */
export function warningsOfDeletion(
  { aggregates, readers }: UnpreparedReadersNeeds,
  { aggregate, answers, leader }: { aggregate: AggregateKey; answers: MemberAnswers; leader: string },
): readonly NotReached[] {
  // Retention sends the same event, so the event types of its readers already include it.
  const readsRetainedType = (filter: EventFilter): boolean =>
    [...aggregates.values()].some(
      ({ definition }) =>
        (definition.ends ?? definition.carry) !== undefined && readsType(filter, definition),
    )
  const queries = answers.flatMap(({ node, answer }) =>
    typeof answer === 'string' ? [] : answer.queries.map(query => ({ ...query, kind: 'query', node })),
  )
  const reactions = readers
    .reactions()
    .map(reaction => ({ ...reaction, kind: describeKind(reaction), node: leader }))
  return groupByText(
    [...queries, ...reactions]
      // A list of event types either names the event or keeps it out.
      .filter(({ filter, handlesRemoved }) => handlesRemoved === false && filter.eventTypes === undefined)
      .filter(({ filter }) => readsType(filter, aggregate) && !readsRetainedType(filter))
      .map(({ kind, name, node }) => ({
        node,
        text: `${kind} ${name} receives ${removedEventType} and may fail on it. Handle that event and set handlesRemoved: true in the definition, or list eventTypes in its filter`,
      })),
  )
}
