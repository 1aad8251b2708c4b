// The main thread's end of the writer thread: hands over what one run of microtasks gathered, and answers callers.

import { Worker } from 'node:worker_threads'
import type { AggregateKey } from '../../core/command.ts'
import { entryPointUrl } from '../../core/entry-points.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { CommittedEnd } from '../../raft/raft.ts'
import { nativeMicrotask } from '../../time/native-timers.ts'
import { realTimers, withHardDeadline } from '../../time/waiting.ts'
import type { FetchedBlock, LeavingBlock } from '../archivable.ts'
import type { Removal, SentBlock, Snapshot, StoreBatch, StoreProblem } from '../store.ts'
import { createSyncCounter, type SyncTimes } from '../sync-times.ts'
import type { PackingOptions } from './packer.ts'
import { fromErrorMessage } from './sqlite-errors.ts'
import { createStoreProblems } from './store-problems.ts'
import { WritePacker } from './write-codec.ts'
import type { FromWriter, ToWriter, WriterInit } from './writer-messages.ts'

const writerThread = entryPointUrl('store/sqlite/sqlite-writer-thread')

/** Batches that are not durable yet. Far above one per partition, which is what consensus has under way. */
const waitingBatchesMax = 16_384
/** Bytes of entries and snapshots that are not durable yet: some seconds of a slow disk. */
const waitingBytesMax = 256 * 1024 * 1024
/** What was committed last is written after this long, if nothing else is. */
const committedMs = 1000
/** Aggregates that the thread was told of, until they may be named again. */
const scatteredNamesMax = 10_000
/** Aggregates whose events are removed between two commits: an old one takes some ten milliseconds. */
const removalsAtOnce = 4
/** Every read may meet the same damage. The thread is notified at most this often. */
const repairEveryMs = 1000
/** To open and replay the WAL. */
const openTimeoutMs = 120_000
/** To rewrite a large database in a newer format. */
const migrateTimeoutMs = 3_600_000
/** To commit what waits, and to checkpoint. */
const closeTimeoutMs = 60_000

export interface WriterClient {
  readonly storageId: string
  write(batch: StoreBatch): Promise<void>
  /** As `LocalStore.committed`. */
  committed(partition: number, index: number): void
  /** As `LocalStore.takeBlocks`. */
  takeBlocks(partition: number, blocks: readonly SentBlock[]): Promise<CommittedEnd | null>
  /** As `LocalStore.removeEvents`. */
  removeEvents(partition: number, removals: readonly Removal[]): Promise<void>
  /** Blocks that rest in the archive only from now on, and what was fetched from there. */
  archived(blocks: {
    readonly leaving?: readonly LeavingBlock[]
    readonly fetched?: readonly FetchedBlock[]
  }): Promise<void>
  /** The aggregate was read from many blocks: its events are put together in a pause. */
  scattered(aggregate: AggregateKey): void
  /** A reader has met damage in a derived table, which the thread then rebuilds. */
  repair(): void
  /** Transactions so far. */
  commits(): number
  syncs(): SyncTimes
  /** As `LocalStore.problems`. */
  problems(): readonly StoreProblem[]
  /** Waits for what is under way. Rejects with TIMEOUT. Idempotent. */
  close(): Promise<void>
}

interface Waiting {
  readonly number: number
  readonly bytes: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** Starts the thread and waits until the database is open. Rejects with what kept it from that. */
export async function startWriterClient(options: {
  readonly path: string
  readonly log: Log
  readonly packing?: PackingOptions | undefined
  /** The module that runs in the thread. For tests of a thread that fails. */
  readonly thread?: URL
}): Promise<WriterClient> {
  const { path, log, packing, thread = writerThread } = options
  const isClosing = new Int32Array(new SharedArrayBuffer(4))
  const sent = new Int32Array(new SharedArrayBuffer(4))
  const init: WriterInit = { path, isClosing, sent, packing }
  const problems = createStoreProblems({ path, log })
  const worker = new Worker(thread, { workerData: init, name: 'glyn-store' })
  /** What the thread said first: a migration is given more time. */
  const begun = Promise.withResolvers<'migrating' | 'open'>()
  const opened = Promise.withResolvers<string>()
  const closed = Promise.withResolvers<void>()
  const packer = new WritePacker()
  /** Oldest first. */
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
  /** Since when the thread is at what waits now. */
  let beganMs = 0
  /** What is asked of the thread beside writes, by their numbers. */
  const tasks = new Map<number, PromiseWithResolvers<CommittedEnd | null>>()
  let closing: Promise<void> | null = null
  let isThreadDone = false
  let repairAtMs = 0

  function tell(message: ToWriter, transfer: ArrayBuffer[] = []): void {
    worker.postMessage(message, transfer)
    Atomics.add(sent, 0, 1)
    Atomics.notify(sent, 0)
  }

  function flush(): void {
    isFlushDue = false
    if (failure !== null) return
    const block = packer.take()
    tell({ type: 'write', through: lastNumber, block, snapshots, settings }, [block])
    snapshots = []
    settings = []
  }

  /** Each once, or a busy writer would hear of one that is read all the time again and again. */
  const toldScattered = new Set<string>()

  /** In the order of the writes: a partition that was given up and comes again begins anew. */
  const committed = new Map<number, number>()
  let committedTimer: NodeJS.Timeout | undefined

  function tellCommitted(): void {
    clearTimeout(committedTimer)
    committedTimer = undefined
    if (failure === null && committed.size > 0) tell({ type: 'committed', indexes: [...committed] })
    committed.clear()
  }

  function answer(through: number): void {
    const end = waiting.findIndex(({ number }) => number > through)
    // They leave at once: on a busy node there may never be a moment at which nothing waits.
    for (const { bytes, resolve } of waiting.splice(0, end === -1 ? waiting.length : end)) {
      waitingBytes -= bytes
      resolve()
    }
  }

  function fail(error: Error): void {
    if (failure !== null) return
    failure = error
    log.error({ store: path, error: error.message }, 'the store failed: nothing more is written')
    const rejected = waiting
    waiting = []
    waitingBytes = 0
    for (const { reject } of [...rejected, ...tasks.values()]) reject(error)
    tasks.clear()
    begun.resolve('open')
    opened.reject(error)
  }

  worker.on('message', (message: FromWriter) => {
    switch (message.type) {
      case 'migrating':
        log.info(
          { store: path, from: message.from, to: message.to },
          'the store is brought to a newer format',
        )
        begun.resolve('migrating')
        break
      case 'rebuilding':
        // While the store opens, a recount may take as long as a migration.
        begun.resolve('migrating')
        problems.heard(message)
        break
      case 'open':
        begun.resolve('open')
        opened.resolve(message.storageId)
        break
      case 'durable':
        commits = message.commits
        syncs.took(message.syncMs)
        beganMs = performance.now()
        answer(message.through)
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
        problems.heard(message)
    }
  })
  worker.on('error', cause => {
    const why = cause instanceof Error ? cause.message : String(cause)
    fail(new GlynError('EVENT_STORE_ERROR', `store ${path}: the writer thread crashed: ${why}`, { cause }))
  })
  worker.on('exit', exitCode => {
    if (!isThreadDone) {
      fail(
        new GlynError('EVENT_STORE_ERROR', `store ${path}: the writer thread ended by itself (${exitCode})`),
      )
    }
    closed.resolve()
  })

  function ask(messageOf: (number: number) => ToWriter): Promise<CommittedEnd | null> {
    if (failure !== null) return Promise.reject(failure)
    if (closing !== null) return Promise.reject(new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`))
    // What was written before comes before.
    if (isFlushDue) flush()
    lastTask += 1
    const done = Promise.withResolvers<CommittedEnd | null>()
    tasks.set(lastTask, done)
    tell(messageOf(lastTask))
    return done.promise
  }

  async function close(): Promise<void> {
    if (isFlushDue) flush()
    tellCommitted()
    Atomics.store(isClosing, 0, 1)
    // Also after a failure: it may be of this side, with the thread alive. A thread that ended does not mind.
    tell({ type: 'close' })
    await inTime(closed.promise, closeTimeoutMs, `store ${path}: closing`)
  }

  try {
    const isMigrating = (await inTime(begun.promise, openTimeoutMs, `store ${path}: opening`)) === 'migrating'
    const storageId = await (isMigrating
      ? inTime(opened.promise, migrateTimeoutMs, `store ${path}: bringing it to a newer format`)
      : opened.promise)
    return {
      storageId,
      commits: () => commits,
      syncs() {
        // Another program that has the database locked is no slow disk.
        const isAtWork = waiting.length > 0 && !problems.list().some(({ stopsWrites }) => stopsWrites)
        return syncs.times(isAtWork ? performance.now() - beganMs : 0)
      },
      committed(partition, index) {
        if (closing !== null) return
        committed.set(partition, index)
        committedTimer ??= setTimeout(tellCommitted, committedMs).unref()
      },
      takeBlocks: (partition, blocks) => ask(number => ({ type: 'take', number, partition, blocks })),
      async removeEvents(partition, removals) {
        for (let from = 0; from < removals.length; from += removalsAtOnce) {
          const some = removals.slice(from, from + removalsAtOnce)
          await ask(number => ({ type: 'remove', number, partition, removals: some }))
        }
      },
      async archived({ leaving = [], fetched = [] }) {
        await ask(number => ({ type: 'archived', number, leaving, fetched }))
      },
      scattered(aggregate) {
        const name = `${aggregate.type}/${aggregate.id}`
        if (failure !== null || closing !== null || toldScattered.has(name)) return
        if (toldScattered.size >= scatteredNamesMax) toldScattered.clear()
        toldScattered.add(name)
        tell({ type: 'scattered', aggregate: { type: aggregate.type, id: aggregate.id } })
      },
      repair() {
        if (failure !== null || closing !== null || performance.now() < repairAtMs) return
        repairAtMs = performance.now() + repairEveryMs
        tell({ type: 'repair' })
      },
      problems: problems.list,
      write(batch) {
        if (failure !== null) return Promise.reject(failure)
        if (closing !== null) {
          return Promise.reject(new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`))
        }
        if (waiting.length >= waitingBatchesMax || waitingBytes >= waitingBytesMax) {
          const full = `${waiting.length} batches of ${waitingBytes} bytes wait for the disk`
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
