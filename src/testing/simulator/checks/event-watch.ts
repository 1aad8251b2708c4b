// Checks that each feed reader and each query receives every committed event exactly once, in the order of its
// partition.
import { createHash } from 'node:crypto'
import type { Database } from 'better-sqlite3'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { passesSinceRenamed } from '../../../core/events/event-filter.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import type { Positions } from '../../../core/history/position.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import type { TraceSubject } from '../trace.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { CommitOracle } from './commit-oracle.ts'
import { followOrder } from './order-watch.ts'

export interface EventWatchInit {
  readonly oracle: CommitOracle
  readonly violated: (text: string, about: TraceSubject) => void
  /** Decides at random whether to inject an error into the query's code. */
  readonly mayThrow: () => boolean
}

/** Returns null if the event is the expected one, and otherwise describes the difference. */
export function differenceOf(due: StoredEvent | undefined, event: EventEnvelope): string | null {
  if (due === undefined) return `got ${event.id}, which is not committed`
  const id = eventIdOf(due)
  const isDue =
    due.index === event.position.index &&
    due.sequence === event.sequence &&
    due.aggregateId === event.aggregate.id &&
    due.aggregateType === event.aggregate.type &&
    due.commandId === event.commandId &&
    id === event.id
  return isDue
    ? null
    : `got ${event.id} of entry ${event.position.index} when ${id} of entry ${due.index} was due`
}

/** Returns the index at which the event is expected in `due`: at `from`, or after a run of removed events. */
export function expectedIndexOf(
  oracle: CommitOracle,
  due: readonly StoredEvent[],
  from: number,
  event: EventEnvelope,
): number {
  let index = from
  for (
    let one = due[index];
    one !== undefined && oracle.mayBeGone(one) && eventIdOf(one) !== event.id;
    one = due[index]
  )
    index += 1
  return index
}

/** One reader of the feed. It resumes from its checkpoint on any node. */
export class FeedReader {
  readonly #init: Omit<EventWatchInit, 'mayThrow'>
  readonly #name: string
  /** The number of events read, by partition. */
  protected readonly counts = new Map<number, number>()
  readonly options: { readonly order?: 'cluster' } = {}
  /** The position token from which the reader resumes. Null until `begin` has chosen one. */
  checkpoint: string | null = 'start'
  begin?(heads: Positions, dice: Dice): void
  /** Replaces the order of the partitions as the source of the expected event. */
  protected takeDue?(event: EventEnvelope): StoredEvent | undefined

  constructor(name: string, init: Omit<EventWatchInit, 'mayThrow'>) {
    this.#name = name
    this.#init = init
  }

  reads(event: EventEnvelope): void {
    const { partition } = event.position
    const { oracle } = this.#init
    const events = oracle.events(partition)
    const index = expectedIndexOf(oracle, events, this.counts.get(partition) ?? 0, event)
    const difference = differenceOf(this.takeDue ? this.takeDue(event) : events[index], event)
    if (difference !== null) this.#init.violated(`${this.#name} ${difference}`, { partition })
    this.counts.set(partition, index + 1)
  }

  /** Returns the number of events that the reader has not received yet. */
  lag(partitions: number): number {
    let lag = 0
    for (let partition = 1; partition <= partitions && this.checkpoint !== null; partition += 1) {
      lag += this.#init.oracle.events(partition).length - (this.counts.get(partition) ?? 0)
    }
    return lag
  }
}

/**
 * Wraps a query so that it counts the handled events in its own database. The count shares the query's transaction, so
 * a crash rolls both back.
 *
 * A query that parks events is ordered only within each aggregate, and not at all if it does not hold back later
 * events.
 */
export function watchQuery(query: AnyQuery, init: EventWatchInit & { readonly on: string }): AnyQuery {
  const { oracle, on } = init
  const dueIn = followOrderingKeys(query, oracle)
  const dueInOrder = hasGlobalOrder(query)
    ? followOrder(oracle, events => dueTo(query, oracle, events.flatMap(oracle.toCurrent)))
    : undefined
  return {
    ...query,
    init(database: Database) {
      database.exec(
        `create table if not exists simulated
           (partition integer not null, line text not null, handled integer not null, primary key (partition, line))`,
      )
      if (dueInOrder !== undefined)
        database.exec(
          'create table if not exists simulated_digest (one integer primary key, digest text not null, handled integer not null)',
        )
      query.init?.(database)
    },
    handle(aggregateId, events, context) {
      const { db } = context
      if (init.mayThrow())
        throw new Error('the simulator lets the query throw before it has handled anything')
      query.handle(aggregateId, events, context)
      const read = db.prepare('select handled from simulated where partition = ? and line = ?').pluck()
      const write = db.prepare('insert or replace into simulated values (?, ?, ?)')
      for (const event of events) {
        const early = dueInOrder === undefined ? null : takeInOrder(db, event, { ...init, due: dueInOrder() })
        if (early !== null)
          init.violated(`query ${query.name} on ${on} violates the global order: ${early}`, {
            partition: event.position.partition,
          })
        const { partition } = event.position
        const line = orderingKeyOf(query, event)
        const handled = expectedIndexOf(
          oracle,
          dueIn(partition, line),
          Number(read.get(partition, line) ?? 0),
          event,
        )
        const difference = differenceOf(dueIn(partition, line)[handled], event)
        if (difference !== null) init.violated(`query ${query.name} on ${on} ${difference}`, { partition })
        write.run(partition, line, handled + 1)
      }
      if (init.mayThrow())
        throw new Error('the simulator lets the query throw after it has handled everything')
    },
  }
}

/** A query that parks events has no fixed order, because each node retries them at a different time. */
export const hasGlobalOrder = ({ order, onError }: AnyQuery): boolean =>
  order === 'cluster' && onError !== 'park'

/**
 * Returns the digest of all events that a watched query has handled in global order. Types whose events may be removed
 * are excluded.
 */
export const digestOf = (database: Database): string =>
  String(database.prepare('select digest from simulated_digest').pluck().get() ?? 'nothing')

/** Adds the event to the digest. Returns null if it is the expected event. */
function takeInOrder(
  database: Database,
  event: EventEnvelope,
  { oracle, due }: { readonly oracle: CommitOracle; readonly due: readonly StoredEvent[] },
): string | null {
  const handled = Number(database.prepare('select handled from simulated_digest').pluck().get() ?? 0)
  const index = expectedIndexOf(oracle, due, handled, event)
  const before = digestOf(database)
  const digest = oracle.isKeptPermanently(event.aggregate.type)
    ? createHash('sha256').update(before).update(JSON.stringify(event)).digest('hex')
    : before
  database.prepare('insert or replace into simulated_digest values (1, ?, ?)').run(digest, index + 1)
  return differenceOf(due[index], event)
}

/** Groups the committed events that a query must receive by their ordering key. Each event is examined only once. */
function followOrderingKeys(
  query: AnyQuery,
  oracle: CommitOracle,
): (partition: number, line: string) => readonly StoredEvent[] {
  const partitions = new Map<number, { seen: number; readonly lines: Map<string, StoredEvent[]> }>()
  return (partition, wanted) => {
    const known = partitions.getOrInsertComputed(partition, () => ({ seen: 0, lines: new Map() }))
    const events = oracle.current(partition)
    for (const event of dueTo(query, oracle, events.slice(known.seen))) {
      const { aggregateType: type, aggregateId: id } = event
      const line = orderingKeyOf(query, { aggregate: { type, id }, id: eventIdOf(event) })
      known.lines.getOrInsert(line, []).push(event)
    }
    known.seen = events.length
    return known.lines.get(wanted) ?? []
  }
}

/** Returns the ordering key of an event: its partition, its aggregate or, if there is no order, the event itself. */
function orderingKeyOf(
  { onError, afterParked = 'hold' }: AnyQuery,
  event: Pick<EventEnvelope, 'id' | 'aggregate'>,
): string {
  if (onError !== 'park') return 'partition'
  return afterParked === 'hold' ? aggregateName(event.aggregate) : event.id
}

/** Returns the events that pass the query's filter. */
export const dueTo = (
  { filter = {} }: AnyQuery,
  { renamed }: CommitOracle,
  events: readonly StoredEvent[],
): readonly StoredEvent[] => events.filter(event => passesSinceRenamed(filter, event, renamed))

/**
 * Returns the number of events per partition that a watched query has handled, or skipped because they were removed.
 */
export const handledBy = (database: Database): ReadonlyMap<number, number> =>
  new Map(
    database.prepare('select partition, sum(handled) from simulated group by partition').raw().all() as [
      number,
      number,
    ][],
  )

/** Returns the number of parked and held-back events per partition. */
export const parkedBy = (database: Database): ReadonlyMap<number, number> =>
  new Map(
    database
      .prepare('select partition, sum(json_array_length(events)) from glyn_parked group by partition')
      .raw()
      .all() as [number, number][],
  )
