// An in-memory local store for tests, demonstrations and ephemeral nodes. It behaves like the SQLite store.
import { randomUUID } from 'node:crypto'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import { invariant } from '../../core/assert.ts'
import { GlynError } from '../../core/errors.ts'
import { isOfAggregate, passesStored } from '../../core/events/event-filter.ts'
import {
  type CommandRecord,
  markWithNext,
  type StoredEvent,
  toStoredEvents,
} from '../../core/events/record.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { decodeConfiguration } from '../../raft/configuration.ts'
import { type Entry, genesisHash, isKnownHash } from '../../raft/entry.ts'
import { entryBytes } from '../../raft/entry-bytes.ts'
import type { HardState, LogReader } from '../../raft/raft.ts'
import { type Block, checkBlock, encodeBlock } from '../block.ts'
import {
  checkWrite,
  emptyHardState,
  highestStampSetting,
  levelSetting,
  storageIdIsReserved,
  storageIdSetting,
} from '../check-write.ts'
import { closableStore } from '../closable-stores.ts'
import { hashEntry } from '../hash-entry.ts'
import { byBytes, byKey } from '../key-order.ts'
import { decodeRecord, isWithNext } from '../record-codec.ts'
import { removedEntry, shortDigestIn, shortDigestOf } from '../removed-entry.ts'
import { beginnings, fromRemoval, isWhole } from '../removed-events.ts'
import { writeInstead } from '../sent-blocks.ts'
import type {
  EventKind,
  LocalStore,
  PartitionWrite,
  RecoveredPartition,
  Removal,
  SentBlock,
  Snapshot,
  StoreBatch,
} from '../store.ts'

interface Row {
  readonly entry: Entry
  /** The record is kept even after its events are removed. Reads filter them out. */
  readonly record: CommandRecord | null
}

interface Partition {
  hardState: HardState
  /** The row of index n is at n - 1. */
  readonly rows: Row[]
  /** The rows up to this index were decoded from blocks. */
  packedIndex: number
  readonly blocks: SentBlock[]
}

/** The locations of one aggregate's events. `events[n]` has the sequence n + 1. */
interface Stream {
  readonly key: AggregateKey
  readonly events: { readonly partition: number; readonly index: number; readonly offset: number }[]
  /** Indexes by command id. */
  readonly commands: Map<string, number>
}

export interface MemoryStoreOptions {
  /** Defaults to a new UUID. */
  readonly storageId?: string
  /**
   * If set, committed entries make a round trip through blocks of this size, like old history on disk, and the store
   * fails if they change. This saves no memory.
   */
  readonly blockCharacters?: number
}

export function createMemoryStore(options: MemoryStoreOptions = {}): LocalStore {
  const { blockCharacters } = options
  const partitions = new Map<number, Partition>()
  const streams = new Map<string, Stream>()
  const snapshots = new Map<string, Snapshot>()
  const settings = new Map<string, string>()
  /** The last removed sequence of each aggregate. */
  const removals = new Map<string, number>()
  /** The digests of commands that arrived as removed entries. See `removed-entry.ts`. */
  const removedCommands = new Set<string>()
  const removedThrough = (aggregate: AggregateKey): number => removals.get(keyOf(aggregate)) ?? 0
  const kinds = createEventKinds()
  const statistics = { events: 0, entries: 0, bytes: 0, freeBytes: 0, commits: 0 }
  let failure: Error | null = null

  const rowsOf = (partition: number): readonly Row[] => partitions.get(partition)?.rows ?? []

  function apply(batch: StoreBatch): void {
    const records = checkBatch(batch)
    for (const write of batch.partitions) applyPartition(write, records)
    for (const snapshot of batch.snapshots) {
      if (snapshot.sequence <= removedThrough(snapshot.aggregate)) continue
      const key = keyOf(snapshot.aggregate)
      const stored = snapshots.get(key)
      const isNewer =
        stored === undefined ||
        snapshot.sequence >= stored.sequence ||
        snapshot.definition !== stored.definition
      if (isNewer) snapshots.set(key, snapshot)
    }
    for (const [name, value] of Object.entries(batch.settings)) {
      if (value === null) settings.delete(name)
      else if (name === levelSetting) raise(name, Number(value))
      else settings.set(name, value)
    }
    statistics.commits += 1
  }

  function raise(setting: string, value: number): void {
    if (value > Number(settings.get(setting) ?? 0)) settings.set(setting, String(value))
  }

  /** Validates the whole batch before anything changes. */
  function checkBatch(batch: StoreBatch): Map<Entry, CommandRecord> {
    invariant(!Object.hasOwn(batch.settings, storageIdSetting), storageIdIsReserved)
    const records = new Map<Entry, CommandRecord>()
    const seen = new Set<number>()
    for (const write of batch.partitions) {
      invariant(!seen.has(write.partition), `partition ${write.partition} stands twice in one batch`)
      seen.add(write.partition)
      const rows = rowsOf(write.partition)
      const hardState = partitions.get(write.partition)?.hardState ?? emptyHardState
      checkWrite(write, { hardState, lastIndex: rows.length })
      const next = new Map<string, number>()
      for (const { record } of rows.slice((write.truncateFrom ?? rows.length + 1) - 1).reverse()) {
        if (record !== null) next.set(keyOf(record.aggregate), record.firstSequence)
      }
      for (const entry of write.entries) {
        if (entry.kind !== 'command') continue
        const record = decodeRecord(entry.payload)
        const key = keyOf(record.aggregate)
        const free = next.get(key) ?? (streams.get(key)?.events.length ?? 0) + 1
        const { type, id } = record.aggregate
        invariant(
          record.firstSequence >= free,
          `partition ${write.partition}, index ${entry.index}: sequence ${record.firstSequence} of ${aggregateName({ type, id })} exists`,
        )
        next.set(key, record.firstSequence + record.events.length)
        records.set(entry, record)
      }
    }
    return records
  }

  function applyPartition(write: PartitionWrite, records: ReadonlyMap<Entry, CommandRecord>): void {
    const { partition: number } = write
    const partition = partitions.get(number) ?? {
      hardState: emptyHardState,
      rows: [],
      packedIndex: 0,
      blocks: [],
    }
    partitions.set(number, partition)
    unpack(write, partition)
    while (write.truncateFrom !== null && partition.rows.length >= write.truncateFrom) {
      const row = partition.rows.pop()
      if (row === undefined) continue
      forget(number, row)
      const aggregate =
        row.record === null || write.isGivenUp !== true ? undefined : keyOf(row.record.aggregate)
      if (aggregate !== undefined && (snapshots.get(aggregate)?.index ?? 0) >= write.truncateFrom)
        snapshots.delete(aggregate)
    }
    for (const entry of write.entries) {
      const record = records.get(entry) ?? null
      partition.rows.push({ entry, record })
      if (record !== null) remember(record, { partition: number, index: entry.index })
      if (entry.kind === 'removed') removedCommands.add(`${number}/${shortDigestIn(entry.payload)}`)
      statistics.entries += 1
      statistics.bytes += entry.payload.length
    }
    if (write.hardState !== null) partition.hardState = write.hardState
    if (blockCharacters !== undefined && number !== controllerPartition) pack(partition, blockCharacters)
  }

  /** Returns the entry, or its `removed` replacement if its events are removed. */
  function entryLeft({ entry, record }: Row): Entry {
    if (entry.kind !== 'command' || record === null || removals.size === 0) return entry
    const last = record.firstSequence + record.events.length - 1
    return last > removedThrough(record.aggregate) ? entry : removedEntry(entry, record)
  }

  /** Rewrites the blocks without the removed events. */
  function rewrite({ rows, blocks }: Partition): void {
    for (const [blockIndex, { firstIndex, lastIndex, hash }] of blocks.entries()) {
      const some = rows.slice(firstIndex - 1, lastIndex)
      if (some.every(row => entryLeft(row) === row.entry)) continue
      const block = encodeBlock(some.map(entryLeft), Number.POSITIVE_INFINITY)
      invariant(block !== null, () => `the entries ${firstIndex} to ${lastIndex} are no block any more`)
      blocks[blockIndex] = { ...block, hash }
      readBack(rows, block, some.map(entryLeft))
    }
  }

  /**
   * Replaces the rows with the block's content. Throws an InvariantError unless the block holds exactly these entries.
   */
  function readBack(rows: Row[], block: Block, entries: readonly Entry[]): void {
    const previousHash = rows[block.firstIndex - 2]?.entry.hash ?? genesisHash
    const checked = checkBlock(block, { entries, previousHash, hashEntry })
    invariant(checked.fault === null, () => `entry ${checked.fault} is another one in its block`)
    for (const entry of checked.opened.entries(previousHash, hashEntry)) {
      const before = rows[entry.index - 1]
      const record = entry.kind === 'command' ? decodeRecord(entry.payload) : (before?.record ?? null)
      statistics.bytes += entry.payload.length - (before?.entry.payload.length ?? 0)
      rows[entry.index - 1] = { entry, record }
    }
  }

  function pack(partition: Partition, charactersMin: number): void {
    const { rows, hardState } = partition
    for (;;) {
      const { packedIndex } = partition
      const entries = rows.slice(packedIndex, hardState.commit).map(entryLeft)
      // Summing the sizes is cheaper than encoding a block that is not full.
      if (entries.reduce((sum, entry) => sum + entryBytes(entry), 0) < charactersMin) return
      const block = encodeBlock(entries, charactersMin)
      if (block === null) return
      readBack(rows, block, entries)
      partition.packedIndex = block.lastIndex
      partition.blocks.push({ ...block, hash: rows[block.lastIndex - 1]?.entry.hash ?? genesisHash })
    }
  }

  /** Blocks hold committed entries, so they are truncated only when the replica discards its log. */
  function unpack(
    { partition: number, truncateFrom, isGivenUp }: PartitionWrite,
    partition: Partition,
  ): void {
    if (truncateFrom === null || truncateFrom > partition.packedIndex) return
    invariant(isGivenUp === true, `partition ${number}: truncate from ${truncateFrom}, which is in a block`)
    const { blocks } = partition
    while ((blocks.at(-1)?.lastIndex ?? 0) >= truncateFrom) blocks.pop()
    partition.packedIndex = blocks.at(-1)?.lastIndex ?? 0
  }

  function remember(record: CommandRecord, location: { readonly partition: number; readonly index: number }) {
    const key = keyOf(record.aggregate)
    const stream: Stream = streams.get(key) ?? { key: record.aggregate, events: [], commands: new Map() }
    streams.set(key, stream)
    record.events.forEach((_, offset) => {
      stream.events[record.firstSequence + offset - 1] = { ...location, offset }
    })
    kinds.count(toStoredEvents(record, location).filter(isLeft), 1)
    if (!stream.commands.has(record.commandId)) stream.commands.set(record.commandId, location.index)
    statistics.events += record.events.length
    if (record.stamp !== undefined) raise(highestStampSetting, record.stamp)
  }

  function forget(partition: number, { entry, record }: Row): void {
    statistics.entries -= 1
    statistics.bytes -= entry.payload.length
    if (record === null) return
    const stream = streams.get(keyOf(record.aggregate))
    invariant(stream !== undefined, `no stream of ${aggregateName(record.aggregate)}`)
    stream.events.length =
      stream.events.findLastIndex((location, at) => at < record.firstSequence - 1 && location !== undefined) +
      1
    kinds.count(toStoredEvents(record, { partition, index: entry.index }).filter(isLeft), -1)
    if (stream.commands.get(record.commandId) === entry.index) stream.commands.delete(record.commandId)
    statistics.events -= record.events.length
  }

  function eventsAt(partition: number, index: number): readonly StoredEvent[] {
    const record = rowsOf(partition)[index - 1]?.record ?? null
    return record === null ? [] : toStoredEvents(record, { partition, index })
  }

  const isLeft = ({ aggregateType: type, aggregateId: id, sequence }: StoredEvent): boolean =>
    removals.size === 0 || sequence > removedThrough({ type, id })

  function remove({ aggregate, throughSequence }: Removal): void {
    const before = removedThrough(aggregate)
    if (throughSequence <= before) return
    const locations = streams.get(keyOf(aggregate))?.events ?? []
    const events = locations
      .slice(before, throughSequence)
      .flatMap(location => eventsAt(location.partition, location.index)[location.offset] ?? [])
    kinds.count(events, -1)
    removals.set(keyOf(aggregate), throughSequence)
    if ((snapshots.get(keyOf(aggregate))?.sequence ?? 0) <= throughSequence)
      snapshots.delete(keyOf(aggregate))
  }

  const logOf = (partition: number): LogReader => ({
    entries(from, to, bytesMax) {
      const entries: Entry[] = []
      let bytes = 0
      for (const row of rowsOf(partition).slice(from - 1, to)) {
        const entry = entryLeft(row)
        bytes += entryBytes(entry)
        if (bytes > bytesMax && entries.length > 0) break
        entries.push(entry)
      }
      return entries
    },
    term: index => rowsOf(partition)[index - 1]?.entry.term,
    hash(index) {
      const hash = rowsOf(partition)[index - 1]?.entry.hash
      return hash !== undefined && isKnownHash(hash) ? hash : undefined
    },
  })

  async function write(batch: StoreBatch): Promise<void> {
    if (failure !== null) throw failure
    try {
      apply(batch)
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error))
      throw error
    }
  }

  const transfer: Pick<LocalStore, 'readBlocks' | 'takeBlocks'> = {
    readBlocks(partition, { afterIndex, bytesMax }) {
      const { blocks = [], packedIndex: lastIndex = 0 } = partitions.get(partition) ?? {}
      const first = blocks.findIndex(({ firstIndex }) => firstIndex === afterIndex + 1)
      let bytes = 0
      const fit = ({ text }: SentBlock): boolean => {
        const isFirst = bytes === 0
        bytes += text.length
        return isFirst || bytes <= bytesMax
      }
      const wanted = first === -1 ? [] : blocks.slice(first)
      const end = wanted.findIndex(block => !fit(block))
      return { lastIndex, blocks: end === -1 ? wanted : wanted.slice(0, end) }
    },
    async takeBlocks(partition, blocks) {
      const { write: one, end } = writeInstead(store, partition, blocks)
      await write({ partitions: [one], snapshots: [], settings: {} })
      return end
    },
  }

  const store: LocalStore = {
    storageId: options.storageId ?? randomUUID(),
    location: 'memory',
    ...(blockCharacters === undefined ? {} : transfer),
    recover() {
      return [...partitions]
        .sort(([a], [b]) => a - b)
        .map(([partition, { hardState, rows }]): RecoveredPartition => {
          const configurations = rows
            .filter(({ entry }) => entry.kind === 'config')
            .map(({ entry }) => ({ index: entry.index, configuration: decodeConfiguration(entry.payload) }))
          return { partition, hardState, lastIndex: rows.length, configurations }
        })
    },
    write,
    async removeEvents(number, wanted) {
      if (failure !== null) throw failure
      for (const removal of wanted) remove(removal)
      const partition = partitions.get(number)
      if (partition !== undefined) rewrite(partition)
    },
    log: logOf,
    readAggregate(aggregate, { partition, fromSequence, throughIndex, limit }) {
      const locations = streams.get(keyOf(aggregate))?.events ?? []
      const events: StoredEvent[] = []
      const first = Math.max(1, fromSequence, removedThrough(aggregate) + 1)
      for (const location of locations.slice(first - 1)) {
        if (location === undefined || location.partition !== partition) continue
        if (location.index > throughIndex || events.length >= limit) break
        const event = eventsAt(partition, location.index)[location.offset]
        if (event !== undefined) events.push(event)
      }
      const left = fromRemoval(events, first)
      // The missing events may have been removed. The tombstone would come later, and more events may follow it.
      if (events.length >= limit && !isWhole(events, first)) {
        const all = { partition, fromSequence, throughIndex, limit: Number.MAX_SAFE_INTEGER }
        return store.readAggregate(aggregate, all).slice(0, limit)
      }
      const start = left === events ? first : (left[0]?.sequence ?? first)
      const gap = left.findIndex(({ sequence }, at) => sequence !== start + at)
      if (gap === -1) return left
      const { type, id } = aggregate
      throw new GlynError(
        'STORE_CORRUPT',
        `store in memory: event ${start + gap} of ${aggregateName({ type, id })} is missing`,
      )
    },
    readCommand(aggregate, { partition, commandId, throughIndex }) {
      const index = streams.get(keyOf(aggregate))?.commands.get(commandId)
      const events = index === undefined || index > throughIndex ? [] : eventsAt(partition, index)
      const [first] = events
      if (first !== undefined && isLeft(first)) return events
      if (first === undefined && removedCommands.size === 0) return []
      const memory = `${partition}/${shortDigestIn(shortDigestOf(aggregate, commandId))}`
      if (first === undefined && !removedCommands.has(memory)) return []
      const range = { partition, fromSequence: 1, throughIndex, limit: Number.MAX_SAFE_INTEGER }
      const all = store.readAggregate(aggregate, range)
      return all.filter(({ type }) => type === removedEventType).slice(-1)
    },
    readPartition(partition, { afterIndex, throughIndex, limit, filter = {}, entriesMax = throughIndex }) {
      const events: StoredEvent[] = []
      const last = Math.min(throughIndex, afterIndex + entriesMax, rowsOf(partition).length)
      let scannedThrough = Math.max(afterIndex, last)
      for (let index = afterIndex + 1; index <= last; index += 1) {
        const more = eventsAt(partition, index).filter(
          event => passesStored(filter, event) && isOfAggregate(filter, event) && isLeft(event),
        )
        if (events.length > 0 && events.length + more.length > limit) {
          scannedThrough = index - 1
          break
        }
        const row = rowsOf(partition)[index - 1]
        if (row !== undefined && isWithNext(row.entry.payload)) markWithNext(more)
        events.push(...more)
      }
      return { events, throughIndex: scannedThrough }
    },
    latestSnapshot: aggregate => snapshots.get(keyOf(aggregate)),
    settings: () => new Map(settings),
    statistics: () => ({ ...statistics }),
    problems: () => [],
    aggregates({ type, after, limit, commitIndexOf, includesRemoved }) {
      const committed = commitIndexOf ?? (partition => partitions.get(partition)?.hardState.commit ?? 0)
      const listed = []
      const wanted = [...streams.values()]
        .filter(({ key }) => type === undefined || key.type === type)
        .filter(({ key }) => after === undefined || byKey(key, after) > 0)
      for (const stream of wanted.sort(byTypeAndId)) {
        if (listed.length >= limit) break
        const sequence = stream.events.findLastIndex(
          location => location !== undefined && location.index <= committed(location.partition),
        )
        const removed = removedThrough(stream.key)
        const isLeft = sequence >= 0 && (removed === 0 || sequence > removed)
        if (isLeft || includesRemoved === true)
          listed.push({ ...stream.key, sequence: isLeft ? sequence + 1 : 0 })
      }
      return listed
    },
    eventKinds: type =>
      type === undefined ? kinds.list() : kinds.list().filter(({ eventType }) => eventType === type),
    highestStamp: () => Number(settings.get(highestStampSetting) ?? 0),
    countRemoved: type => [...removals.keys()].filter(key => key.startsWith(keyOf({ type, id: '' }))).length,
    snapshots: ({ type, after, limit }) =>
      [...snapshots.values()]
        .filter(({ aggregate }) => type === undefined || aggregate.type === type)
        .filter(({ aggregate }) => after === undefined || byKey(aggregate, after) > 0)
        .sort((a, b) => byKey(a.aggregate, b.aggregate))
        .slice(0, limit),
    async close() {},
  }
  return closableStore(store)
}

interface CountedKind extends Omit<EventKind, 'first'> {
  readonly partition: number
  readonly index: number
}

/** Counts events per partition. Only a log's end can be truncated, so the first event of a kind is the last to go. */
function createEventKinds() {
  const counted = new Map<string, CountedKind>()
  /** The result of `list`, until the counts change. */
  let listed: readonly EventKind[] | undefined
  return {
    /** The events must be in log order. */
    count(events: readonly StoredEvent[], sign: 1 | -1): void {
      if (events.length > 0) listed = undefined
      const first = new Set(beginnings(events))
      for (const event of events) {
        const { partition, index, aggregateType, type: eventType, version } = event
        const key = [partition, aggregateType, eventType, version].join('\u0000')
        const known = counted.get(key) ?? {
          partition,
          index,
          aggregateType,
          eventType,
          version,
          events: 0,
          aggregates: 0,
        }
        const count = known.events + sign
        const aggregates = known.aggregates + (first.has(event) ? sign : 0)
        if (count === 0) counted.delete(key)
        else counted.set(key, { ...known, events: count, aggregates })
      }
    },
    list(): readonly EventKind[] {
      if (listed !== undefined) return listed
      const kinds = new Map<string, EventKind>()
      for (const { partition, index, ...kind } of counted.values()) {
        const key = [kind.aggregateType, kind.eventType, kind.version].join('\u0000')
        const known = kinds.get(key)
        const isLower = known === undefined || partition < known.first.partition
        kinds.set(key, {
          ...kind,
          events: kind.events + (known?.events ?? 0),
          aggregates: kind.aggregates + (known?.aggregates ?? 0),
          first: isLower ? { partition, index } : known.first,
        })
      }
      listed = [...kinds.values()].sort(
        (a, b) =>
          byBytes(a.aggregateType, b.aggregateType) ||
          byBytes(a.eventType, b.eventType) ||
          a.version - b.version,
      )
      return listed
    },
  }
}

const keyOf = (aggregate: AggregateKey): string => `${aggregate.type}\u0000${aggregate.id}`

const byTypeAndId = (a: Stream, b: Stream): number => byKey(a.key, b.key)
