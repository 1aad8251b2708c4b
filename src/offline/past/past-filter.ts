// Passes on the commands of a history that lie before a time. Positions do not follow times, because of imported records
// and clocks that went back. As in `state --at`, an aggregate therefore ends before its first later event. A command
// that loses one of its aggregates in this way is left out as a whole, so its other aggregates end there too.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import {
  isDeletion,
  isSystemType,
  lostEventType,
  removedEventType,
} from '../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { cutsAggregate } from '../../core/history/event-order.ts'
import { openScratchDatabase, pagesOf } from '../history/scratch-database.ts'
import { isSameCommand, type ScratchHistory } from '../history/scratch-history.ts'

type Into = Pick<ScratchHistory, 'add'>
type Removal = readonly [type: string, id: string, firstLeftOut: number, isDeleted: number]

/** Counts findings, and names the aggregates of the first few. */
export class Tally {
  count = 0
  readonly #names = new Set<string>()
  #hasMore = false

  add(aggregate: AggregateKey): void {
    this.count += 1
    const name = aggregateName(aggregate)
    if (this.#names.size < 3) this.#names.add(name)
    else this.#hasMore ||= !this.#names.has(name)
  }

  names(): string {
    return `${[...this.#names].join(', ')}${this.#hasMore ? ' and others' : ''}`
  }
}

export class PastFilter {
  /** The marks that a restore has left for lost events. Their own times say nothing about those events. */
  readonly losses = new Tally()
  readonly #db = openScratchDatabase()
  readonly #atMs: number
  readonly #types: ReadonlySet<string> | undefined
  /** The last command of each partition, which may be incomplete. */
  readonly #open = new Map<number, [StoredEvent, ...StoredEvent[]]>()
  /** The partitions in which an aggregate has ended. The others need no lookup. */
  readonly #withEnds = new Set<number>()
  readonly #insertEnd
  readonly #findEnd
  readonly #markRemoved

  /** `types` defaults to all aggregate types of the application. */
  constructor(atMs: number, types: readonly string[] | undefined) {
    this.#atMs = atMs
    this.#types = types && new Set(types)
    this.#db.exec(`
      pragma journal_mode = off;
      create table ends (type, id, sequence, is_deleted, primary key (type, id)) without rowid;
      begin`)
    this.#insertEnd = this.#db.prepare('insert or ignore into ends values (?, ?, ?, null)')
    this.#findEnd = this.#db.prepare('select 1 from ends where type = ? and id = ?')
    // `is_deleted` stays null unless a tombstone was left out.
    this.#markRemoved = this.#db.prepare(
      'update ends set is_deleted = max(?, coalesce(is_deleted, 0)) where type = ? and id = ?',
    )
  }

  /** Takes the events of each partition in log order. */
  add(event: StoredEvent, into: Into): void {
    const { aggregateType: type, partition } = event
    if (isSystemType(type) || this.#types?.has(type) === false) {
      if (type === cutsAggregate.type) into.add(event)
      return
    }
    if (event.type === lostEventType) this.losses.add({ type, id: event.aggregateId })
    const open = this.#open.get(partition)
    if (open !== undefined && isSameCommand(open[0], event)) return void open.push(event)
    if (open !== undefined) this.#decide(open, into)
    this.#open.set(partition, [event])
  }

  /** Call this after the last `add`. */
  flush(into: Into): void {
    for (const command of this.#open.values()) this.#decide(command, into)
    this.#open.clear()
  }

  #decide(command: readonly [StoredEvent, ...StoredEvent[]], into: Into): void {
    const [{ partition, timeMs }] = command
    const isLeftOut =
      timeMs > this.#atMs ||
      (this.#withEnds.has(partition) &&
        command.some(event => this.#findEnd.get(event.aggregateType, event.aggregateId) !== undefined))
    if (!isLeftOut) {
      for (const event of command) into.add(event)
      return
    }
    this.#withEnds.add(partition)
    for (const event of command) {
      const { aggregateType, aggregateId } = event
      this.#insertEnd.run(aggregateType, aggregateId, event.sequence)
      if (event.type === removedEventType)
        this.#markRemoved.run(Number(isDeletion(event)), aggregateType, aggregateId)
    }
  }

  /**
   * Drops the aggregates whose events were removed after the time, and returns them. Events that `ends` or `carry`
   * will remove count while they exist. Those of a deleted aggregate never do, although a node may still hold them.
   */
  dropRemoved(history: ScratchHistory): Tally {
    const removals = this.#db.prepare('select * from ends where is_deleted is not null and sequence > 1')
    const dropped = new Tally()
    for (const page of pagesOf(removals, [], (row: Removal) => row))
      for (const [type, id, firstLeftOut, isDeleted] of page) {
        let next = 1
        for (const events of history.ofAggregate({ type, id }, 1))
          for (const event of events)
            if (event.sequence === next || event.type === removedEventType) next = event.sequence + 1
        if (isDeleted === 0 && next === firstLeftOut) continue
        history.drop({ type, id })
        dropped.add({ type, id })
      }
    return dropped
  }

  close(): void {
    this.#db.close()
  }
}
