// Translates the whole state of handlers, process managers and consumers, while the history passes by.
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { parseToken } from '../../core/history/token.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import {
  beginningOf,
  type Checkpoint,
  checkpointPartKey,
  emptyCheckpoint,
} from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { parseCheckpointKey, readerOfKey } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import { timerChangesMax } from '../../readers/reactions/checkpoint/checkpoint-writer.ts'
import { processKeys } from '../../readers/reactions/names.ts'
import { Boundaries } from './boundaries.ts'
import { cannotRegroup, locate } from './layout.ts'
import type { OldEntry } from './merge-history.ts'
import { moveConsumers } from './move-consumers.ts'
import { backfillIsRunning, moveFacts } from './move-facts.ts'
import { MovedParked } from './move-parked.ts'
import { MovedProgress } from './move-progress.ts'
import type { NewLogs } from './new-logs.ts'
import { QueuedRejections } from './queued-rejections.ts'
import type { OldHistory } from './read-history.ts'
import { progressOf, readersByType } from './reader-progress.ts'

export interface MovedReaders {
  /** Whether the next entry is parked, or unfinished for any reader. */
  isOpen(entry: OldEntry): boolean
  /** Takes a copied entry with its new position. Throws INVALID_ARGUMENT if it is unfinished, and cannot continue there. */
  take(
    entry: OldEntry,
    to: { readonly partition: number; readonly index: number; readonly keepsRestore: boolean },
  ): void
  /** Whether a handler or an activity, by its original name, has unfinished or parked events. */
  hasWork(handler: string): boolean
  /** Appends the new state. `end` returns the last index of a partition's history. */
  write(end: (partition: number) => number): void
  readonly progress: readonly MovedProgress[]
}

export function moveReaders(old: OldHistory, logs: NewLogs): MovedReaders {
  const states = old.partitions.map(({ state }) => state)
  const boundaries = new Boundaries(logs)
  const facts = moveFacts(states, boundaries)
  const writeConsumers = moveConsumers(old, boundaries, logs)
  const parked = new MovedParked(old)
  const rejections = new QueuedRejections()
  const readers = progressOf(states, old.consumers).map(one => new MovedProgress(one))
  const readersOf = readersByType(readers)
  const current = new Set(
    readers.map(({ key }) => key).filter(key => !readers.some(other => supersedes(other.key, key))),
  )
  const backfillEnds = new Map(
    readers.flatMap(({ key, consumer }) =>
      consumer?.backfill === undefined ? [] : [[key, parseToken(consumer.readings?.at(-1)?.through ?? '')]],
    ),
  )

  return {
    isOpen: ({ partition, index, record }) =>
      parked.holding(record).length > 0 ||
      readersOf(record.aggregate.type).some(
        ({ key, partitions }) =>
          current.has(key) && partitions[partition - 1]?.finishedUnder(index, record) === undefined,
      ),
    take(entry, { partition, index, keepsRestore }) {
      const { type } = entry.record.aggregate
      if (!isSystemType(type)) boundaries.take(entry, partition, index)
      const [holder] = parked.take(entry.record, index)
      if (holder !== undefined && !keepsRestore) throw otherRestore(holder)
      rejections.take(entry.record, keepsRestore)
      for (const reader of readersOf(type)) {
        if (reader.take(entry, partition, index)) continue
        if (!keepsRestore && current.has(reader.key)) throw otherRestore(reader.key)
        if (entry.index <= (backfillEnds.get(reader.key)?.get(entry.partition) ?? 0))
          throw backfillIsRunning(reader.key)
      }
    },
    hasWork(handler) {
      const busy = readers.flatMap(({ key, unfinishedEntries }) =>
        unfinishedEntries > 0 && current.has(key) ? key : [],
      )
      return [...busy, ...parked.owners]
        .map(readerOfKey)
        .some(({ kind, name }) => kind === 'handler' && name === handler)
    },
    write(end) {
      const waiting = rejections.processes.map(name => processKeys(name).out).find(key => current.has(key))
      if (waiting !== undefined) throw otherRestore(waiting)
      boundaries.end()
      const checkpoints = new Map(logs.partitions.map(partition => [partition, emptyCheckpoint()]))
      const checkpointOf = (partition: number): Checkpoint => checkpoints.get(partition) as Checkpoint
      const note = (partition: number, key: string, value: number): void =>
        void Object.assign(checkpointOf(partition).positions, { [key]: value })
      for (const reader of readers) reader.write(logs, note, end)
      for (const partition of logs.partitions) for (const fact of facts) fact(partition, note)
      for (const { checkpoint } of states)
        for (const [key, timer] of checkpoint.timers)
          checkpointOf(
            locate(old.settings, { type: instanceType(timer.process), id: timer.instance }),
          ).timers.set(key, timer)
      parked.write(logs)
      writeConsumers()
      for (const [partition, checkpoint] of checkpoints)
        for (const data of beginningOf(checkpoint, timerChangesMax))
          logs.write(partition, checkpointPartKey(partition, 1), { type: 'Checkpointed', data })
    },
    progress: readers,
  }
}

/** An older version of a handler keeps the position at which a newer one took over. */
function supersedes(newer: string, older: string): boolean {
  const [one, other] = [parseCheckpointKey(newer), parseCheckpointKey(older)]
  return (
    one.type === 'handler' &&
    other.type === 'handler' &&
    one.name === other.name &&
    one.version > other.version
  )
}

function otherRestore(reader: string): Error {
  const { kind, name } = readerOfKey(reader)
  return cannotRegroup(
    `${kind} ${name} has unfinished or parked events whose idempotency keys would change: the partitions were restored, recovered or continued on another database server at different times`,
    'In the old cluster, let it finish, retry or drop its parked events, or remove it. Then run stop-writes, and make a new backup',
  )
}
