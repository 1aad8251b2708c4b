// The reasons why a replay may answer differently than the node did at that time.
import { removedEventType } from '../../core/aggregate/system-types.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import { describeMisfit, misfitOf } from '../../core/events/upcast.ts'
import type { FullQuery } from '../../readers/query/query-declaration.ts'
import type { ReadModel } from '../../readers/query/thread/read-model/read-model.ts'
import type { CheckContext } from '../check/context.ts'
import { plural } from '../check/finding.ts'
import { Tally } from './past-filter.ts'

/** Describes the replayed events that the config cannot read. */
export function findMisfits({ history, next }: CheckContext, { filter }: FullQuery): readonly string[] {
  return history.kinds().flatMap(({ aggregateType, eventType: type, version }) => {
    const aggregate = next.aggregates.get(aggregateType)?.definition
    if (aggregate === undefined) return []
    const misfit = misfitOf(aggregate, { type, version })
    // An unknown type counts despite the filter, because it may be another name of a type that passes.
    const isReceived = passesSinceRenamed(filter, { aggregateType, type }, next.renamed)
    if (misfit === null || (misfit === 'unknown-version' && !isReceived)) return []
    return `--config does not fit the history: ${aggregateType} has ${describeMisfit(aggregate, { type, version })}`
  })
}

/** Returns the warnings that need no `--partial`, because the answer may well be right. */
export function listCaveats(
  { history, next }: CheckContext,
  query: FullQuery,
  model: ReadModel,
): readonly string[] {
  const caveats: string[] = []
  const erased = history.countErased()
  if (erased > 0) caveats.push(`the answer lacks the erased data of ${plural(erased, 'event')}`)
  if (query.takesMessages)
    caveats.push('the answer lacks the rows from onMessage, because messages are not stored')

  const shortened = new Tally()
  if (!query.handlesRemoved)
    for (const page of history.shortened()) for (const aggregate of page) shortened.add(aggregate)
  const effect =
    query.filter.eventTypes?.includes(removedEventType) === false
      ? `The query does not receive ${removedEventType}, so it still had their rows`
      : `That matters unless handle deletes their rows at ${removedEventType}`
  if (shortened.count > 0)
    caveats.push(
      `the answer lacks the events of ${plural(shortened.count, 'aggregate')} that were removed before that time (${shortened.names()}). ${effect}`,
    )

  const undefinedTypes = history.types().filter(type => !next.aggregates.has(type))
  if (undefinedTypes.length > 0)
    caveats.push(
      `the events of ${undefinedTypes.join(', ')} were not upcast, because --config has no aggregate for them`,
    )

  const attached = model.own.prepare(`select name from pragma_database_list where seq > 1 and file != ''`)
  for (const name of attached.pluck().all())
    caveats.push(`the attached database ${String(name)} has today's data, not that of the past time`)
  return caveats
}
