// The writer thread: takes what has gathered, commits it with one fsync, says how far it is durable, goes round again.
// Between the commits, and when there are none, it moves what was written from the tail into the log.
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { invariant } from '../../core/assert.ts'
import type { AggregateKey } from '../../core/command.ts'
import { hasCode } from '../../core/errors.ts'
import type { PartitionWrite, Snapshot } from '../store.ts'
import { createCheckpoints } from './checkpoints.ts'
import { lockHoldersOf } from './lock-holders.ts'
import { watchOpenFiles } from './open-files.ts'
import { isDamage } from './packer.ts'
import { isLocked, toErrorMessage, toStoreError } from './sqlite-errors.ts'
import { busyMs, openSqliteWriter, type SqliteWriter } from './sqlite-writer.ts'
import { unpackWrites } from './write-codec.ts'
import type { LockWaiting } from './write-transaction.ts'
import type {
  FromWriter,
  RemoveMessage,
  TakeMessage,
  ToWriter,
  WriteMessage,
  WriterInit,
} from './writer-messages.ts'

/** A transaction takes no more once it has this much: bounds its latency and memory. */
const groupBytesMax = 4 * 1024 * 1024
/**
 * After so long without a commit, what is in the tail moves into the log. Until then the next one is waited for outside the event loop, whose way
 * there and back costs as much as its rows. So does every wait that ends for nothing.
 */
const idleMs = 100
/** So often the event loop gets a turn all the same: there the end of the checkpoint thread is heard. */
const turnMs = 100
/** Fewer stay where they are: readers mind them little, and every move costs some pages. */
const idleRowsMin = 256
/** Blocks of old entries that are made at once: a commit that comes meanwhile waits for them, so only where none is likely to come. */
const quietMs = 1000
const quietBlocks = 4
/** A write-ahead log that a long reader made grow is looked at again after so long, until it is short. */
const shrinkMs = 1000
/** So often the files are looked at while there are no commits. */
const lookMs = 1000
/** A store that is being opened, or closed, waits no longer for another program that has it locked. */
const openLockedMsMax = 60_000
const closeLockedMsMax = 1000
/** A store that is being closed erases removed events for this long. The next start does the rest. */
const closeEraseMsMax = 1000

invariant(parentPort !== null, 'sqlite-writer-thread runs as a worker thread only')
const port = parentPort
const { path, isClosing, sent, packing } = workerData as WriterInit

let hasFailed = false

const tell = (message: FromWriter): void => port.postMessage(message)
const receive = (): ToWriter | undefined => receiveMessageOnPort(port)?.message as ToWriter | undefined

function receiveWithin(waitMs: number): ToWriter | undefined {
  const seen = Atomics.load(sent, 0)
  const next = receive()
  if (next !== undefined || Atomics.wait(sent, 0, seen, waitMs) === 'timed-out') return next
  return receive()
}

/**
 * Another program has the database locked. That is no failure: nothing was begun, and nothing is acknowledged until it lets go.
 * Gives up once the store is being closed, and after `msMax`.
 */
function createLockWaiting(msMax: number): LockWaiting {
  let since: number | undefined
  let closingSince: number | undefined
  return {
    onLocked(error) {
      const now = performance.now()
      // What it has waited before SQLite gave up is not known: at least the busy timeout.
      since ??= now - busyMs
      if (Atomics.load(isClosing, 0) === 1) closingSince ??= now
      if (now - since >= msMax || now - (closingSince ?? now) >= closeLockedMsMax) throw error
      tell({ type: 'locked', forMs: now - since, by: lockHoldersOf(path, 'write') })
    },
    onUnlocked() {
      tell({ type: 'unlocked', forMs: performance.now() - (since ?? performance.now()) })
      since = undefined
    },
  }
}

function open(onErased: () => void): SqliteWriter {
  const opening = createLockWaiting(openLockedMsMax)
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      const writer = openSqliteWriter(path, {
        onMigrating: formats => tell({ type: 'migrating', ...formats }),
        waiting: createLockWaiting(Number.POSITIVE_INFINITY),
        packing,
        onPackingFault: fault => tell({ type: 'not-packed', ...fault }),
        onNotDeleted: partition => tell({ type: 'not-deleted', partition }),
        onRebuilding: tables => tell({ type: 'rebuilding', tables }),
        onRebuilt: tables => tell({ type: 'rebuilt', tables }),
        onErased,
        onNotErased: (aggregate, error) =>
          tell({ type: 'not-erased', aggregate, error: toErrorMessage(toStoreError(error, path)) }),
      })
      if (hasWaited) opening.onUnlocked()
      return writer
    } catch (error) {
      if (!isLocked(error)) throw error
      opening.onLocked(error)
    }
  }
}

function run(): void {
  let writer: SqliteWriter
  try {
    writer = open(() => checkpoints.requestPurge())
  } catch (error) {
    fail(error)
    return
  }
  const checkpoints = createCheckpoints({
    path,
    wal: writer.wal,
    onCrash: fail,
    onLong(bytes) {
      if (bytes === null) tell({ type: 'wal-released' })
      else tell({ type: 'wal-grows', bytes, by: lockHoldersOf(path, 'read') })
    },
  })
  const files = watchOpenFiles({ path, wal: writer.wal })
  let commits = 0
  let committedAtMs = performance.now()
  tell({ type: 'open', storageId: writer.storageId })

  /** Aggregates whose events are to be put together. Who asks bounds them. */
  const scattered: AggregateKey[] = []
  let idle: NodeJS.Timeout | undefined
  const look = setInterval(lookAtFiles, lookMs).unref()

  port.on('message', (first: ToWriter) => {
    if (hasFailed) return
    clearTimeout(idle)
    idle = undefined
    try {
      work(first)
    } catch (error) {
      fail(error)
    }
  })

  function work(first: ToWriter): void {
    const turnAtMs = performance.now() + turnMs
    let next: ToWriter | undefined = first
    let waitedMs = 0
    while (next !== undefined) {
      waitedMs = 0
      if (next.type === 'close') {
        void close().catch(fail)
        return
      }
      if (next.type === 'scattered') {
        scattered.push(next.aggregate)
        next = receive()
        continue
      }
      if (next.type === 'repair') {
        writer.repair()
        next = receive()
        continue
      }
      if (next.type === 'take') {
        takeBlocks(next)
        next = receive()
        continue
      }
      if (next.type === 'remove') {
        removeEvents(next)
        next = receive()
        continue
      }
      if (next.type === 'archived') {
        moveArchived(next)
        next = receive()
        continue
      }
      if (next.type === 'committed') {
        writer.committed(next.indexes)
        next = receive()
        continue
      }
      next = commitGroup(next)
      writer.keepUp(() => {
        next ??= receive()
        return next !== undefined
      })
      checkpoints.keepUp()
      const doneAtMs = performance.now()
      next ??= committedAtMs < turnAtMs ? receiveWithin(idleMs) : receive()
      waitedMs = performance.now() - doneAtMs
    }
    idle = setTimeout(foldWhileIdle, Math.max(1, idleMs - waitedMs))
  }

  function takeBlocks({ number, partition, blocks }: TakeMessage): void {
    try {
      const end = writer.takeBlocks(partition, blocks)
      const lost = files.check()
      if (lost !== null) throw lost
      tell({ type: 'did', number, end })
      checkpoints.keepUp()
    } catch (error) {
      if (!hasCode(error, 'STORE_CORRUPT')) throw error
      tell({ type: 'not-taken', number, error: toErrorMessage(error) })
    }
  }

  function removeEvents({ number, partition, removals }: RemoveMessage): void {
    writer.removeEvents(partition, removals)
    const lost = files.check()
    if (lost !== null) throw lost
    tell({ type: 'did', number, end: null })
    checkpoints.keepUp()
  }

  /** A page that is damaged there is no reason to take no more commands. */
  function moveArchived({ number, leaving, fetched }: Extract<ToWriter, { type: 'archived' }>): void {
    try {
      if (fetched.length > 0) writer.keepFetched(fetched)
      if (leaving.length > 0) writer.leaveBlocks(leaving)
      tell({ type: 'did', number, end: null })
    } catch (error) {
      if (!isDamage(error)) throw error
      tell({ type: 'not-taken', number, error: toErrorMessage(toStoreError(error, path)) })
    }
    checkpoints.keepUp()
  }

  function lookAtFiles(): void {
    if (hasFailed) return
    try {
      const lost = files.check()
      if (lost !== null) fail(lost)
    } catch (error) {
      fail(error)
    }
  }

  async function close(): Promise<void> {
    clearInterval(look)
    files.close()
    while (writer.foldOn(1));
    const erasedByMs = performance.now() + closeEraseMsMax
    while (performance.now() < erasedByMs && writer.eraseOn());
    await checkpoints.close()
    // Whoever closes the database last has little left to do.
    writer.wal.checkpoint()
    writer.close()
    tell({ type: 'closed' })
    port.close()
  }

  const packOn = (): boolean => writer.packOn(performance.now() - committedAtMs > quietMs ? quietBlocks : 1)

  /** False: nothing is left to be put together. */
  function gatherOn(): boolean {
    const [aggregate] = scattered
    if (aggregate === undefined) return false
    if (!writer.gatherOn(aggregate)) scattered.shift()
    return true
  }

  /** Until there is something to commit. */
  function foldWhileIdle(): void {
    idle = undefined
    try {
      while (writer.foldOn(idleRowsMin) || writer.eraseOn() || gatherOn() || packOn()) {
        checkpoints.keepUp()
        const next = receive()
        if (next === undefined) continue
        work(next)
        return
      }
      if (!checkpoints.shrink()) idle = setTimeout(foldWhileIdle, shrinkMs)
    } catch (error) {
      fail(error)
    }
  }

  /** Commits this message and what waits behind it. Returns the message that did not fit. */
  function commitGroup(first: WriteMessage): ToWriter | undefined {
    const writes: PartitionWrite[] = []
    const snapshots: Snapshot[] = []
    const settings: (readonly [string, string | null])[] = []
    let bytes = 0
    let through = 0
    let next: ToWriter | undefined = first
    while (next?.type === 'write' && bytes < groupBytesMax) {
      for (const write of unpackWrites(next.block)) writes.push(write)
      snapshots.push(...next.snapshots)
      settings.push(...next.settings)
      bytes += next.block.byteLength
      through = next.through
      next = receive()
    }
    const syncMs = writer.commit({ writes, snapshots, settings })
    const lost = files.check()
    committedAtMs = performance.now()
    commits += 1
    tell({ type: 'durable', through, commits, syncMs })
    if (lost !== null) throw lost
    return next
  }
}

/**
 * Nothing is written after a failure: what a failed fsync left behind is unknown, and the writer's memory is ahead of the
 * disk. A closed port still delivers what was in its queue.
 */
function fail(error: unknown): void {
  hasFailed = true
  tell({ type: 'failed', error: toErrorMessage(toStoreError(error, path)) })
  port.close()
}

run()
