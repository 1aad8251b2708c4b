// Who reads committed events, whether as a feed or as a query, gets each of them once, in the order of its partition.
import { createHash } from 'node:crypto'
import type { Database } from 'better-sqlite3'
import { aggregateName } from '../../core/aggregate-name.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { passesSinceRenamed } from '../../core/event-filter.ts'
import type { Positions } from '../../core/position.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { formatToken } from '../../core/token.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { Canon } from './canon.ts'
import { followOrder } from './order-watch.ts'
import type { About } from './story.ts'

export interface EventWatchInit {
  readonly canon: Canon
  readonly violated: (text: string, about: About) => void
  /** Thrown dice: the query's own code throws now and then. */
  readonly mayThrow: () => boolean
}

/** Null when the event is the one that is due. */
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

/** Where the event should be among those that are due: at `from`, or behind some that are removed. */
function placeAmong(canon: Canon, due: readonly StoredEvent[], from: number, event: EventEnvelope): number {
  let place = from
  for (
    let one = due[place];
    one !== undefined && canon.mayBeGone(one) && eventIdOf(one) !== event.id;
    one = due[place]
  )
    place += 1
  return place
}

/** `order`: all events in one order, from the start, or from places that somebody has got elsewhere. */
export type ReaderKind = 'feed' | 'order' | 'order from the middle'

/** One reader of the feed: it goes on where it stopped, on whichever node. */
export class FeedReader {
  readonly #init: EventWatchInit
  readonly #name: string
  /** Events read by partition. */
  readonly #read = new Map<number, number>()
  #all = 0
  #dueInOrder: (() => readonly StoredEvent[]) | undefined
  readonly isInOrder: boolean
  /** Where it goes on. Null: it has not begun. */
  place: string | null = null

  constructor(name: string, init: EventWatchInit & { readonly kind: ReaderKind }) {
    this.#name = name
    this.#init = init
    this.isInOrder = init.kind !== 'feed'
    if (init.kind !== 'order from the middle') this.begin(new Map())
  }

  /** It wants what is behind these places. */
  begin(places: Positions): void {
    const { canon } = this.#init
    const isBehind = ({ partition, index }: StoredEvent): boolean => index > (places.get(partition) ?? 0)
    for (const partition of places.keys())
      this.#read.set(partition, canon.events(partition).filter(event => !isBehind(event)).length)
    if (this.isInOrder) this.#dueInOrder = followOrder(canon, events => events.filter(isBehind))
    this.place = places.size === 0 ? 'start' : formatToken(places)
  }

  reads(event: EventEnvelope): void {
    const { partition } = event.position
    const { canon } = this.#init
    const ofPartition = placeAmong(canon, canon.events(partition), this.#read.get(partition) ?? 0, event)
    const inOrder = this.#dueInOrder?.()
    const ofAll = placeAmong(canon, inOrder ?? [], this.#all, event)
    const due = inOrder === undefined ? canon.events(partition)[ofPartition] : inOrder[ofAll]
    const difference = differenceOf(due, event)
    if (difference !== null) this.#init.violated(`${this.#name} ${difference}`, { partition })
    this.#read.set(partition, ofPartition + 1)
    this.#all = ofAll + 1
  }

  /** How many events it has not seen yet. */
  lag(partitions: number): number {
    let lag = 0
    for (let partition = 1; partition <= partitions && this.place !== null; partition += 1) {
      lag += this.#init.canon.events(partition).length - (this.#read.get(partition) ?? 0)
    }
    return lag
  }
}

/**
 * The same query, which counts in its own database, and so in the same transaction, the events that it has handled. What
 * a crash takes back is counted back. One that parks has its order within aggregates, or, where it does not hold later
 * events back, none at all.
 */
export function watchQuery(query: AnyQuery, init: EventWatchInit & { readonly on: string }): AnyQuery {
  const { canon, on } = init
  const dueIn = followLines(query, canon)
  const dueInOrder = hasOneOrder(query)
    ? followOrder(canon, events => dueTo(query, canon, events.flatMap(canon.toCurrent)))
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
          init.violated(`query ${query.name} on ${on} is not in the order of the cluster: ${early}`, {
            partition: event.position.partition,
          })
        const { partition } = event.position
        const line = lineOf(query, event)
        const handled = placeAmong(
          canon,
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

/** What is parked comes late, and on each node at another time. */
export const hasOneOrder = ({ order, onError }: AnyQuery): boolean =>
  order === 'cluster' && onError !== 'park'

/** Of every byte that a watched query with one order has handled, in that order; but for types whose events may be removed. */
export const digestOf = (database: Database): string =>
  String(database.prepare('select digest from simulated_digest').pluck().get() ?? 'nothing')

/** Null when it is the one that is due. */
function takeInOrder(
  database: Database,
  event: EventEnvelope,
  { canon, due }: { readonly canon: Canon; readonly due: readonly StoredEvent[] },
): string | null {
  const handled = Number(database.prepare('select handled from simulated_digest').pluck().get() ?? 0)
  const place = placeAmong(canon, due, handled, event)
  const before = digestOf(database)
  const digest = canon.staysForEver(event.aggregate.type)
    ? createHash('sha256').update(before).update(JSON.stringify(event)).digest('hex')
    : before
  database.prepare('insert or replace into simulated_digest values (1, ?, ?)').run(digest, place + 1)
  return differenceOf(due[place], event)
}

/** The committed events that are due to a query, by what keeps its order. Each of them is looked at once. */
function followLines(
  query: AnyQuery,
  canon: Canon,
): (partition: number, line: string) => readonly StoredEvent[] {
  const partitions = new Map<number, { seen: number; readonly lines: Map<string, StoredEvent[]> }>()
  return (partition, wanted) => {
    const known = partitions.get(partition) ?? { seen: 0, lines: new Map() }
    partitions.set(partition, known)
    const events = canon.current(partition)
    for (const event of dueTo(query, canon, events.slice(known.seen))) {
      const { aggregateType: type, aggregateId: id } = event
      const line = lineOf(query, { aggregate: { type, id }, id: eventIdOf(event) })
      const due = known.lines.get(line) ?? []
      due.push(event)
      known.lines.set(line, due)
    }
    known.seen = events.length
    return known.lines.get(wanted) ?? []
  }
}

/** What keeps its order: the events of a partition, those of an aggregate, or each event is on its own. */
function lineOf(
  { onError, afterParked = 'hold' }: AnyQuery,
  event: Pick<EventEnvelope, 'id' | 'aggregate'>,
): string {
  if (onError !== 'park') return 'partition'
  return afterParked === 'hold' ? aggregateName(event.aggregate) : event.id
}

/** Of these events, those that the query asks for. */
export const dueTo = (
  { filter = {} }: AnyQuery,
  { renamed }: Canon,
  events: readonly StoredEvent[],
): readonly StoredEvent[] => events.filter(event => passesSinceRenamed(filter, event, renamed))

/** Events handled by partition, or passed over because they were removed, as the database of a watched query says. */
export const handledBy = (database: Database): ReadonlyMap<number, number> =>
  new Map(
    database.prepare('select partition, sum(handled) from simulated group by partition').raw().all() as [
      number,
      number,
    ][],
  )

/** Events that are parked or held back, by partition. */
export const parkedBy = (database: Database): ReadonlyMap<number, number> =>
  new Map(
    database
      .prepare('select partition, sum(json_array_length(events)) from glyn_parked group by partition')
      .raw()
      .all() as [number, number][],
  )
