// Reads a shared store of releases 0.1.0 to 0.12.0 as a backup. Checkpoints, timers and the states of process managers
// are events in that store. They stay valid, because every entry keeps its position.
import { randomUUIDv7 } from 'node:crypto'
import { checkPositive } from '../../api/input/check-arguments.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { checkName } from '../../core/aggregate/names.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { formatToken } from '../../core/history/token.ts'
import { limits } from '../../core/limits.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import { packageVersion } from '../../platform/version.ts'
import { checkpointType, resumedAggregate } from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { chainEntries, emptyChain } from '../../store/hash-chain.ts'
import { encodeRecord } from '../../store/record-codec.ts'
import { realTimers, withHardDeadline } from '../../time/waiting.ts'
import { type BackupHeader, backupVersion, type HistoryPart } from './backup-contents.ts'
import { encodeBackup } from './encode-backup.ts'

/** The methods that a move needs of the interface `SharedStore` of glyn-node 0.12.0. */
export interface OldSharedStore {
  /** Returns the id of the cluster that owns the store, if any. */
  cluster(): Promise<string | null>
  /** Returns the last index of every non-empty partition. */
  heads(): Promise<ReadonlyMap<number, number>>
  /** Returns about `limit` events after the index, in order and as whole entries. */
  readLog(
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
}

const pageEvents = 100
const callTimeoutMs = 60_000
/** An entry must fit a frame of the mesh and a row of a Store. Old nodes only estimated their limit, so this is higher. */
const movedBytesMax = 1.5 * limits.entryBytesMax

const refusal = (why: string): GlynError =>
  new GlynError('STORE_CORRUPT', `the shared store cannot be moved, because ${why}`)
const exportAdvice =
  'Export the events with glyn-node 0.12.0 instead, and import them into a new cluster. That keeps no timers, workflows or checkpoints'

/** Holds one page in memory. Throws STORE_CORRUPT, ALREADY_RUNNING, TIMEOUT and the store's errors. */
export async function* encodeSharedStore(
  store: OldSharedStore,
  {
    topic,
    scope,
    partitions,
  }: { readonly topic: string; readonly scope: string; readonly partitions: number },
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  checkName('topic', topic)
  checkName('scope', scope)
  checkPositive('partitions', partitions)
  const ask = <Result>(call: () => Promise<Result>): Promise<Result> =>
    withHardDeadline(realTimers, callTimeoutMs, call, {
      late: () => new GlynError('TIMEOUT', `the shared store did not answer within ${callTimeoutMs} ms`),
      outer: signal,
    })
  async function readHeads(): Promise<ReadonlyMap<number, number>> {
    const found = await ask(() => store.heads())
    const highest = Math.max(0, ...found.keys())
    if (highest > partitions)
      throw refusal(
        `it has a partition ${highest}, and partitions is ${partitions}. Name the number that it was opened with`,
      )
    return new Map(Array.from({ length: partitions }, (_, at) => [at + 1, found.get(at + 1) ?? 0]))
  }
  const heads = await readHeads()
  const token = formatToken(heads)
  const losses = watchLosses()

  async function* readPartition(partition: number, head: number): AsyncGenerator<HistoryPart> {
    for (let last = emptyChain; last.index < head;) {
      const page = await ask(() => store.readLog(partition, { afterIndex: last.index, limit: pageEvents }))
      const commands = [...Map.groupBy(page, ({ index }) => index)].filter(([index]) => index <= head)
      const gap =
        commands.length === 0 ? 0 : commands.findIndex(([index], at) => index !== last.index + 1 + at)
      if (gap !== -1)
        throw refusal(
          `it lacks the entry ${partition}:${last.index + 1 + gap}. Restore it from a backup of the database`,
        )
      for (const event of page) {
        checkPartition(event, partition, partitions)
        checkReadable(event)
        losses.take(partition, event)
      }
      const entries = chainEntries(
        last,
        commands.map(([, events]) => ({ term: 1, kind: 'command', payload: payloadOf(events) })),
      )
      // A frame of a backup is bounded.
      const isLarge = entries.reduce((sum, { payload }) => sum + payload.length, 0) > limits.entryBytesMax
      yield* (isLarge ? entries.map(entry => [entry]) : [entries]).map(part => ({ partition, entries: part }))
      last = entries.at(-1) ?? last
    }
  }

  async function* readHistory(): AsyncGenerator<HistoryPart> {
    for (const [partition, head] of heads) yield* readPartition(partition, head)
    if (formatToken(await readHeads()) !== token)
      throw new GlynError(
        'ALREADY_RUNNING',
        'the shared store changed while it was read. Stop all nodes and programs that write to it, and try again',
      )
    losses.check()
  }

  const clusterId = (await ask(() => store.cluster())) ?? randomUUIDv7()
  const header: BackupHeader = {
    version: backupVersion,
    cluster: { clusterId, topic, scope, partitions, replicas: 3 },
    token,
    takenAt: new Date().toISOString(),
    nodeVersion: packageVersion,
    // Nothing was written meanwhile, so all partitions end at the same moment.
    restorePoint: { isMade: true, closedMs: 0 },
  }
  yield* encodeBackup(header, readHistory(), heads)
}

/** A program that wrote to the store directly chose the partition itself. A node would not find such an aggregate. */
function checkPartition(event: StoredEvent, partition: number, partitions: number): void {
  const aggregate = { type: event.aggregateType, id: event.aggregateId }
  const wanted = partitionOf(aggregate, partitions)
  // Checkpoints and stored outcomes live in the partition that they describe.
  if (wanted === partition || isSystemType(aggregate.type)) return
  throw refusal(
    `${aggregateName(aggregate)} is in partition ${partition}, but belongs in ${wanted} of ${partitions}. ${exportAdvice}`,
  )
}

/**
 * When a shared store lost events, its reactions stopped, and their checkpoint recorded `lost`. Each event of
 * `resumedAggregate` resolved the earlier losses. After a move, nothing would keep those reactions stopped.
 */
function watchLosses(): { take(partition: number, event: StoredEvent): void; check(): void } {
  /** By partition: how often reactions had been resumed before its last loss. */
  const resumedBefore = new Map<number, number>()
  let resumed = 0
  return {
    take(partition, { aggregateType, sequence, data }) {
      if (aggregateType === resumedAggregate.type) resumed = sequence
      if (aggregateType !== checkpointType) return
      const { lost } = JSON.parse(data) as { readonly lost?: { readonly resumed: number } }
      if (lost !== undefined) resumedBefore.set(partition, lost.resumed)
    },
    check() {
      const [partition] = [...resumedBefore].find(([, before]) => before >= resumed) ?? []
      if (partition === undefined) return
      throw refusal(
        `it has lost events of partition ${partition}, whose handlers and process managers are stopped. Start the old release, check what they did with those events, and run its command resume-reactions`,
      )
    },
  }
}

/** The old stores did not bound or parse what a program appended directly. */
const unfitEntry = (event: StoredEvent, why: string): GlynError =>
  refusal(
    `the entry ${event.partition}:${event.index} of ${aggregateName({ type: event.aggregateType, id: event.aggregateId })} ${why}. Correct its events in a copy of the store, and move that copy`,
  )

function checkReadable(event: StoredEvent): void {
  const { timeMs, data, metadata } = event
  if (timeMs < 0 || Number.isNaN(new Date(timeMs).getTime()))
    throw unfitEntry(event, `has the time ${timeMs}; allowed: a date from 1970, in milliseconds`)
  try {
    for (const text of [data, metadata]) JSON.parse(text)
  } catch {
    // The parser's message would quote the data.
    throw unfitEntry(event, 'has data or metadata that is not JSON')
  }
}

function payloadOf(events: readonly StoredEvent[]): Uint8Array {
  const first = events[0] as StoredEvent
  const { aggregateType: type, aggregateId: id, commandId, sequence, timeMs, metadata } = first
  const payload = encodeRecord({
    aggregate: { type, id },
    commandId,
    firstSequence: sequence,
    timeMs,
    metadata,
    events,
  })
  if (payload.length <= movedBytesMax) return payload
  throw unfitEntry(first, `has ${payload.length} bytes; allowed: ${movedBytesMax}`)
}
