// The second pass. It appends each old entry to its new partition, in the order of readers, and then the translated state.
import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import { stopType } from '../../aggregates/stop-marker.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { cutsAggregate } from '../../core/history/event-order.ts'
import { wasRegrouped } from '../../core/history/history-identity.ts'
import type { Positions } from '../../core/history/position.ts'
import { restoredAggregate } from '../../readers/reactions/restores.ts'
import type { KeyReader } from '../../store/key-store.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { shortDigestIn } from '../../store/removed-entry.ts'
import type { BackupPart } from '../backup/index.ts'
import { retentionAggregate } from '../retention/index.ts'
import { cannotRegroup, type Layout, locate } from './layout.ts'
import { mergeHistory, type OldCommand, type OldEntry } from './merge-history.ts'
import { type MovedReaders, moveReaders } from './move-readers.ts'
import { MovedRestores } from './move-restores.ts'
import { MovedRetention } from './move-retention.ts'
import { NewLogs } from './new-logs.ts'
import { OldEnds } from './old-ends.ts'
import { OrderHash } from './order-hash.ts'
import { stateTypes } from './partition-state.ts'
import type { OldHistory } from './read-history.ts'

/** These aggregates describe one partition. They are written afresh, or dropped. */
export const partitionTypes: ReadonlySet<string> = new Set([
  ...stateTypes,
  restoredAggregate.type,
  cutsAggregate.type,
  stopType,
])

export class HistoryRewriter {
  readonly logs: NewLogs
  readonly readers: MovedReaders
  readonly order = new OrderHash()
  readonly oldEnds = new OldEnds()
  /** By new partition, from 1. */
  readonly events: number[]
  readonly types = new Set<string>()
  readonly counts = { oldEntries: 0, splitCommands: 0, placeholders: 0 }
  /** The last index of the copied history in each new partition, once it is complete. */
  historyEnds: Positions = new Map()
  readonly #old: OldHistory
  readonly #keys: KeyReader
  readonly #retention: MovedRetention
  /** The outcomes whose target was unknown in their turn. They stay encoded, because retention leaves many of them. */
  readonly #lateOutcomes = { ids: new Set<string>(), payloads: [] as Uint8Array[] }
  /** By new partition. Only an earlier regrouping can have made several copies of a placeholder. */
  readonly #placeholders: ReadonlyMap<number, Set<string>> | undefined
  readonly #restores: MovedRestores

  constructor(old: OldHistory, { aggregates }: Layout, keys: KeyReader) {
    this.#old = old
    this.#keys = keys
    this.logs = new NewLogs(old)
    this.readers = moveReaders(old, this.logs)
    this.#retention = new MovedRetention(old, this.logs, aggregates)
    this.#restores = new MovedRestores(this.logs)
    this.events = this.logs.partitions.map(() => 0)
    if (wasRegrouped(old.summary.cluster))
      this.#placeholders = new Map(this.logs.partitions.map(one => [one, new Set()]))
  }

  /** Yields batches of the entries of the new partitions. Throws INVALID_ARGUMENT for what cannot continue there. */
  *run(): Generator<readonly BackupPart[], void> {
    for (const command of mergeHistory(this.#old.partitions)) {
      this.#take(command)
      if (this.logs.isFull) yield this.logs.flush()
    }
    this.#restores.end()
    for (const payload of this.#lateOutcomes.payloads) {
      this.#placeLateOutcome(payload)
      if (this.logs.isFull) yield this.logs.flush()
    }
    this.historyEnds = this.logs.heads()
    const end = (partition: number): number => this.historyEnds.get(partition) ?? 0
    this.#retention.write(end)
    this.readers.write(end)
    yield this.logs.flush()
  }

  #take(command: OldCommand): void {
    this.counts.oldEntries += command.type === 'removed' ? 1 : command.entries.length
    if (command.type === 'removed') {
      // The placeholder does not name its aggregate, but that has a tombstone.
      for (const heir of command.source.heirs) this.#copyPlaceholder(heir, command.payload)
      return
    }
    for (const entry of command.entries) this.oldEnds.take(entry)
    const [first] = command.entries
    const { aggregate } = first.record
    if (!partitionTypes.has(aggregate.type)) this.#copyCommand(command.entries)
    else if (aggregate.type === retentionAggregate.type) this.#retention.divide(first.record)
    else if (aggregate.type === restoredAggregate.type) this.#restores.take(first.partition, first.record)
  }

  #copyPlaceholder(partition: number, payload: Uint8Array): void {
    const known = this.#placeholders?.get(partition)
    if (known?.has(shortDigestIn(payload)) === true) return
    known?.add(shortDigestIn(payload))
    this.logs.copyPlaceholder(partition, payload)
    this.counts.placeholders += 1
  }

  /** A command stays one run of entries if its members stay together. */
  #copyCommand(entries: readonly [OldEntry, ...OldEntry[]]): void {
    const source = entries[0].partition
    this.#restores.writeDue(source)
    const homes = entries.map(entry => this.#homeOf(entry))
    for (const [at, home] of homes.entries())
      if (
        home !== undefined &&
        !this.#restores.isKept(source, home) &&
        this.readers.isOpen(entries[at] as OldEntry)
      )
        this.#restores.keep(source, home)
    const isWhole = homes.every(home => home === homes[0])
    if (!isWhole) this.counts.splitCommands += 1
    for (const [at, entry] of entries.entries()) {
      const partition = homes[at]
      if (partition === undefined) continue
      const { record } = entry
      const index = this.logs.copy(partition, entry, {
        isWithPrevious: isWhole && at > 0,
        isWithNext: isWhole && at < entries.length - 1,
      })
      if (record.aggregate.type === keptOutcomeType) continue
      this.#old.outcomes.take(record, this.#keys)
      this.readers.take(entry, { partition, index, keepsRestore: this.#restores.isKept(source, partition) })
      this.#retention.take(entry, partition, index)
      this.order.addRecord(record)
      if (isSystemType(record.aggregate.type)) continue
      this.types.add(record.aggregate.type)
      this.events[partition - 1] = (this.events[partition - 1] ?? 0) + record.events.length
    }
  }

  /** Returns undefined for an outcome that must wait for its target. */
  #homeOf(entry: OldEntry): number | undefined {
    const { aggregate } = entry.record
    if (aggregate.type !== keptOutcomeType) return locate(this.#old.settings, aggregate)
    const { ids, payloads } = this.#lateOutcomes
    const target = ids.has(aggregate.id) ? undefined : this.#old.outcomes.targetOf(aggregate.id)
    if (target !== undefined) return locate(this.#old.settings, target)
    ids.add(aggregate.id)
    // The copy lets go of the piece that the entry was read from.
    payloads.push(Buffer.from(entry.payload))
    return undefined
  }

  /** An outcome whose step is removed or erased is never asked for again, so any partition will do. */
  #placeLateOutcome(payload: Uint8Array): void {
    const { outcomes, settings } = this.#old
    const record = decodeRecord(payload)
    const target = outcomes.targetOf(record.aggregate.id)
    const activity = outcomes.unreadableSenderOf(record.aggregate.id)
    if (target === undefined && activity !== undefined && this.readers.hasWork(activity))
      throw cannotRegroup(
        `activity ${activity} has unfinished work, and the keys of its results are missing`,
        'Name the key copy with --keys',
      )
    this.logs.copy(locate(settings, target ?? record.aggregate), { record, payload })
  }
}
