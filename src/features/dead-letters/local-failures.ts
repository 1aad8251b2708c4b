// Lists, retries, parks and drops the failed events that only this node knows: those of its queries, and those of the
// handlers, process managers and consumers in the partitions that it leads.

import type { NodeApi } from '../../api/node-api.ts'
import { letterOfEntry, letterOfEvent } from '../../api/readers/dead-letters.ts'
import type {
  DeadLetter,
  Failure,
  FailureOutcome,
  FailureSelection,
  FailuresOf,
} from '../../api/readers/failures-api.ts'
import { aggregateNameOfRow } from '../../core/aggregate/aggregate-name.ts'
import { hasCode } from '../../core/errors.ts'
import { type EventFilter, toStoredFilter } from '../../core/events/event-filter.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Position } from '../../core/history/position.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { FailingEvent } from '../../readers/dead-letters/parked-events.ts'
import type { LeaderReader, QueryReader, ReaderView } from '../../readers/reader-view.ts'
import type { EventUpcaster } from '../../readers/upcast-events.ts'
import type { EventPage } from '../../store/event-page.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { ReadBudget } from '../../time/read-budget.ts'

/** The number of events scanned to count blocked aggregates. It is small enough to keep the call fast. */
const behindEventsMax = 2000
const pageEvents = 500
/** A page may contain no matching event, so the number of pages is limited too. */
const behindPagesMax = 100

export type FailureAction = 'retry' | 'park' | 'drop'
/** A failure as one node sees it. */
type OwnFailure = Omit<Failure, 'nodes'>
export type Handled = Omit<FailureOutcome, 'silent' | 'nodes'>
export interface OwnFailures extends Omit<FailuresOf, 'failures'> {
  readonly failures: readonly OwnFailure[]
}

/** The fields by which a failure can be selected. */
type Selectable = Pick<FailingEvent, 'event' | 'aggregate'> & { readonly entry?: string }

export const nothingHandled: Handled = { handled: 0, dropped: 0, failed: [] }

export interface LocalFailuresNeeds {
  readonly readBudget: ReadBudget
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly upcaster: Pick<EventUpcaster, 'renamed'>
  readonly readers: Pick<ReaderView, 'queries' | 'reactions' | 'consumers'>
  readonly node: { readonly queries: Pick<NodeApi['queries'], 'parked' | 'retryParked' | 'dropParked'> }
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

/** Returns the readers that have failures on this node, with at most `limit` parked entries each. */
export async function listLocalFailures(
  needs: LocalFailuresNeeds,
  limit: number,
): Promise<readonly OwnFailures[]> {
  const { readers } = needs
  const consumers = await readers.consumers('cached')
  const all = await Promise.all([
    ...readers.queries().map(query => failuresOfQuery(needs, query, limit)),
    ...[...readers.reactions(), ...consumers].map(reader => failuresOfLeaderReader(needs, reader, limit)),
  ])
  return all.filter(({ total }) => total > 0)
}

async function failuresOfQuery(
  needs: LocalFailuresNeeds,
  query: QueryReader,
  limit: number,
): Promise<OwnFailures> {
  const { kind, name, serving, status } = query
  const found = await Promise.all(
    query
      .failing()
      .map(async ({ partition, afterIndex, message, stack, time, attempts }): Promise<OwnFailure[]> => {
        const row = await firstEventAfter(needs, { partition, index: afterIndex }, serving?.filter)
        if (row === undefined) return []
        const behind = await countBlocked(needs, { ...row, ...selectableOf(row) }, serving?.filter)
        return [
          { ...selectableOf(row), what: row.type, state: 'failing', message, stack, time, attempts, behind },
        ]
      }),
  )
  const failing = found.flat()
  const parkedCount = status.parked + status.held
  const parked = parkedCount === 0 ? [] : await parkedInQuery(needs, name, limit)
  return { kind, name, total: failing.length + parkedCount, failures: [...failing, ...parked.map(asFailure)] }
}

/** Returns nothing for a query that fails to load. Its status gives the reason, and the other queries are still listed. */
async function parkedInQuery(
  { node }: LocalFailuresNeeds,
  name: string,
  limit: number,
): Promise<readonly DeadLetter[]> {
  try {
    return (await node.queries.parked(name, { limit })).entries.map(letterOfEntry)
  } catch (error) {
    if (hasCode(error, 'QUERY_FAILED', 'UNKNOWN_QUERY', 'TIMEOUT')) return []
    throw error
  }
}

async function failuresOfLeaderReader(
  needs: LocalFailuresNeeds,
  reader: LeaderReader,
  limit: number,
): Promise<OwnFailures> {
  const { kind, name, filter } = reader
  const owners = await reader.owners()
  const failing = await Promise.all(
    [...owners].flatMap(([partition, owner]) =>
      owner.failing().map(async ({ index, event, type, stopsAll, ...rest }) => ({
        ...rest,
        entry: event,
        event,
        what: type,
        state: 'failing' as const,
        behind: stopsAll ? await countBlocked(needs, { ...rest, partition, index }, filter) : [],
      })),
    ),
  )
  // The parked events of a process are on its list of refused commands.
  const lists = kind === 'process' ? [] : [...owners.values()].map(owner => owner.parked(limit))
  const parked = (await Promise.all(lists)).flat().map(letterOfEvent).map(asFailure)
  return {
    kind,
    name,
    total: failing.length + parked.length,
    failures: [...failing, ...parked].slice(0, limit),
  }
}

/** Handles the selected failures of this node. A selection that matches nothing here is not an error. */
export async function handleLocalFailures(
  needs: LocalFailuresNeeds,
  {
    action,
    selection,
    timeoutMs,
  }: { readonly action: FailureAction; readonly selection: FailureSelection; readonly timeoutMs: number },
): Promise<Handled> {
  const { queries } = needs.node
  const handled = action === 'drop' ? 0 : await handleFailing(needs, action, selection)
  if (selection.kind !== 'query' || action === 'park') return { ...nothingHandled, handled }
  try {
    const handle = action === 'retry' ? queries.retryParked : queries.dropParked
    const outcome = await handle(selection.name, entriesOf(selection), { timeoutMs })
    const failed = outcome.failed.map(({ entry, aggregate, message, stack }) => ({
      entry,
      aggregate,
      message,
      stack,
    }))
    return { handled: handled + outcome.handled, dropped: outcome.dropped, failed }
  } catch (error) {
    // Another node may have the entry.
    if (hasCode(error, 'ENTITY_NOT_FOUND', 'UNKNOWN_QUERY')) return { ...nothingHandled, handled }
    throw error
  }
}

/** Retries or parks the selected events that are waiting for their backoff, and returns their number. */
async function handleFailing(
  needs: LocalFailuresNeeds,
  action: 'retry' | 'park',
  selection: FailureSelection,
): Promise<number> {
  const { readers } = needs
  const { kind, name } = selection
  const isChosen = ({ event, aggregate, entry = event }: Selectable): boolean =>
    'all' in selection || [event, aggregate.id, entry].includes(selection.of)
  if (kind === 'query') {
    const query = readers.queries().find(one => one.name === name)
    if (query === undefined) return 0
    let count = 0
    for (const { partition, afterIndex } of query.failing()) {
      const row = await firstEventAfter(needs, { partition, index: afterIndex }, query.serving?.filter)
      if (row !== undefined && isChosen(selectableOf(row)) && query.skipBackoff(partition, action)) count += 1
    }
    return count
  }
  const candidates: readonly LeaderReader[] =
    kind === 'consumer' ? await readers.consumers('cached') : readers.reactions()
  const owners = await candidates.find(one => one.kind === kind && one.name === name)?.owners()
  const counts = await Promise.all([...(owners?.values() ?? [])].map(owner => owner.urge(action, isChosen)))
  return counts.reduce((sum, count) => sum + count, 0)
}

/** Yields the committed events after a position that may pass the filter. */
function pagesAfter(
  { feed, upcaster, readBudget, closed }: LocalFailuresNeeds,
  { partition, index }: Position,
  { filter, limit }: { readonly filter: EventFilter | undefined; readonly limit: number },
): AsyncIterable<EventPage> {
  const wanted = filter === undefined ? {} : { filter: toStoredFilter(filter, upcaster.renamed) }
  const throughIndex = feed.heads().get(partition) ?? 0
  const read = async (afterIndex: number): Promise<EventPage> => {
    await readBudget.nextPage('awaited')
    return await feed.read(partition, { afterIndex, limit, ...wanted }, { signal: closed })
  }
  return scanPages(read, { partition, afterIndex: index, throughIndex, onStall: 'stop' })
}

/** Finds the event that a query fails on, which is the first one after its checkpoint. */
async function firstEventAfter(
  needs: LocalFailuresNeeds,
  checkpoint: Position,
  filter: EventFilter | undefined,
): Promise<StoredEvent | undefined> {
  for await (const { events } of pagesAfter(needs, checkpoint, { filter, limit: 1 }))
    if (events[0] !== undefined) return events[0]
  return undefined
}

/** Counts the other aggregates that have committed events after a failing event. */
async function countBlocked(
  needs: LocalFailuresNeeds,
  failing: Position & Pick<FailingEvent, 'aggregate'>,
  filter: EventFilter | undefined,
): Promise<Failure['behind']> {
  const idsByType = new Map<string, Set<string>>()
  let scanned = 0
  let pages = 0
  for await (const { events } of pagesAfter(needs, failing, { filter, limit: pageEvents })) {
    for (const { aggregateType, aggregateId } of events)
      if (aggregateType !== failing.aggregate.type || aggregateId !== failing.aggregate.id)
        idsByType.set(aggregateType, (idsByType.get(aggregateType) ?? new Set<string>()).add(aggregateId))
    scanned += events.length
    pages += 1
    if (scanned >= behindEventsMax || pages >= behindPagesMax) break
  }
  return [...idsByType].map(([type, { size }]) => ({ type, aggregates: size }))
}

const selectableOf = (row: StoredEvent): Required<Selectable> => ({
  entry: `${row.partition}:${row.index}`,
  event: `${aggregateNameOfRow(row)}/${row.sequence}`,
  aggregate: { type: row.aggregateType, id: row.aggregateId },
})

/** Returns a selection without its reader. */
export const entriesOf = (selection: FailureSelection): { readonly all: true } | { readonly of: string } =>
  'all' in selection ? { all: true } : { of: selection.of }

export const asFailure = (letter: DeadLetter): OwnFailure => ({ ...letter, behind: [] })
