// The first pass. It spools each partition of the backup, and learns what the rewrite must know in advance.
import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import { markerAfter, type StopMarker } from '../../aggregates/stop-marker.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { removedEventType, systemPrefix } from '../../core/aggregate/system-types.ts'
import { invariant } from '../../core/assert.ts'
import { type CommandRecord, toStoredEvents } from '../../core/events/record.ts'
import { decodeEntries, encodeEntries } from '../../pubsub/topic-message.ts'
import type { Entry } from '../../raft/entry.ts'
import { entryBytes } from '../../raft/entry-bytes.ts'
import {
  applyToConsumers,
  type Consumers,
  consumersKey,
  noConsumers,
} from '../../readers/consumer/consumer.ts'
import { refusedType } from '../../readers/dead-letters/refused-commands.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import type { BackupPart, BackupSummary } from '../backup/index.ts'
import { cannotRegroup, type Layout, locate, partitionsOf, settingsFor } from './layout.ts'
import { OutcomeTargets } from './outcome-targets.ts'
import { PartitionState, stateTypes } from './partition-state.ts'
import type { Spool } from './spool.ts'

/** The merge holds one piece of each partition in memory. */
const pieceBytes = 32 * 1024
const systemBytes = Buffer.from(systemPrefix)

export interface OldPartition {
  readonly state: PartitionState
  /** The new partitions of its aggregates that have a tombstone. */
  readonly heirs: Set<number>
  readonly pieces: (() => Uint8Array)[]
  /** Defined if the partition ends at a stop of writes. */
  stop: StopMarker | undefined
  lastHash: Uint8Array | undefined
}

export interface OldHistory {
  readonly summary: BackupSummary
  /** The settings of the old cluster, with the new layout. */
  readonly settings: ClusterSettings
  /** In ascending order. */
  readonly partitions: readonly OldPartition[]
  readonly outcomes: OutcomeTargets
  consumers: Consumers
  /** The number of events of the list of consumers. */
  consumersSequence: number
  /** Any configuration will do, because the restore appends its own. */
  configuration: Entry | undefined
  highestTerm: number
}

type Draft = Omit<OldHistory, 'summary'>

/** Throws INVALID_ARGUMENT for a backup that has gaps or no restore point. */
export async function readHistory(
  parts: AsyncIterable<BackupPart>,
  layout: Layout,
  spool: Spool,
): Promise<OldHistory> {
  let draft: Draft | undefined
  let summary: BackupSummary | undefined
  for await (const part of parts) {
    if (part.type === 'gap')
      throw cannotRegroup(
        'it has gaps',
        'Restore it with --skip-damaged, and regroup a backup of that cluster',
      )
    if (part.type === 'end') summary = part.summary
    else if (part.type === 'header') {
      const { cluster, restorePoint } = part.header
      if (restorePoint?.isMade !== true)
        throw cannotRegroup(
          'it has no restore point',
          'Make a new backup, or restore this one and make a backup of that cluster',
        )
      draft = emptyHistory(cluster, layout)
    } else {
      const partition = draft?.partitions[part.partition - 1]
      invariant(
        draft !== undefined && partition !== undefined,
        'entries follow the header that names their partition',
      )
      for (const entries of piecesOf(part.entries))
        partition.pieces.push(spool.add(encodeEntries({ partition: part.partition, entries })))
      for (const entry of part.entries) takeEntry(draft, partition, entry)
    }
  }
  invariant(draft !== undefined && summary !== undefined, 'a verified backup has a header and an end')
  return { ...draft, summary }
}

export function* entriesOf({ pieces }: OldPartition): Generator<Entry, void> {
  for (const read of pieces) yield* decodeEntries(read()).entries
}

const emptyHistory = (cluster: ClusterSettings, layout: Layout): Draft => ({
  settings: settingsFor(cluster, layout),
  partitions: partitionsOf(cluster).map(partition => ({
    state: new PartitionState(partition),
    heirs: new Set(),
    pieces: [],
    stop: undefined,
    lastHash: undefined,
  })),
  outcomes: new OutcomeTargets(),
  consumers: noConsumers,
  consumersSequence: 0,
  configuration: undefined,
  highestTerm: 1,
})

function* piecesOf(entries: readonly Entry[]): Generator<readonly Entry[]> {
  let [start, bytes] = [0, 0]
  for (const [at, entry] of entries.entries()) {
    bytes += entryBytes(entry)
    if (bytes < pieceBytes && at < entries.length - 1) continue
    yield entries.slice(start, at + 1)
    start = at + 1
    bytes = 0
  }
}

function takeEntry(history: Draft, partition: OldPartition, entry: Entry): void {
  const { kind, term, index, payload } = entry
  partition.lastHash = entry.hash
  history.highestTerm = Math.max(history.highestTerm, term)
  if (kind === 'config') history.configuration ??= entry
  if (kind !== 'command') return
  // Searching the bytes is cheaper than decoding every record.
  if (!Buffer.from(payload.buffer, payload.byteOffset, payload.length).includes(systemBytes))
    partition.stop = undefined
  else takeRecord(history, partition, decodeRecord(payload), index)
}

function takeRecord(history: Draft, partition: OldPartition, record: CommandRecord, index: number): void {
  const { aggregate, events } = record
  const { state } = partition
  partition.stop = markerAfter(partition.stop, record)
  if (events.some(({ type }) => type === removedEventType))
    partition.heirs.add(locate(history.settings, aggregate))
  if (stateTypes.includes(aggregate.type))
    for (const row of toStoredEvents(record, { partition: state.partition, index })) state.take(row)
  else if (aggregate.type === keptOutcomeType) history.outcomes.expect(aggregate.id)
  else if (aggregate.type === refusedType) history.outcomes.takeRefusal(record)
  else if (aggregate.type === consumersKey.type) {
    for (const { type, data } of events)
      history.consumers = applyToConsumers(history.consumers, {
        type: type as 'Created',
        data: JSON.parse(data),
      })
    history.consumersSequence = record.firstSequence + events.length - 1
  }
}
