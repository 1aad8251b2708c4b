// The main thread's side of the writer thread. It sends the writes of one run of microtasks together and settles the
// callers' promises.

import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { faultOf } from '../../../core/failures/faults.ts'
import type { Log } from '../../../core/log.ts'
import type { CommittedEnd } from '../../../raft/raft.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import { nativeMicrotask } from '../../../time/native-timers.ts'
import { realTimers, withHardDeadline } from '../../../time/waiting.ts'
import type { FetchedBlock, OffloadableBlock } from '../../archivable.ts'
import type { Removal, SentBlock, Snapshot, StoreBatch, StoreProblem, WriteMode } from '../../store.ts'
import { createSyncCounter, type SyncTimes } from '../../sync-times.ts'
import type { PackingOptions } from '../blocks/packer.ts'
import { fromErrorMessage } from '../sqlite-errors.ts'
import { createStoreProblems } from '../store-problems.ts'
import { WritePacker } from './write-codec.ts'
import type { FromWriter, ToWriter, WriterInit } from './writer-messages.ts'

const writerThread = entryPointUrl('store/sqlite/sqlite-writer-thread')

/**
 * The limit on batches that are not durable yet. It is far above the one batch per partition that Raft has in flight.
 */
const waitingBatchesMax = 16_384
/** The limit on bytes of entries and snapshots that are not durable yet. It amounts to a few seconds of a slow disk. */
const waitingBytesMax = 256 * 1024 * 1024
/** The latest commit indexes are written after this delay if no other write carries them. */
const committedMs = 1000
/** The number of reported aggregates to remember before any can be reported again. */
const scatteredNamesMax = 10_000
/** The number of aggregates to remove between two commits. An old one takes tens of milliseconds. */
const removalsAtOnce = 4
/** Every read may meet the same damage. The thread is notified at most this often. */
const repairEveryMs = 1000
/** The time to open the database and replay the WAL. */
const openTimeoutMs = 120_000
/** The time to rewrite a large database in a newer format. */
const migrateTimeoutMs = 3_600_000
/** The time to commit pending writes and checkpoint. */
const closeTimeoutMs = 60_000

export interface WriterClient {
  readonly storageId: string
  write(batch: StoreBatch): Promise<void>
  setWriteMode(mode: WriteMode): Promise<void>
  /** See `LocalStore.committed`. */
  committed(partition: number, index: number): void
  /** See `LocalStore.takeBlocks`. */
  takeBlocks(partition: number, blocks: readonly SentBlock[]): Promise<CommittedEnd | null>
  /** See `LocalStore.takeEntries`. */
  takeEntries(
    partition: number,
    sent: Uint8Array,
    following?: readonly Uint8Array[],
  ): Promise<CommittedEnd | null>
  /** See `LocalStore.removeEvents`. */
  removeEvents(partition: number, removals: readonly Removal[]): Promise<void>
  /** Offloads the `leaving` blocks and caches the `fetched` ones. */
  archived(blocks: {
    readonly leaving?: readonly OffloadableBlock[]
    readonly fetched?: readonly FetchedBlock[]
  }): Promise<void>
  /** Reports that an aggregate was read from many blocks. Its events are consolidated when the writer is idle. */
  scattered(aggregate: AggregateKey): void
  /** Reports damage in a derived table, which the thread then rebuilds. */
  repair(): void
  /** Returns the number of transactions so far. */
  commits(): number
  syncs(): SyncTimes
  /** See `LocalStore.problems`. */
  problems(): readonly StoreProblem[]
  readonly failed: Promise<Error>
  /** Waits for pending writes, or rejects with TIMEOUT. It is idempotent. */
  close(): Promise<void>
}

interface Waiting {
  readonly number: number
  readonly bytes: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** Starts the thread and waits until the database is open. Rejects if opening fails. */
export async function startWriterClient(options: {
  readonly path: string
  readonly log: Log
  readonly packing?: PackingOptions | undefined
  readonly isCache?: boolean | undefined
  /** The thread's module, which tests replace to simulate failures. */
  readonly thread?: URL
}): Promise<WriterClient> {
  const { path, log, packing, isCache, thread = writerThread } = options
  const isClosing = new Int32Array(new SharedArrayBuffer(4))
  const sent = new Int32Array(new SharedArrayBuffer(4))
  const init: WriterInit = { path, isClosing, sent, packing, isCache }
  const problems = createStoreProblems({ path, log })
  const worker = new GuardedWorker(thread, { workerData: init, name: 'glyn-store' })
  /** The thread's first message. A migration gets a longer timeout. */
  const begun = Promise.withResolvers<'migrating' | 'open'>()
  const opened = Promise.withResolvers<string>()
  const closed = Promise.withResolvers<void>()
  const failed = Promise.withResolvers<Error>()
  const packer = new WritePacker()
  /** The pending batches, oldest first. */
  let waiting: Waiting[] = []
  let waitingBytes = 0
  let lastNumber = 0
  let lastTask = 0
  let snapshots: Snapshot[] = []
  let settings: (readonly [string, string | null])[] = []
  let isFlushDue = false
  let failure: Error | null = null
  let commits = 0
  const syncs = createSyncCounter()
  /** The time at which the thread started on the pending batches. */
  let beganMs = 0
  /** The pending requests other than writes, by number. */
  const tasks = new Map<number, PromiseWithResolvers<CommittedEnd | null>>()
  let closing: Promise<void> | null = null
  let isThreadDone = false
  let repairAtMs = 0

  function send(message: ToWriter, transfer: ArrayBuffer[] = []): void {
    worker.postMessage(message, transfer)
    Atomics.add(sent, 0, 1)
    Atomics.notify(sent, 0)
  }

  function flush(): void {
    isFlushDue = false
    if (failure !== null) return
    const block = packer.take()
    send({ type: 'write', through: lastNumber, block, snapshots, settings }, [block])
    snapshots = []
    settings = []
  }

  /** Each aggregate is reported once, so that a frequently read one does not flood a busy writer. */
  const reportedScattered = new Set<string>()

  /** The latest reported index wins, even if it is lower, because a discarded partition that returns starts over. */
  const committed = new Map<number, number>()
  let committedTimer: NodeJS.Timeout | undefined

  function sendCommitted(): void {
    clearTimeout(committedTimer)
    committedTimer = undefined
    if (failure === null && committed.size > 0) send({ type: 'committed', indexes: [...committed] })
    committed.clear()
  }

  function resolveThrough(through: number): void {
    const end = waiting.findIndex(({ number }) => number > through)
    // Remove them immediately, because the queue of a busy node may never be empty.
    for (const { bytes, resolve } of waiting.splice(0, end === -1 ? waiting.length : end)) {
      waitingBytes -= bytes
      resolve()
    }
  }

  function fail(error: Error): void {
    if (failure !== null) return
    failure = error
    log.error(
      { store: path, error: error.message, fault: faultOf(error) },
      'the store failed: nothing more is written',
    )
    const rejected = waiting
    waiting = []
    waitingBytes = 0
    for (const { reject } of [...rejected, ...tasks.values()]) reject(error)
    tasks.clear()
    begun.resolve('open')
    opened.reject(error)
    failed.resolve(error)
  }

  worker.on('message', (message: FromWriter) => {
    switch (message.type) {
      case 'migrating':
        log.info({ store: path, from: message.from, to: message.to }, 'migrating the store to a newer format')
        begun.resolve('migrating')
        break
      case 'rebuilding':
        // While the store opens, a recount may take as long as a migration.
        begun.resolve('migrating')
        problems.record(message)
        break
      case 'open':
        begun.resolve('open')
        opened.resolve(message.storageId)
        break
      case 'durable':
        commits = message.commits
        syncs.took(message.syncMs)
        beganMs = performance.now()
        resolveThrough(message.through)
        break
      case 'did':
        tasks.get(message.number)?.resolve(message.end)
        tasks.delete(message.number)
        break
      case 'not-taken':
        tasks.get(message.number)?.reject(fromErrorMessage(message.error))
        tasks.delete(message.number)
        break
      case 'not-erased':
        log.warn(
          { store: path, aggregate: message.aggregate, error: fromErrorMessage(message.error).message },
          'removed events could not be erased from the file, because it is damaged. Run glyn-node doctor --deep, and replace the data directory of this node',
        )
        break
      case 'failed':
        fail(fromErrorMessage(message.error))
        break
      case 'closed':
        isThreadDone = true
        break
      default:
        problems.record(message)
    }
  })
  worker.on('error', cause => {
    const why = messageOf(cause)
    fail(new GlynError('EVENT_STORE_ERROR', `store ${path}: the writer thread crashed: ${why}`, { cause }))
  })
  worker.on('exit', exitCode => {
    if (!isThreadDone) {
      fail(
        new GlynError(
          'EVENT_STORE_ERROR',
          `store ${path}: the writer thread exited unexpectedly (${exitCode})`,
        ),
      )
    }
    closed.resolve()
  })

  function request(messageOf: (number: number) => ToWriter): Promise<CommittedEnd | null> {
    if (failure !== null) return Promise.reject(failure)
    if (closing !== null) return Promise.reject(new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`))
    // Earlier writes must be sent first.
    if (isFlushDue) flush()
    lastTask += 1
    const done = Promise.withResolvers<CommittedEnd | null>()
    tasks.set(lastTask, done)
    send(messageOf(lastTask))
    return done.promise
  }

  async function close(): Promise<void> {
    if (isFlushDue) flush()
    sendCommitted()
    Atomics.store(isClosing, 0, 1)
    // Send this even after a failure, which may be on this side while the thread is alive. It is harmless if the thread
    // has exited.
    send({ type: 'close' })
    await inTime(closed.promise, closeTimeoutMs, `store ${path}: closing`)
  }

  try {
    const isMigrating = (await inTime(begun.promise, openTimeoutMs, `store ${path}: opening`)) === 'migrating'
    const storageId = await (isMigrating
      ? inTime(opened.promise, migrateTimeoutMs, `store ${path}: migrating it to a newer format`)
      : opened.promise)
    return {
      storageId,
      commits: () => commits,
      syncs() {
        // Waiting for another program's lock does not count as a slow disk.
        const isAtWork = waiting.length > 0 && !problems.list().some(({ stopsWrites }) => stopsWrites)
        return syncs.times(isAtWork ? performance.now() - beganMs : 0)
      },
      committed(partition, index) {
        if (closing !== null) return
        committed.set(partition, index)
        committedTimer ??= setTimeout(sendCommitted, committedMs).unref()
      },
      takeBlocks: (partition, history) => request(number => ({ type: 'take', number, partition, history })),
      takeEntries: (partition, history, following = []) =>
        request(number => ({ type: 'take', number, partition, history, following })),
      async removeEvents(partition, removals) {
        for (let from = 0; from < removals.length; from += removalsAtOnce) {
          const some = removals.slice(from, from + removalsAtOnce)
          await request(number => ({ type: 'remove', number, partition, removals: some }))
        }
      },
      async setWriteMode(mode) {
        await request(number => ({ type: 'mode', number, mode }))
      },
      async archived({ leaving = [], fetched = [] }) {
        await request(number => ({ type: 'archived', number, leaving, fetched }))
      },
      scattered(aggregate) {
        const name = aggregateName(aggregate)
        if (failure !== null || closing !== null || reportedScattered.has(name)) return
        if (reportedScattered.size >= scatteredNamesMax) reportedScattered.clear()
        reportedScattered.add(name)
        send({ type: 'scattered', aggregate: { type: aggregate.type, id: aggregate.id } })
      },
      repair() {
        if (failure !== null || closing !== null || performance.now() < repairAtMs) return
        repairAtMs = performance.now() + repairEveryMs
        send({ type: 'repair' })
      },
      problems: problems.list,
      failed: failed.promise,
      write(batch) {
        if (failure !== null) return Promise.reject(failure)
        if (closing !== null) {
          return Promise.reject(new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`))
        }
        if (waiting.length >= waitingBatchesMax || waitingBytes >= waitingBytesMax) {
          const full = `${waiting.length} batches of ${waitingBytes} bytes are waiting for the disk`
          const allowed = `${waitingBatchesMax} batches, ${waitingBytesMax} bytes`
          return Promise.reject(new GlynError('OVERLOADED', `store ${path}: ${full}; allowed: ${allowed}`))
        }
        const before = packer.length
        try {
          for (const write of batch.partitions) packer.add(write)
        } catch (error) {
          fail(error instanceof Error ? error : new Error(String(error)))
          return Promise.reject(failure)
        }
        for (const snapshot of batch.snapshots) snapshots.push(snapshot)
        for (const setting of Object.entries(batch.settings)) settings.push(setting)
        const states = batch.snapshots.reduce((sum, { state }) => sum + state.length, 0)
        const bytes = packer.length - before + states
        waitingBytes += bytes
        lastNumber += 1
        const number = lastNumber
        const isIdle = waiting.length === 0
        if (isIdle) beganMs = performance.now()
        const durable = new Promise<void>((resolve, reject) =>
          waiting.push({ number, bytes, resolve, reject }),
        )
        if (isIdle) flush()
        else if (!isFlushDue) {
          isFlushDue = true
          nativeMicrotask(flush)
        }
        return durable
      },
      close() {
        closing ??= close()
        return closing
      },
    }
  } catch (error) {
    await worker.terminate()
    throw error
  }
}

const inTime = <Value>(promise: Promise<Value>, timeoutMs: number, what: string): Promise<Value> =>
  withHardDeadline(realTimers, timeoutMs, () => promise, {
    late: () => new GlynError('TIMEOUT', `${what} took longer than ${timeoutMs} ms`),
  })
