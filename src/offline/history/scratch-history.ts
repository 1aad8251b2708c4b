// A copy of the history in a scratch database. A source can be read only once and only in log order, whereas the check
// needs the events by aggregate and in the order of each query. SQLite sorts them on disk, so memory stays constant.

import type { AggregateKey } from '../../core/aggregate/command.ts'
import {
  forgottenEventType,
  isSystemType,
  processPrefix,
  removedEventType,
} from '../../core/aggregate/system-types.ts'
import { hasCode } from '../../core/errors.ts'
import { type JudgedEvent, withErasedForm } from '../../core/events/judge-stored.ts'
import { type ErasureMarks, marksOf } from '../../core/events/personal-fields.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { erasedPrefix, isLikeSealed, sealedField } from '../../core/events/sealed-data.ts'
import { mergeKeyOf } from '../../core/history/causal-order.ts'
import { cutsAggregate, toCut } from '../../core/history/event-order.ts'
import { hash32 } from '../../core/partitions/hash.ts'
import { groupOf } from '../../core/partitions/partition-of.ts'
import { checkpointType } from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { openRow } from '../../store/event-cipher.ts'
import type { KeyReader } from '../../store/key-store.ts'
import type { EventKind } from '../../store/store.ts'
import { CheckpointFold } from './checkpoint-fold.ts'
import { openScratchDatabase, pagesOf } from './scratch-database.ts'
import { ScratchOutcomes } from './scratch-outcomes.ts'

type Row = readonly [
  number,
  number,
  number,
  string,
  string,
  number,
  string,
  number,
  string,
  string,
  string,
  number,
  /** The JSON of the marks, for an event that a node has decrypted. */
  (string | null)?,
  /** The data that such an event had before. */
  (string | null)?,
]
type Pages = Iterable<readonly StoredEvent[]>
type CountedKind = Omit<EventKind, 'events' | 'aggregates'> & { events: number; aggregates: number }

const columns =
  'partition, entry, offset, aggregate_type, aggregate_id, sequence, type, version, data, metadata, command_id, time_ms'

/** With `order: 'partition'`, a build takes about this many entries of each partition in turn. */
const turnEntries = 200

const withoutOrigin = { metadata: '{}', commandId: '' }

const toEvent = (row: Row): StoredEvent => ({
  partition: row[0],
  index: row[1],
  offset: row[2],
  aggregateType: row[3],
  aggregateId: row[4],
  sequence: row[5],
  type: row[6],
  version: row[7],
  data: row[8],
  metadata: row[9],
  commandId: row[10],
  timeMs: row[11],
})

/** Not every source says which entries form a command. A wrong match only lengthens a turn or a transaction. */
export const isSameCommand = (one: StoredEvent, other: StoredEvent): boolean =>
  one.partition === other.partition && one.commandId === other.commandId && one.timeMs === other.timeMs

export class ScratchHistory {
  readonly checkpoints = new CheckpointFold()
  readonly #db = openScratchDatabase()
  readonly outcomes: ScratchOutcomes
  readonly #samplePercent: number
  readonly #insert
  readonly #insertTurn
  readonly #findCutOff
  readonly #kinds = new Map<string, CountedKind>()
  /** The number of copied events by aggregate type, including the steps of process instances. */
  readonly #copied = new Map<string, number>()
  /** The merge key of the last event in each partition. */
  readonly #lastKeys = new Map<number, number>()
  /** The first event of the last command in each partition. */
  readonly #lastCommands = new Map<number, StoredEvent>()
  /** True if keys fall within a partition, as when a clock went back. */
  #hasFallingKeys = false
  readonly #encryptedTypes = new Set<string>()
  #keys: KeyReader = { find: () => undefined }
  #cuts: string | null = null
  #turns = 0

  /** Copies this percentage of the aggregates. Those with the same id or group are sampled together. */
  constructor(samplePercent: number) {
    this.#samplePercent = samplePercent
    // Cuts and cutoffs are written while events are being iterated.
    this.#db.unsafeMode(true)
    this.#db.exec(`
      pragma journal_mode = off;
      create table events (${columns}, merge_key, command_entry, marks, sealed);
      create table turns (list, partition, through, turn, primary key (list, partition, through)) without rowid;
      create table cutoffs (aggregate_type, aggregate_id, sequence, primary key (aggregate_type, aggregate_id)) without rowid;
      create table cut_off (aggregate_type, aggregate_id, primary key (aggregate_type, aggregate_id)) without rowid;
      begin`)
    this.outcomes = new ScratchOutcomes(this.#db)
    this.#insert = this.#db.prepare(
      'insert into events values (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, null, null)',
    )
    this.#insertTurn = this.#db.prepare('insert or ignore into turns values (?, ?, ?, ?)')
    this.#findCutOff = this.#db.prepare('select 1 from cut_off where aggregate_type = ? and aggregate_id = ?')
  }

  /** Takes the events of each partition in log order. */
  add(event: StoredEvent): void {
    const { partition, aggregateType, aggregateId, data, timeMs } = event
    this.outcomes.add(event)
    if (!isSystemType(aggregateType)) this.#count(event)
    else if (!aggregateType.startsWith(processPrefix)) {
      if (aggregateType === checkpointType) this.checkpoints.add(event)
      if (aggregateType === cutsAggregate.type) this.#addCut(event)
      return
    }
    // The seed keeps the sample independent of the partition, which is also derived from a hash of the id.
    if (
      this.#samplePercent < 100 &&
      hash32(`${groupOf(aggregateId)}\nsample`) / 2 ** 32 >= this.#samplePercent / 100
    )
      return
    const mergeKey = mergeKeyOf(event)
    this.#hasFallingKeys ||= mergeKey < (this.#lastKeys.get(partition) ?? mergeKey)
    this.#lastKeys.set(partition, mergeKey)
    this.#copied.set(aggregateType, (this.#copied.get(aggregateType) ?? 0) + 1)
    const isEncrypted = isLikeSealed(data)
    if (isEncrypted) this.#encryptedTypes.add(aggregateType)
    const { index, offset, sequence, type, version } = event
    // Steps can outnumber the events, and no check reads these fields of a step.
    const { metadata, commandId } = isSystemType(aggregateType) && !isEncrypted ? withoutOrigin : event
    const before = this.#lastCommands.get(partition)
    const first = before !== undefined && isSameCommand(before, event) ? before : event
    this.#lastCommands.set(partition, first)
    this.#insert.run(
      partition,
      index,
      offset,
      aggregateType,
      aggregateId,
      sequence,
      type,
      version,
      data,
      metadata,
      commandId,
      timeMs,
      mergeKey,
      first.index,
    )
  }

  #count({ aggregateType, type: eventType, version, sequence, partition, index }: StoredEvent): void {
    const key = `${aggregateType}/${version}/${eventType}`
    let kind = this.#kinds.get(key)
    if (kind === undefined) {
      kind = { aggregateType, eventType, version, events: 0, aggregates: 0, first: { partition, index } }
      this.#kinds.set(key, kind)
    }
    kind.events += 1
    if (sequence === 1) kind.aggregates += 1
  }

  #addCut(event: StoredEvent): void {
    if (event.type !== 'Cut') return
    for (const stage of toCut(event).stages) {
      this.#turns += 1
      for (const [partition, through] of stage)
        this.#insertTurn.run(event.aggregateId, partition, through, this.#turns)
    }
  }

  /** Call this after the last `add`. `cuts` names the list that defines the global order, if there is one. */
  index(cuts: string | null): void {
    this.#cuts = cuts
    this.#db.exec('create index by_aggregate on events (aggregate_type, aggregate_id, sequence)')
  }

  /** The aggregate types that have encrypted events. */
  encryptedTypes(): readonly string[] {
    return [...this.#encryptedTypes]
  }

  /** Returns a function that replaces an encrypted event with the form in which a node has delivered it. */
  replacer(): (event: StoredEvent) => void {
    const update = this.#db.prepare(
      'update events set type = ?, version = ?, sealed = data, data = ?, marks = ? where aggregate_type = ? and aggregate_id = ? and sequence = ?',
    )
    return event =>
      void update.run(
        event.type,
        event.version,
        event.data,
        JSON.stringify(marksOf(event)),
        event.aggregateType,
        event.aggregateId,
        event.sequence,
      )
  }

  /**
   * Decrypts with these keys from now on, and cuts each aggregate off before its first event that they cannot decrypt.
   * Returns the number of those aggregates.
   */
  useKeys(keys: KeyReader | null): number {
    if (keys !== null) this.#keys = keys
    if (this.#encryptedTypes.size === 0) return 0
    const cutOff = this.#db.prepare('insert or ignore into cutoffs values (?, ?, ?)')
    const encrypted = this.#db.prepare(
      `select ${columns} from events where data like '{"${sealedField}":%' order by rowid`,
    )
    for (const page of pagesOf(encrypted, [], toEvent))
      for (const event of page) {
        try {
          openRow(this.#keys, event)
        } catch (error) {
          if (!hasCode(error, 'KEY_UNAVAILABLE', 'EVENT_UNREADABLE')) throw error
          cutOff.run(event.aggregateType, event.aggregateId, event.sequence)
        }
      }
    return this.#applyCutoffs()
  }

  /** Cuts each aggregate off at its first missing event, and returns the number of those aggregates. */
  dropAfterGaps(): number {
    this.#db.exec(`
      insert into cutoffs select aggregate_type, aggregate_id, min(sequence) from events as later
      where sequence > 1 and type != '${removedEventType}' and not exists (
        select 1 from events
        where aggregate_type = later.aggregate_type and aggregate_id = later.aggregate_id and sequence = later.sequence - 1)
      group by aggregate_type, aggregate_id`)
    return this.#applyCutoffs()
  }

  drop({ type, id }: AggregateKey): void {
    this.#db.prepare('delete from events where aggregate_type = ? and aggregate_id = ?').run(type, id)
  }

  /** The aggregates that have a tombstone, and whose first events are gone. */
  shortened(): Iterable<readonly AggregateKey[]> {
    const statement = this.#db.prepare(`
      select aggregate_type, aggregate_id from events group by 1, 2
      having min(sequence) > 1 and max(type = '${removedEventType}')`)
    return pagesOf(statement, [], ([type, id]: readonly [string, string]) => ({ type, id }))
  }

  /** Counts the events that a node has delivered without their personal data, because their subject is forgotten. */
  countErased(): number {
    const sql = `select count(*) from events 
      where marks ->> 'isErased' or data like '${erasedPrefix}%'
        or type = '${forgottenEventType}' and data ->> 'type' is not null`
    return Number(this.#db.prepare(sql).pluck().get())
  }

  /** What remains of an aggregate is a valid earlier history of it. */
  #applyCutoffs(): number {
    this.#db.exec(`
      delete from events where rowid in (
        select events.rowid from cutoffs cross join events using (aggregate_type, aggregate_id)
        where events.sequence >= cutoffs.sequence);
      insert or ignore into cut_off select aggregate_type, aggregate_id from cutoffs`)
    return this.#db.prepare('delete from cutoffs').run().changes
  }

  /** Whether the aggregate lacks its later events, because one of them is missing or cannot be decrypted. */
  isCutOff({ type, id }: AggregateKey): boolean {
    return this.#findCutOff.get(type, id) !== undefined
  }

  countCutOff(type: string): number {
    return Number(this.#db.prepare('select count(*) from cut_off where aggregate_type = ?').pluck().get(type))
  }

  /** The kinds of all application events that were read, including those outside of the sample. */
  kinds(): readonly EventKind[] {
    return [...this.#kinds.values()]
  }

  /** The aggregate types that have copied events, including the types of process instances. */
  types(): readonly string[] {
    return [...this.#copied.keys()]
  }

  /** Counts the copied events of these aggregate types. The default is all application types. */
  count(types?: readonly string[]): number {
    return this.#selected(types).reduce((sum, type) => sum + (this.#copied.get(type) ?? 0), 0)
  }

  #selected(types: readonly string[] | undefined): readonly string[] {
    return types ?? this.types().filter(type => !isSystemType(type))
  }

  /** The events of one type, one aggregate after the other. */
  byAggregate(type: string): Iterable<readonly JudgedEvent[]> {
    const where = 'aggregate_type = ? order by aggregate_id, sequence'
    return this.#select(where, [type], row => withErasedForm(this.#open(row), row[13] ?? row[8]))
  }

  ofAggregate(
    { type, id }: AggregateKey,
    fromSequence: number,
    throughSequence = Number.MAX_SAFE_INTEGER,
  ): Pages {
    const where = 'aggregate_type = ? and aggregate_id = ? and sequence between ? and ? order by sequence'
    return this.#select(where, [type, id, fromSequence, throughSequence])
  }

  /** The events of these aggregate types, in the order in which a node would build a query from them. */
  inOrder(types: readonly string[] | undefined, order?: 'cluster' | 'partition'): Pages {
    // The plus sign avoids the index, because a scan reads the file sequentially.
    const where = '+aggregate_type in (select value from json_each(?))'
    const selected = JSON.stringify(this.#selected(types).filter(type => !isSystemType(type)))
    if (order === 'partition')
      return this.#select(
        `${where} order by cast(command_entry / ${turnEntries} as integer), partition, rowid`,
        [selected],
      )
    const isCut = order === 'cluster' && this.#cuts !== null
    const turn = isCut
      ? `(select turn from turns where list = @cuts and partition = events.partition and through >= events.entry
          order by through limit 1)`
      : 'null'
    // A merge equals a sort by the running maximum of each partition, which costs a second sort.
    const key = this.#hasFallingKeys
      ? `max(merge_key) over (partition by ${turn}, events.partition order by rowid)`
      : 'merge_key'
    return this.#select(`${where} order by ${turn} nulls last, ${key}, partition, rowid`, [
      selected,
      { cuts: this.#cuts },
    ])
  }

  #select(where: string, parameters: readonly unknown[], open = (row: Row) => this.#open(row)): Pages {
    const statement = this.#db.prepare(`select ${columns}, marks, sealed from events where ${where}`)
    return pagesOf(statement, parameters, open)
  }

  #open(row: Row): StoredEvent {
    const marks = row[12] == null ? undefined : (JSON.parse(row[12]) as ErasureMarks)
    return marks === undefined ? openRow(this.#keys, toEvent(row)) : { ...toEvent(row), ...marks }
  }

  close(): void {
    this.#db.close()
  }
}
