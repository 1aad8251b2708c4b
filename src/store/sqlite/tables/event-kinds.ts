// Counts the kinds of events as rows are folded into the log, so that a start needs no scan of the history.
import type { Database } from 'better-sqlite3'
import { removedEventType } from '../../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { beginnings } from '../../removed-events.ts'
import type { EventKind, LocalStore } from '../../store.ts'
import { unlessCorrupt } from '../sqlite-errors.ts'
import { rowIndexMax, rowsBetween } from './row-id.ts'

/**
 * The counts per partition, for the log. The tail is counted on reading. Removed events count until they leave the
 * blocks. Invariant: no entry of a kind precedes its `first_idx`. Truncation removes only a partition's end, so
 * `first_idx` changes only when no such event is left.
 */
export const eventKindsTable = `
create table event_kinds (
  partition integer not null,
  aggregate_type text not null,
  event_type text not null,
  event_version integer not null,
  events integer not null,
  aggregates integer not null,
  first_idx integer not null,
  primary key (partition, aggregate_type, event_type, event_version)
) strict, without rowid;

insert into event_kinds (partition, aggregate_type, event_type, event_version, events, aggregates, first_idx)
select partition, aggregate_type, event_type, event_version, count(*), sum(sequence = 1), min(idx)
from log where kind = 'command' group by partition, aggregate_type, event_type, event_version;
`

/**
 * Represents events of unknown kinds, which were in offloaded or damaged blocks during a recount. Filtered reads skip
 * no block of such a partition. The event type makes scans for removals assume that there are some.
 */
export const uncountedKind = {
  aggregateType: 'glyn.uncounted',
  eventType: removedEventType,
  version: 1,
} as const

export interface KindsOfLog {
  /** Records that some blocks of the partition are not counted. */
  markUncounted(partition: number): void
  /** Counts these entries, in the transaction that wrote them to the log. */
  folded(partition: number, range: { readonly after: number; readonly through: number }): void
  /** Counts events, in log order, in the transaction that wrote them directly to blocks. */
  added(partition: number, events: readonly StoredEvent[]): void
  /**
   * Call this in the transaction that replaces rows with another replica's block, before the replacement. That replica
   * may have removed different events.
   */
  replacing(
    partition: number,
    range: { readonly after: number; readonly through: number },
    events: readonly StoredEvent[],
  ): void
  /** Subtracts those of the events, given in log order, that are now removed from rows or blocks. */
  removed(partition: number, events: readonly StoredEvent[], isRemoved: (event: StoredEvent) => boolean): void
  /** Call this in the transaction that truncates the log at `from`, before the truncation. */
  truncating(partition: number, from: number): void
}

/** The SQL equivalent of `beginnings` for `log` or `tail`. It relies on an entry's rows having consecutive ids. */
const countAggregates = (table: string): string =>
  `sum(sequence = 1 or (offset = 1 and
     (select before.event_type from ${table} as before where before.id = ${table}.id - 1) = '${removedEventType}'))`
/** A condition for rows that are joined with `removals`. */
const isLeft = 'sequence > coalesce(through_sequence, 0)'

export function createKindsOfLog(database: Database): KindsOfLog {
  const grouped = `select partition, aggregate_type, event_type, event_version, count(*) as events,
      ${countAggregates('log')} as aggregates, min(idx) as first_idx
    from log left join removals using (aggregate_type, aggregate_id)
    where ${rowsBetween} and kind = 'command' and ${isLeft} group by aggregate_type, event_type, event_version`
  const add = database.prepare<[number, number, number, number]>(
    `insert into event_kinds (partition, aggregate_type, event_type, event_version, events, aggregates, first_idx)
     select * from (${grouped}) where true
     on conflict do update set events = events + excluded.events, aggregates = aggregates + excluded.aggregates`,
  )
  const addOne = database.prepare<[number, string, string, number, number, number, number]>(
    `insert into event_kinds (partition, aggregate_type, event_type, event_version, events, aggregates, first_idx)
     values (?, ?, ?, ?, ?, ?, ?)
     on conflict do update set events = events + excluded.events, aggregates = aggregates + excluded.aggregates`,
  )
  const subtract = database.prepare<[number, number, number, number]>(
    `update event_kinds set events = event_kinds.events - gone.events,
       aggregates = event_kinds.aggregates - gone.aggregates
     from (${grouped}) as gone
     where event_kinds.partition = gone.partition and event_kinds.aggregate_type = gone.aggregate_type
       and event_kinds.event_type = gone.event_type and event_kinds.event_version = gone.event_version`,
  )
  const changeOne = database.prepare<[number, number, number, string, string, number]>(
    `update event_kinds set events = events + ?, aggregates = aggregates + ?
     where partition = ? and aggregate_type = ? and event_type = ? and event_version = ?`,
  )
  const forget = database.prepare<[number]>('delete from event_kinds where partition = ? and events = 0')
  /** Also drops the counts of entries that are now damaged. */
  const forgetAll = database.prepare<[number]>('delete from event_kinds where partition = ?')

  /** Groups and counts events by kind. */
  function count(events: readonly StoredEvent[], isCounted = (_: StoredEvent): boolean => true) {
    const first = new Set(beginnings(events))
    const kinds = Map.groupBy(events.filter(isCounted), ({ aggregateType, type, version }) =>
      JSON.stringify([aggregateType, type, version]),
    )
    return [...kinds.values()].flatMap(([one, ...others]) => {
      if (one === undefined) return []
      const ofKind = [one, ...others]
      return [{ ...one, events: ofKind.length, aggregates: ofKind.filter(event => first.has(event)).length }]
    })
  }

  function added(partition: number, all: readonly StoredEvent[]): void {
    for (const { aggregateType, type, version, events, aggregates, index } of count(all))
      addOne.run(partition, aggregateType, type, version, events, aggregates, index)
  }

  return {
    markUncounted(partition) {
      const { aggregateType, eventType, version } = uncountedKind
      addOne.run(partition, aggregateType, eventType, version, 1, 0, 1)
    },
    folded(partition, { after, through }) {
      add.run(partition, after, partition, through)
    },
    added,
    replacing(partition, { after, through }, events) {
      subtract.run(partition, after, partition, through)
      added(partition, events)
      forget.run(partition)
    },
    removed(partition, all, isRemoved) {
      for (const { aggregateType, type, version, events, aggregates } of count(all, isRemoved))
        changeOne.run(-events, -aggregates, partition, aggregateType, type, version)
      forget.run(partition)
    },
    truncating(partition, from) {
      if (from <= 1) forgetAll.run(partition)
      subtract.run(partition, from - 1, partition, rowIndexMax)
      forget.run(partition)
    },
  }
}

/**
 * Returns a function that lists the kinds in log and tail across all partitions, ordered by aggregate type, event type
 * and version. While the table is damaged, it returns the last result and {@link uncountedKind}.
 */
export function prepareEventKinds(database: Database, onDamage?: () => void): LocalStore['eventKinds'] {
  const isWanted = '(:type is null or event_type = :type)'
  // SQLite takes the bare columns from the row that supplies min(), which is in the lowest partition.
  const read = database.prepare<[{ readonly type: string | null }], KindRow>(
    `with unfolded as (
       select tail.partition as partition, aggregate_type, event_type, event_version, count(*) as events,
         ${countAggregates('tail')} as aggregates, min(idx) as first_idx
       from tail cross join partitions on partitions.partition = tail.partition left join removals using (aggregate_type, aggregate_id)
       where ${isWanted} and idx > last_idx and kind = 'command' and ${isLeft}
       group by tail.partition, aggregate_type, event_type, event_version
     ), everywhere as (
       select partition, aggregate_type, event_type, event_version, events, aggregates, first_idx from event_kinds
       where ${isWanted}
       union all
       select partition, aggregate_type, event_type, event_version, events, aggregates, first_idx from unfolded
     )
     select aggregate_type as aggregateType, event_type as eventType, event_version as version, sum(events) as events,
       sum(aggregates) as aggregates, min(partition * ${rowIndexMax + 2} + first_idx) as place, partition,
       first_idx as firstIndex
     from everywhere group by aggregate_type, event_type, event_version
     order by aggregate_type, event_type, event_version`,
  )
  const last = new Map<string | null, readonly EventKind[]>()
  function readAll(type: string | null): readonly EventKind[] {
    const kinds = read.all({ type }).map(({ partition, firstIndex, place: _, ...kind }) => ({
      ...kind,
      first: { partition, index: firstIndex },
    }))
    last.set(type, kinds)
    return kinds
  }
  return eventType =>
    unlessCorrupt(
      () => readAll(eventType ?? null),
      () => {
        onDamage?.()
        const uncounted = { ...uncountedKind, events: 1, aggregates: 0, first: { partition: 1, index: 1 } }
        return [...(last.get(eventType ?? null) ?? []), uncounted]
      },
    )
}

type KindRow = Omit<EventKind, 'first'> & {
  readonly partition: number
  readonly firstIndex: number
  readonly place: number
}
