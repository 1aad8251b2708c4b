// Upcasts and validates events on read with the loaded aggregates, so that readers see what `apply` sees. Stored events
// never change, and readers of the history get the stored form unless they ask for upcasting.

import type { AggregateBinding } from '../aggregates/aggregate-host.ts'
import { upcastCall } from '../aggregates/code-calls.ts'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { Clock } from '../core/clock.ts'
import { replacedGlobals } from '../core/code/replayed.ts'
import { wasStopped } from '../core/code/watched-calls.ts'
import { messageOf } from '../core/errors.ts'
import type { RenamedTypes } from '../core/events/event-filter.ts'
import { fitRow, fitsUnread, remedyForError } from '../core/events/fit-event.ts'
import { eventIdOf, type StoredEvent } from '../core/events/record.ts'
import { hasUpcasters, renamedTypes } from '../core/events/upcast.ts'
import type { Feed } from '../pubsub/feed.ts'
import { type CodeGuard, shareAmong, unguarded } from '../time/code-guard.ts'
import { nextTurn } from '../time/waiting.ts'

export interface EventUpcaster {
  /** False if no aggregate has an upcast chain. */
  readonly isNeeded: boolean
  /** The renamed event types, which filters must take into account. */
  readonly renamed: RenamedTypes
  /**
   * Returns the rows in their current version. A row of a split type becomes several rows or none. Never throws: a row
   * that does not fit stays as it is stored, and gets a `misfit`. A reader that wants it must fail or wait.
   */
  upcast(rows: readonly StoredEvent[]): readonly StoredEvent[]
  /** Returns a number that grows when the code of one of these aggregate types changes. Undefined stands for all types. */
  revisionOf(aggregateTypes: readonly string[] | undefined): number
  /** Call this after the aggregates' code was reloaded, with the types whose code differs. */
  codeChanged(types?: readonly string[]): void
  /** Registers a listener that is called after `codeChanged` has updated `renamed`. */
  onCodeChanged(listener: (types: readonly string[]) => void): void
}

/** The page size after a page whose events were all dropped by upcasting. */
const skipPageEvents = 500

/** After stops at this many events of one type and version, the loop is not the fault of one event's data. */
const stoppedEventsMax = 2

const storedRows = new WeakMap<StoredEvent, StoredEvent>()

/** Returns the row from which this one was upcast, or undefined if it is as stored. */
export const storedRowOf = (row: StoredEvent): StoredEvent | undefined => storedRows.get(row)

export function createEventUpcaster(init: {
  readonly aggregates: ReadonlyMap<string, Pick<AggregateBinding, 'definition'>>
  /** True if reloaded code may add a chain later. */
  readonly mayChange?: boolean | undefined
  /** Omitted in the threads of queries. */
  readonly codeGuard?: CodeGuard
}): EventUpcaster {
  const { aggregates, codeGuard = unguarded } = init
  const isNeeded =
    init.mayChange === true || [...aggregates.values()].some(({ definition }) => hasUpcasters(definition))
  const renamed = new Map<string, ReadonlyMap<string, readonly string[]>>()
  const findRenamed = (): void => {
    renamed.clear()
    const definitions = [...aggregates.values()].map(({ definition }) => definition)
    for (const [type, names] of renamedTypes(definitions)) renamed.set(type, names)
  }
  findRenamed()
  const listeners: ((types: readonly string[]) => void)[] = []
  /** The number of changes of each aggregate type. */
  const revisions = new Map<string, number>()
  /** The events at which the code was stopped, by their kind. Each further try would stall the node as long. */
  const stops = new Map<string, { readonly ids: Set<string>; readonly error: unknown }>()
  const kindOf = ({ aggregateType, type, version }: StoredEvent): string =>
    `${aggregateType}/${version}/${type}`

  /** Returns undefined if the row needs neither upcasting nor validation. */
  function definitionToUpcast(row: StoredEvent): AnyAggregate | undefined {
    const definition = aggregates.get(row.aggregateType)?.definition
    return definition === undefined || fitsUnread(definition, row) ? undefined : definition
  }

  function upcast(row: StoredEvent): readonly StoredEvent[] {
    const definition = definitionToUpcast(row)
    if (definition === undefined) return [row]
    const stopped = stops.size === 0 ? undefined : stops.get(kindOf(row))
    if (stopped?.ids.size === stoppedEventsMax) return asMisfit(row, stopped.error)
    const rows = codeGuard.call(
      () => upcastCall(definition, row),
      () => fitRow(definition, row),
    )
    for (const one of rows) if (one !== row) storedRows.set(one, row)
    return rows
  }

  function onError(row: StoredEvent, error: unknown): readonly StoredEvent[] {
    if (wasStopped(error)) stops.getOrInsert(kindOf(row), { ids: new Set(), error }).ids.add(eventIdOf(row))
    return asMisfit(row, error)
  }

  function upcastAll(rows: readonly StoredEvent[]): readonly StoredEvent[] {
    if (!rows.some(definitionToUpcast)) return rows
    const all = () => shareAmong(codeGuard, rows, upcast, onError).flat()
    return isNeeded && rows.length > 1 ? replacedGlobals.amortize(all) : all()
  }

  return {
    isNeeded,
    renamed,
    upcast: upcastAll,
    revisionOf: (types = [...revisions.keys()]) =>
      types.reduce((sum, type) => sum + (revisions.get(type) ?? 0), 0),
    codeChanged(types = []) {
      for (const type of types) revisions.set(type, (revisions.get(type) ?? 0) + 1)
      stops.clear()
      findRenamed()
      for (const listener of listeners) listener(types)
    },
    onCodeChanged: listener => void listeners.push(listener),
  }
}

function asMisfit(row: StoredEvent, error: unknown): readonly StoredEvent[] {
  const remedy = remedyForError(error, row)
  return [{ ...row, misfit: `${eventIdOf(row)} cannot be read: ${messageOf(error)}. What to do: ${remedy}` }]
}

type Rows = readonly StoredEvent[] | Promise<readonly StoredEvent[]>

/**
 * Reads and upcasts a page of one aggregate. An empty page means the end of the aggregate, so this reads on if
 * upcasting drops all events of a page. It yields between such pages, because there may be millions of events.
 */
export function upcastPage(
  {
    upcaster,
    clock,
  }: { readonly upcaster: Pick<EventUpcaster, 'upcast'>; readonly clock: Pick<Clock, 'soon'> },
  { fromSequence, limit }: { readonly fromSequence: number; readonly limit: number },
  read: (range: { readonly fromSequence: number; readonly limit: number }) => Rows,
): Rows {
  async function readOn(after: number): Promise<readonly StoredEvent[]> {
    for (let from = after + 1; ;) {
      await nextTurn(clock)
      const rows = await read({ fromSequence: from, limit: Math.max(limit, skipPageEvents) })
      const last = rows.at(-1)
      const current = upcaster.upcast(rows)
      if (current.length > 0 || last === undefined) return current
      from = last.sequence + 1
    }
  }
  const upcastOrReadOn = (rows: readonly StoredEvent[]): Rows => {
    const last = rows.at(-1)
    const current = upcaster.upcast(rows)
    return current.length > 0 || last === undefined ? current : readOn(last.sequence)
  }
  const rows = read({ fromSequence, limit })
  return rows instanceof Promise ? rows.then(upcastOrReadOn) : upcastOrReadOn(rows)
}

/** Wraps a feed so that it upcasts events. */
export const upcastingFeed = (feed: Feed, upcaster: EventUpcaster): Feed => ({
  ...feed,
  async read(...args) {
    const page = await feed.read(...args)
    return { ...page, events: upcaster.upcast(page.events) }
  },
})
