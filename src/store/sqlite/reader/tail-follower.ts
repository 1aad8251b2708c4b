// A read connection's in-memory indexes of `tail`. They catch up on each read and drop rows that have left the tail, so
// folding keeps them small. Every method must be called in a read transaction.
import type { Database, Statement } from 'better-sqlite3'
import { InvariantError } from '../../../core/assert.ts'
import { oncePerTransaction } from './sqlite-connection.ts'

/**
 * Returns a function that catches up with the tail. It calls `add` once per row in order, `forget` when the rows up to
 * an id are only in the log, and `reset` before starting over after a truncation.
 */
export function followTail<Row extends [id: number, ...rest: unknown[]]>(
  database: Database,
  listener: {
    readonly columns: string
    reset(): void
    forget(throughId: number): void
    add(row: Row): void
  },
): () => void {
  const readState = database.prepare<[], { readonly epoch: number; readonly foldedThrough: number }>(
    'select epoch, folded_through as foldedThrough from tail_state',
  )
  const readRows = database
    .prepare<[number], Row>(`select id, ${listener.columns} from tail where id > ? order by id`)
    .raw() as Statement<[number], Row>
  let epoch = 0
  let forgottenThrough = 0
  let lastId = 0
  return oncePerTransaction(database, () => {
    const state = readState.get()
    if (state === undefined) throw new InvariantError('tail_state has no row')
    if (state.epoch !== epoch) {
      listener.reset()
      epoch = state.epoch
      lastId = 0
    } else if (state.foldedThrough !== forgottenThrough) listener.forget(state.foldedThrough)
    forgottenThrough = state.foldedThrough
    for (const row of readRows.all(lastId)) {
      listener.add(row)
      lastId = row[0]
    }
  })
}

/** Indexes the tail by partition. Some rows may already be in the log, so ask only for those after the log's end. */
export interface TailIndex {
  catchUp(): void
  /** Ids of the rows with `afterIndex` < index <= `throughIndex`, in order, at most `limit`. */
  idsBetween(
    partition: number,
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
  ): readonly number[]
  /** Returns the partition's last index in the tail up to `throughIndex`, if any. */
  lastIndex(partition: number, throughIndex: number): number | undefined
}

interface PartitionRows {
  readonly ids: number[]
  readonly indexes: number[]
}

export function createTailIndex(database: Database): TailIndex {
  const partitions = new Map<number, PartitionRows>()
  return {
    catchUp: followTail<[id: number, partition: number, index: number]>(database, {
      columns: 'partition, idx',
      reset: () => partitions.clear(),
      forget(throughId) {
        for (const [partition, { ids, indexes }] of partitions) {
          const count = firstAbove(ids, throughId)
          ids.splice(0, count)
          indexes.splice(0, count)
          if (ids.length === 0) partitions.delete(partition)
        }
      },
      add([id, partition, index]) {
        const rows = partitions.get(partition)
        if (rows === undefined) partitions.set(partition, { ids: [id], indexes: [index] })
        else {
          rows.ids.push(id)
          rows.indexes.push(index)
        }
      },
    }),
    idsBetween(partition, { afterIndex, throughIndex, limit }) {
      const rows = partitions.get(partition)
      if (rows === undefined) return []
      const from = firstAbove(rows.indexes, afterIndex)
      const to = firstAbove(rows.indexes, throughIndex)
      return rows.ids.slice(from, Math.min(to, from + limit))
    },
    lastIndex(partition, throughIndex) {
      const indexes = partitions.get(partition)?.indexes ?? []
      return indexes[firstAbove(indexes, throughIndex) - 1]
    },
  }
}

/** Indexes the tail by aggregate. */
export interface TailAggregates {
  catchUp(): void
  /** Ids of the rows with sequence >= `fromSequence` and `afterIndex` < index <= `throughIndex`, in order, at most `limit`. */
  idsFrom(
    aggregate: PartitionAggregate,
    range: {
      readonly fromSequence: number
      readonly afterIndex: number
      readonly throughIndex: number
      readonly limit: number
    },
  ): readonly number[]
  /** Returns the index of the command's first entry. */
  indexOfCommand(aggregate: PartitionAggregate, commandId: string): number | undefined
  /** Returns whether a removed entry has this command digest. */
  hasRemovedCommand(partition: number, digest: string): boolean
}

export interface PartitionAggregate {
  readonly partition: number
  readonly type: string
  readonly id: string
}

interface Stream {
  readonly ids: number[]
  readonly sequences: number[]
  readonly indexes: number[]
  readonly commands: Map<string, number>
}

type StreamRow = [
  id: number,
  partition: number,
  index: number,
  type: string | null,
  aggregateId: string,
  sequence: number,
  commandId: string | null,
]

/** The pseudo-aggregate for removed entries, whose real aggregate is unknown. */
const removed = { type: '', id: '' }

export function createTailAggregates(database: Database): TailAggregates {
  const streams = new Map<string, Stream>()
  const keyOf = ({ partition, type, id }: PartitionAggregate): string =>
    `${partition}\u0000${type}\u0000${id}`
  return {
    catchUp: followTail<StreamRow>(database, {
      columns: 'partition, idx, aggregate_type, aggregate_id, sequence, command_id',
      reset: () => streams.clear(),
      forget(throughId) {
        for (const [key, stream] of streams) {
          forgetEvents(stream, firstAbove(stream.ids, throughId))
          if (stream.ids.length === 0) streams.delete(key)
        }
      },
      add([rowId, partition, index, type, id, sequence, commandId]) {
        if (commandId === null) return
        const key = keyOf({ partition, ...(type === null ? removed : { type, id }) })
        let stream = streams.get(key)
        if (stream === undefined) {
          stream = { ids: [], sequences: [], indexes: [], commands: new Map() }
          streams.set(key, stream)
        }
        stream.ids.push(rowId)
        stream.sequences.push(sequence)
        stream.indexes.push(index)
        if (!stream.commands.has(commandId)) stream.commands.set(commandId, index)
      },
    }),
    idsFrom(aggregate, { fromSequence, afterIndex, throughIndex, limit }) {
      const stream = streams.get(keyOf(aggregate))
      if (stream === undefined) return []
      const from = Math.max(
        firstAbove(stream.sequences, fromSequence - 1),
        firstAbove(stream.indexes, afterIndex),
      )
      const to = firstAbove(stream.indexes, throughIndex)
      return stream.ids.slice(from, Math.max(from, Math.min(to, from + limit)))
    },
    indexOfCommand: (aggregate, commandId) => streams.get(keyOf(aggregate))?.commands.get(commandId),
    hasRemovedCommand: (partition, digest) =>
      streams.get(keyOf({ partition, ...removed }))?.commands.has(digest) ?? false,
  }
}

/**
 * Drops the oldest `count` events, which form whole entries. If a command id recurs later, lookups find it in the log
 * first.
 */
function forgetEvents({ ids, sequences, indexes, commands }: Stream, count: number): void {
  if (count === 0) return
  const through = indexes[count - 1] ?? 0
  ids.splice(0, count)
  sequences.splice(0, count)
  indexes.splice(0, count)
  for (const [commandId, index] of commands) {
    if (index > through) break
    commands.delete(commandId)
  }
}

/** Returns the index of the first larger number in a sorted list. */
function firstAbove(numbers: readonly number[], value: number): number {
  let low = 0
  let high = numbers.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((numbers[middle] ?? Number.POSITIVE_INFINITY) > value) high = middle
    else low = middle + 1
  }
  return low
}
