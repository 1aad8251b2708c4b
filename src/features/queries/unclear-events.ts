// While an aggregate's file does not load, its `upcast` is unknown, so any of its events may have a type that a filter
// lists. A query must wait at such an event, because skipping it would be irreversible (G4).

import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { StoredPage } from '../../pubsub/event-router.ts'
import type { EventKind } from '../../pubsub/kind-table.ts'

export interface AggregateFiles {
  readonly aggregates: Pick<ReadonlyMap<string, unknown>, 'has'>
  /** One line per aggregate file that failed to load. Such a file may define any type that is not loaded. */
  aggregateProblems(): readonly string[]
}

export const isUnclear = (
  files: AggregateFiles,
  { aggregateTypes, eventTypes }: EventFilter,
  { aggregateType, type }: EventKind,
): boolean =>
  files.aggregateProblems().length > 0 &&
  eventTypes?.includes(type) === false &&
  (aggregateTypes?.includes(aggregateType) ?? !isSystemType(aggregateType)) &&
  !isSystemType(type) &&
  !files.aggregates.has(aggregateType)

/** Ends the page before the first entry with an unclear event. Throws if no event precedes that entry. */
export function untilUnclear<Page extends StoredPage>(
  files: AggregateFiles,
  filter: EventFilter,
  page: Page,
): Page {
  const unclear = page.events.find(event => isUnclear(files, filter, event))
  if (unclear === undefined) return page
  const events = page.events.filter(({ index }) => index < unclear.index)
  const last = events.at(-1)
  if (last === undefined)
    throw new Error(
      `the current name of ${unclear.type} of ${unclear.aggregateType} cannot be determined: ${files.aggregateProblems()[0]}`,
    )
  return { ...page, events, throughIndex: last.index }
}
