// Tracks the last sequence of recently written aggregates, because the tail has no unique index to refuse duplicates.
import type { Database } from 'better-sqlite3'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { invariant } from '../../../core/assert.ts'
import type { CommandRecord } from '../../../core/events/record.ts'
import { plannedOnce } from '../reader/sqlite-connection.ts'

/** Above this many aggregates, those that are not in the tail are evicted. */
const rememberedMax = 100_000

export interface LastSequences {
  /** Throws an InvariantError if a record's sequences already exist. */
  take(record: CommandRecord, position: { readonly partition: number; readonly index: number }): void
  /** Call this after rows were removed from the tail. */
  reload(): void
  /** Call this when the tail is short. */
  maybeForget(): void
}

export function createLastSequences(database: Database): LastSequences {
  const readInLog = database
    .prepare<[string, string], number>(
      plannedOnce(
        `select sequence from log indexed by log_by_aggregate
         where aggregate_type = ? and aggregate_id = ? order by sequence desc limit 1`,
      ),
    )
    .pluck()
  const readInBlocks = database
    .prepare<[string, string], number>(
      'select last_sequence from block_aggregates where aggregate_type = ? and aggregate_id = ?',
    )
    .pluck()
  const readInTail = database.prepare<
    [],
    { readonly type: string; readonly id: string; readonly last: number }
  >(
    `select aggregate_type as type, aggregate_id as id, max(sequence) as last from tail
     where aggregate_type is not null group by aggregate_type, aggregate_id`,
  )
  const known = new Map<string, number>()
  const keyOf = (type: string, id: string): string => `${type}\u0000${id}`

  function reload(): void {
    known.clear()
    for (const { type, id, last } of readInTail.all()) known.set(keyOf(type, id), last)
  }

  reload()
  return {
    take({ aggregate: { type, id }, firstSequence, events }, { partition, index }) {
      const key = keyOf(type, id)
      const last = known.get(key) ?? Number(readInLog.get(type, id) ?? readInBlocks.get(type, id) ?? 0)
      invariant(
        firstSequence > last,
        () =>
          `partition ${partition}, index ${index}: sequence ${firstSequence} of ${aggregateName({ type, id })} exists, the last is ${last}`,
      )
      known.set(key, firstSequence + events.length - 1)
    },
    reload,
    maybeForget() {
      if (known.size > rememberedMax) reload()
    },
  }
}
