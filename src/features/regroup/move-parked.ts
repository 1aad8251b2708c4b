// Moves parked and deferred events to the lists of the partitions that now hold their aggregates.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import { isOutdatedKey } from '../../readers/consumer/consumer.ts'
import { parkedKey } from '../../readers/dead-letters/parked-events.ts'
import { parseCheckpointKey } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import type { DeferredEvent } from '../../readers/reactions/concurrent/deferred-list.ts'
import { locate } from './layout.ts'
import type { NewLogs } from './new-logs.ts'
import type { OldHistory } from './read-history.ts'

/** The number of parked events in one log entry. */
const changesMax = 100

interface Listed {
  /** The checkpoint key of the reader. */
  readonly owner: string
  readonly event: DeferredEvent
  /** The new index of its first unfinished event. */
  index?: number
}

export class MovedParked {
  readonly #old: OldHistory
  readonly #all: readonly Listed[]
  readonly #byAggregate: ReadonlyMap<string, readonly Listed[]>

  constructor(old: OldHistory) {
    this.#old = old
    this.#all = old.partitions
      .flatMap(({ state }) => [...state.parked])
      .flatMap(([owner, events]) =>
        isOutdatedKey(owner, old.consumers) ? [] : events.map(event => ({ owner, event })),
      )
    this.#byAggregate = Map.groupBy(this.#all, ({ event }) => aggregateName(event.aggregate))
  }

  get owners(): readonly string[] {
    return this.#all.map(({ owner }) => owner)
  }

  /** Returns the parked events that are in this entry, or hold it back. */
  holding({ aggregate, firstSequence, events }: CommandRecord): readonly Listed[] {
    const listed = this.#all.length === 0 ? undefined : this.#byAggregate.get(aggregateName(aggregate))
    return listed?.filter(({ event }) => firstSequence + events.length > event.sequence) ?? []
  }

  /** Takes an entry with its new index. Returns the readers for which it is parked or held back. */
  take(record: CommandRecord, index: number): readonly string[] {
    const holding = this.holding(record)
    for (const one of holding) one.index ??= index
    return holding.map(({ owner }) => owner)
  }

  write(logs: NewLogs): void {
    for (const [owner, all] of Map.groupBy(this.#all, one => one.owner))
      for (const [partition, listed] of Map.groupBy(all, one => this.#partitionOf(one)))
        for (let at = 0; at < listed.length; at += changesMax) {
          const set = listed
            .slice(at, at + changesMax)
            .map(({ event, index }) => (event.index === undefined ? event : { ...event, index }))
          logs.write(partition, parkedKey({ owner, partition }), { type: 'Changed', data: { set } })
        }
  }

  #partitionOf({ owner, event }: Listed): number {
    const key = parseCheckpointKey(owner)
    const isOrdered = key.type === 'consumer' && this.#old.consumers.byName[key.name]?.order !== undefined
    return isOrdered ? cutsPartition : locate(this.#old.settings, event.aggregate)
  }
}
