// A thread of `prefetcher.ts`. It reads the pages that hold an aggregate's events, and reports only how long that took.
import { workerData } from 'node:worker_threads'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { readThreadTimes } from '../../machine/thread-times.ts'
import { parentChannel } from '../../threads/own-messages.ts'
import type { PrefetchRequest } from '../store.ts'
import type { ReadTime } from './reader/prefetcher.ts'
import { openReadConnection } from './reader/sqlite-connection.ts'

/** The pages are wanted in the cache of the OS, not in that of this connection. */
const cacheBytes = 512 * 1024

const port = parentChannel<PrefetchRequest, ReadTime | 'ready'>()
const database = openReadConnection(workerData as string, cacheBytes)

const ofAggregate = 'aggregate_type = :type and aggregate_id = :id'
// Counting a late column makes SQLite follow the overflow pages of a long row. For a blob, `substr` does that.
const readSnapshot = database
  .prepare<[AggregateKey & { definition: string }], number>(
    `select sequence from snapshots where ${ofAggregate} and definition = :definition`,
  )
  .pluck()
const readEvents = database
  .prepare<[AggregateKey & { first: number; limit: number }], number>(
    `select (
       select count(time_ms) from (
         select time_ms from log indexed by log_by_aggregate where ${ofAggregate} and sequence >= :first limit :limit
       )
     ) + (
       select count(substr(text, -1)) from block_aggregates
       cross join block_places on aggregate = block_aggregates.number cross join blocks on blocks.number = block
       where ${ofAggregate} and sequence >= :first and sequence < :first + :limit
     )`,
  )
  .pluck()

/** A wait for a CPU says nothing about the disk. */
const nowWithoutWaitsMs = (): number => performance.now() - (readThreadTimes()?.waitedMs ?? 0)

port.onMessage(({ aggregate, fromSequence, limit, snapshotOf }: PrefetchRequest) => {
  const beganMs = nowWithoutWaitsMs()
  const covered =
    snapshotOf === undefined ? 0 : (readSnapshot.get({ ...aggregate, definition: snapshotOf }) ?? 0)
  const rows = readEvents.get({ ...aggregate, first: Math.max(fromSequence, covered + 1), limit }) ?? 0
  port.post({ ms: nowWithoutWaitsMs() - beganMs, rows } satisfies ReadTime)
})
port.post('ready')
