// Builds the logs of the new partitions. Stamps rise strictly across all of them, so every layout merges to the same order.
import { hash } from 'node:crypto'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import { type Entry, genesisHash } from '../../raft/entry.ts'
import { hashEntry } from '../../store/hash-entry.ts'
import { encodeRecord, isWithNext } from '../../store/record-codec.ts'
import { rechainedPayload } from '../../store/removed-entry.ts'
import type { BackupPart } from '../backup/index.ts'
import { partitionsOf } from './layout.ts'
import type { OldEntry } from './merge-history.ts'
import type { OldHistory } from './read-history.ts'

/** The entries are handed to the store at this size. */
const pendingBytesMax = 512 * 1024

interface NewLog {
  index: number
  hash: Uint8Array
  pending: Entry[]
}

export class NewLogs {
  readonly partitions: readonly number[]
  readonly #logs: readonly NewLog[]
  /** A lease names its term, so no term of the old cluster may be used again. */
  readonly #term: number
  readonly #timeMs: number
  /** By name: the last sequence of each aggregate that is written afresh. */
  readonly #sequences = new Map<string, number>()
  #stamp = 0
  #pendingBytes = 0

  constructor({ settings, summary, highestTerm, configuration }: OldHistory) {
    this.partitions = partitionsOf(settings)
    this.#logs = this.partitions.map(() => ({ index: 0, hash: genesisHash, pending: [] }))
    this.#term = highestTerm
    this.#timeMs = Date.parse(summary.takenAt)
    for (const partition of this.partitions)
      this.#append(partition, configuration?.kind ?? 'noop', configuration?.payload ?? new Uint8Array())
  }

  get isFull(): boolean {
    return this.#pendingBytes >= pendingBytesMax
  }

  head(partition: number): number {
    return this.#logOf(partition).index
  }

  heads(): Positions {
    return new Map(this.partitions.map(partition => [partition, this.head(partition)]))
  }

  /** Returns the new index. The entries of a command that stays whole share their stamp. */
  copy(
    partition: number,
    { record, payload }: Pick<OldEntry, 'record' | 'payload'>,
    run = { isWithPrevious: false, isWithNext: false },
  ): number {
    if (!run.isWithPrevious) this.#stamp = Math.max(this.#stamp + 1, record.stamp ?? 0)
    const isSame = record.stamp === this.#stamp && run.isWithNext === isWithNext(payload)
    return this.#append(
      partition,
      'command',
      isSame ? payload : encodeRecord({ ...record, stamp: this.#stamp }, run),
    )
  }

  /** The original hash belongs to another chain. The new one still makes this log's later hashes depend on its earlier ones. */
  copyPlaceholder(partition: number, payload: Uint8Array): void {
    const chained = hash('sha256', Buffer.concat([this.#logOf(partition).hash, payload]), 'buffer')
    this.#append(partition, 'removed', rechainedPayload(payload, chained))
  }

  /** Appends a record as it is, without a stamp. */
  add(partition: number, record: CommandRecord): void {
    this.#append(partition, 'command', encodeRecord(record))
  }

  /** Appends an event to a system aggregate. `after` is the number of its events that were copied. */
  write(
    partition: number,
    aggregate: AggregateKey,
    { type, data }: { readonly type: string; readonly data: unknown },
    after = 0,
  ): void {
    const firstSequence = (this.#sequences.get(aggregateName(aggregate)) ?? after) + 1
    this.#sequences.set(aggregateName(aggregate), firstSequence)
    this.#stamp += 1
    this.add(partition, {
      aggregate,
      commandId: `${ownIdPrefix}regroup/${firstSequence}`,
      firstSequence,
      timeMs: this.#timeMs,
      stamp: this.#stamp,
      metadata: '{}',
      events: [{ type, version: 1, data: JSON.stringify(data) }],
    })
  }

  flush(): readonly BackupPart[] {
    this.#pendingBytes = 0
    return this.#logs.flatMap(({ pending }, at) =>
      pending.length === 0 ? [] : { type: 'entries', partition: at + 1, entries: pending.splice(0) },
    )
  }

  #logOf(partition: number): NewLog {
    return this.#logs[partition - 1] as NewLog
  }

  #append(partition: number, kind: Entry['kind'], payload: Uint8Array): number {
    const log = this.#logOf(partition)
    const entry = { index: log.index + 1, term: this.#term, kind, payload, hash: log.hash }
    entry.hash = hashEntry(log.hash, entry)
    log.index = entry.index
    log.hash = entry.hash
    log.pending.push(entry)
    this.#pendingBytes += payload.length
    return entry.index
  }
}
