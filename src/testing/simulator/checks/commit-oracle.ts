// The test oracle: one reference log per partition, built from the commit notifications of all replicas. Every other
// check compares what it observes with these logs.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { applyEvent, timed } from '../../../core/aggregate/decide.ts'
import {
  forgetIdPrefix,
  isSystemType,
  type Released,
  releasedEventType,
  removedEventType,
  removeIdPrefix,
} from '../../../core/aggregate/system-types.ts'
import type { RenamedTypes } from '../../../core/events/event-filter.ts'
import { fitRow } from '../../../core/events/fit-event.ts'
import { type CommandRecord, type StoredEvent, toStoredEvents } from '../../../core/events/record.ts'
import { renamedTypes } from '../../../core/events/upcast.ts'
import type { Positions } from '../../../core/history/position.ts'
import { controllerPartition } from '../../../core/partitions/partition-of.ts'
import { copyState } from '../../../core/state/own-state.ts'
import { type Configuration, decodeConfiguration } from '../../../raft/configuration.ts'
import { type Entry, isKnownHash } from '../../../raft/entry.ts'
import { decodeRecord, isWithNext } from '../../../store/record-codec.ts'
import type { TraceSubject } from '../trace.ts'
import { decryptRow } from '../world/simulated-keys.ts'

export interface CanonicalEntry {
  readonly entry: Entry
  /** An upper bound of the term in which the entry was committed. It never decreases along the log. */
  readonly term: number
  readonly record: CommandRecord | null
}

/** An entry, with the term in which it was known to be committed. */
export interface CommittedEntry {
  readonly partition: number
  readonly entry: Entry
  readonly term: number
}

/** The committed events and states of one aggregate. */
export interface AggregateHistory {
  readonly key: AggregateKey
  readonly partition: number
  readonly events: StoredEvent[]
  /** `states[n]` is the state after n events. */
  readonly states: unknown[]
  /** The log index of each command, by command id. */
  readonly commands: Map<string, number>
}

/** A release allows the replicas to delete events of one aggregate. */
export interface Release {
  readonly history: AggregateHistory
  /** The event that records the release. */
  readonly by: StoredEvent
  /** The events that no earlier release covered. */
  readonly rows: readonly StoredEvent[]
  /** The first event that remains, which must be a tombstone. */
  readonly tombstone: StoredEvent | undefined
}

export interface CommitOracleInit {
  readonly aggregates: ReadonlyMap<string, AnyAggregate>
  /** True if a client or a process manager has sent this command to this aggregate. */
  readonly wasAsked: (aggregate: AggregateKey, commandId: string) => boolean
  readonly violated: (text: string, about: TraceSubject) => void
  /** The positions of the backup that the cluster was restored from. The next entry may replace all voters. */
  readonly restoredThrough?: Positions | undefined
  /**
   * By aggregate, the last sequence that was released before that backup completed. The backup may lack those events.
   */
  readonly releasedBefore?: ReadonlyMap<string, number> | undefined
  /** `forget` was called for the subject of this aggregate. */
  readonly mayBeForgotten: (aggregate: AggregateKey) => boolean
  readonly onRelease?: (release: Release) => void
  /** Called for each committed command. `isWhole` is false while further entries of the same atomic command follow. */
  readonly onCommand: (history: AggregateHistory, rows: readonly StoredEvent[], isWhole: boolean) => void
}

export class CommitOracle {
  readonly #init: CommitOracleInit
  readonly #logs = new Map<number, CanonicalEntry[]>()
  /** The entries of all data partitions, in commit order. */
  readonly #order: CommittedEntry[] = []
  readonly #events = new Map<number, StoredEvent[]>()
  readonly #current = new Map<number, StoredEvent[]>()
  readonly #configurations = new Map<
    number,
    { readonly index: number; readonly configuration: Configuration }[]
  >()
  readonly #aggregates = new Map<string, AggregateHistory>()
  /** The last released sequence of each aggregate. */
  readonly released = new Map<string, number>()

  /** The renamed types, which event filters need. */
  readonly renamed: RenamedTypes

  constructor(init: CommitOracleInit) {
    this.#init = init
    this.renamed = renamedTypes(init.aggregates.values())
  }

  log(partition: number): readonly CanonicalEntry[] {
    return this.#logs.get(partition) ?? []
  }

  /** Returns all entries up to these positions, in commit order. */
  committedThrough(positions: Positions): readonly CommittedEntry[] {
    return this.#order.filter(({ partition, entry }) => entry.index <= (positions.get(partition) ?? 0))
  }

  /** Returns the committed events of a partition that are visible to readers, in order. */
  events(partition: number): readonly StoredEvent[] {
    return this.#events.get(partition) ?? []
  }

  /** Returns the same events after upcasting, as queries and reactions receive them. */
  current(partition: number): readonly StoredEvent[] {
    return this.#current.get(partition) ?? []
  }

  toCurrent = (row: StoredEvent): readonly StoredEvent[] => {
    const definition = this.#init.aggregates.get(row.aggregateType)
    return definition === undefined ? [row] : fitRow(definition, row)
  }

  configurations(
    partition: number,
  ): readonly { readonly index: number; readonly configuration: Configuration }[] {
    return this.#configurations.get(partition) ?? []
  }

  aggregates(): Iterable<AggregateHistory> {
    return this.#aggregates.values()
  }

  aggregate(key: AggregateKey): AggregateHistory | undefined {
    return this.#aggregates.get(aggregateName(key))
  }

  releasedThrough(key: AggregateKey): number {
    return this.released.get(aggregateName(key)) ?? 0
  }

  isKeptPermanently(type: string): boolean {
    const { ends, carry } = this.#init.aggregates.get(type) ?? {}
    return ends === undefined && carry === undefined
  }

  /** True if nodes may be unable to decrypt the aggregate's events. The oracle still has them in plain text. */
  mayBeForgotten(key: AggregateKey): boolean {
    return this.#init.mayBeForgotten(key)
  }

  /** True if the event was released, so readers and replicas may lack it. */
  mayBeGone = ({ aggregateType: type, aggregateId: id, sequence }: StoredEvent): boolean =>
    sequence <=
    Math.max(
      this.releasedThrough({ type, id }),
      this.#init.releasedBefore?.get(aggregateName({ type, id })) ?? 0,
    )

  /** Records that a replica was notified of these committed entries. `term` is a term that the replica has reached. */
  committed(
    partition: number,
    entries: readonly Entry[],
    source: { readonly term: number; readonly by: string },
  ): void {
    const log = this.#logs.getOrInsert(partition, [])
    for (const entry of entries) {
      const known = log[entry.index - 1]
      if (known !== undefined) {
        if (!isKnownHash(entry.hash) || sameBytes(known.entry.hash, entry.hash)) continue
        const text = `entry ${entry.index} was committed in term ${known.entry.term}, and ${source.by} reports another entry of term ${entry.term} as committed`
        this.#init.violated(text, { partition })
        return
      }
      if (entry.index !== log.length + 1) {
        const text = `${source.by} reports entry ${entry.index} as committed before any replica reported entry ${log.length + 1}`
        this.#init.violated(text, { partition })
        return
      }
      this.#add(partition, log, entry, source.term)
    }
  }

  #add(partition: number, log: CanonicalEntry[], entry: Entry, term: number): void {
    const record = entry.kind === 'command' ? decodeRecord(entry.payload) : null
    log.push({ entry, record, term: Math.max(term, log.at(-1)?.term ?? 0) })
    if (partition !== controllerPartition) this.#order.push({ partition, entry, term })
    if (entry.kind === 'config') this.#addConfiguration(partition, entry)
    if (record === null || partition === controllerPartition) return
    this.#addCommand(partition, entry, record)
  }

  /** Checks that at most one voter changes, so that the majorities of consecutive configurations overlap. */
  #addConfiguration(partition: number, entry: Entry): void {
    const list = this.#configurations.getOrInsert(partition, [])
    const configuration = decodeConfiguration(entry.payload)
    const before = list.at(-1)?.configuration.voters
    list.push({ index: entry.index, configuration })
    const isRestored = entry.index === (this.#init.restoredThrough?.get(partition) ?? -1) + 1
    if (before === undefined || isRestored) return
    const { voters } = configuration
    const changed = [...voters, ...before].filter(id => voters.includes(id) !== before.includes(id))
    if (changed.length > 1) {
      const text = `the configuration at ${entry.index} changes ${changed.length} voters at once: ${changed.join(', ')}`
      this.#init.violated(text, { partition })
    }
  }

  #addCommand(partition: number, { index, payload }: Entry, record: CommandRecord): void {
    const { aggregate: key, commandId, firstSequence } = record
    const name = aggregateName(key)
    const about = { partition, aggregate: name }
    const definition = this.#init.aggregates.get(key.type)
    const isOwn = isSystemType(key.type)
    const isTombstone = commandId.startsWith(forgetIdPrefix) && this.mayBeForgotten(key)
    if (
      definition === undefined ||
      !(isOwn || isTombstone || commandId.startsWith(removeIdPrefix) || this.#init.wasAsked(key, commandId))
    ) {
      this.#init.violated(`entry ${index} holds command ${commandId} of ${name}, which no client sent`, about)
      return
    }
    const history = this.#aggregates.getOrInsertComputed(name, () => newHistory(key, partition, definition))
    const before = history.commands.get(commandId)
    if (before !== undefined) {
      this.#init.violated(
        `command ${commandId} of ${name} took effect twice: in entry ${before} and in ${index}`,
        about,
      )
      return
    }
    if (firstSequence !== history.events.length + 1) {
      const text = `entry ${index} begins ${name} at sequence ${firstSequence}, after ${history.events.length}`
      this.#init.violated(text, about)
      return
    }
    history.commands.set(commandId, index)
    const rows = toStoredEvents(record, { partition, index }).map(decryptRow)
    if (!isOwn) {
      addTo(this.#events, partition, rows)
      addTo(this.#current, partition, rows.flatMap(this.toCurrent))
    }
    for (const row of rows) {
      history.events.push(row)
      const { type, version, data } = row
      const event = timed(definition, { type, version, data: JSON.parse(data) as unknown }, row.timeMs)
      history.states.push(applyEvent(definition, copyState(history.states.at(-1), true), event, row))
    }
    this.#init.onCommand(history, rows, !isWithNext(payload))
    for (const row of rows) if (isOwn && row.type === releasedEventType) this.#release(row)
  }

  #release(by: StoredEvent): void {
    const { type, through } = JSON.parse(by.data) as Released
    for (const [id, sequence] of through) {
      const history = this.aggregate({ type, id })
      if (history === undefined) {
        this.#init.violated(
          `entry ${by.index} releases events of ${aggregateName({ type, id })}, which has none`,
          by,
        )
        continue
      }
      const rows = history.events.slice(0, sequence).filter(row => !this.mayBeGone(row))
      this.#init.onRelease?.({ history, by, rows, tombstone: history.events[sequence] })
      this.released.set(aggregateName(history.key), Math.max(sequence, this.releasedThrough(history.key)))
    }
  }
}

function addTo(all: Map<number, StoredEvent[]>, partition: number, rows: readonly StoredEvent[]): void {
  all.getOrInsert(partition, []).push(...rows)
}

/** True if the last event of the aggregate is a tombstone. */
export const hasEnded = (history: AggregateHistory | undefined): boolean =>
  history?.events.at(-1)?.type === removedEventType

const newHistory = (key: AggregateKey, partition: number, definition: AnyAggregate): AggregateHistory => ({
  key,
  partition,
  events: [],
  states: [copyState(definition.emptyState, true)],
  commands: new Map(),
})

export const sameBytes = (a: Uint8Array, b: Uint8Array): boolean => {
  if (a.length !== b.length) return false
  for (let index = 0; index < a.length; index += 1) if (a[index] !== b[index]) return false
  return true
}
