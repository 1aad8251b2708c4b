// The writer thread. It commits all queued writes with one fsync, reports them as durable, and repeats. Between commits
// and while idle, it folds rows from the tail into the log.
import { workerData } from 'node:worker_threads'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { hasCode } from '../../core/errors.ts'
import { parentChannel } from '../../threads/own-messages.ts'
import type { PartitionWrite, Snapshot } from '../store.ts'
import { isDamage } from './blocks/packer.ts'
import { lockHoldersOf } from './locks/lock-holders.ts'
import { watchOpenFiles } from './locks/open-files.ts'
import { isLocked, toErrorMessage, toStoreError } from './sqlite-errors.ts'
import { createCheckpoints } from './writer/checkpoints.ts'
import {
  busyMs,
  openSqliteWriter,
  type SqliteWriter,
  type SqliteWriterOptions,
} from './writer/sqlite-writer.ts'
import { unpackWrites } from './writer/write-codec.ts'
import type { LockWaiting } from './writer/write-transaction.ts'
import type {
  FromWriter,
  RemoveMessage,
  TakeMessage,
  ToWriter,
  WriteMessage,
  WriterInit,
} from './writer/writer-messages.ts'

/** A transaction accepts no more writes above this size, which bounds its latency and memory. */
const groupBytesMax = 4 * 1024 * 1024
/**
 * The tail is folded after this long without a commit. Until then the thread blocks outside the event loop, because a
 * trip through the loop costs as much as a commit's rows, and so does every wait that times out.
 */
const idleMs = 100
/** The event loop still gets a turn at this interval, so that the exit of the checkpoint thread is noticed. */
const turnMs = 100
/** Fewer rows stay in the tail. They barely slow readers, and every fold writes several pages. */
const idleRowsMin = 256
/**
 * After this much quiet, several blocks are packed at once. A commit would have to wait for them, so this happens only
 * when none is likely.
 */
const quietMs = 1000
const quietBlocks = 4
/** The interval for rechecking a WAL that a long reader made grow, until it is short again. */
const shrinkMs = 1000
/** The interval for checking the files while there are no commits. */
const fileCheckIntervalMs = 1000
/** How long opening and closing wait for another program's lock. */
const openLockedMsMax = 60_000
const closeLockedMsMax = 1000
/** A store that is being closed erases removed events for this long. The next start does the rest. */
const closeEraseMsMax = 1000

const port = parentChannel<ToWriter, FromWriter>()
const { path, isClosing, sent, packing, isCache } = workerData as WriterInit

let hasFailed = false

const send = port.post
const readPort = port.receive
/** The messages that `isWaitedFor` has read ahead. It is empty whenever the event loop runs. */
const readAhead: ToWriter[] = []
const receive = (): ToWriter | undefined => readAhead.shift() ?? readPort()

/** Whether a message is queued that a copy of history must not delay. */
function isWaitedFor(): boolean {
  for (let message = readPort(); message !== undefined; message = readPort()) readAhead.push(message)
  return readAhead.some(({ type }) => type !== 'take' && type !== 'committed')
}

function* untilWaitedFor(chunks: readonly Uint8Array[]): Iterable<Uint8Array> {
  for (const chunk of chunks) {
    if (isWaitedFor()) return
    yield chunk
  }
}

function receiveWithin(waitMs: number): ToWriter | undefined {
  const seen = Atomics.load(sent, 0)
  const next = receive()
  if (next !== undefined || Atomics.wait(sent, 0, seen, waitMs) === 'timed-out') return next
  return receive()
}

/**
 * Waits while another program holds the write lock. That is not a failure, because nothing has started and nothing is
 * acknowledged meanwhile. Gives up after `msMax`, or when the store is closing.
 */
function createLockWaiting(msMax: number): LockWaiting {
  let since: number | undefined
  let closingSince: number | undefined
  return {
    onLocked(error) {
      const now = performance.now()
      // The exact wait so far is unknown, but it is at least the busy timeout.
      since ??= now - busyMs
      if (Atomics.load(isClosing, 0) === 1) closingSince ??= now
      if (now - since >= msMax || now - (closingSince ?? now) >= closeLockedMsMax) throw error
      send({ type: 'locked', forMs: now - since, by: lockHoldersOf(path, 'write') })
    },
    onUnlocked() {
      send({ type: 'unlocked', forMs: performance.now() - (since ?? performance.now()) })
      since = undefined
    },
  }
}

function open(listeners: Pick<SqliteWriterOptions, 'onErased' | 'onScatteredFold'>): SqliteWriter {
  const opening = createLockWaiting(openLockedMsMax)
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      const writer = openSqliteWriter(path, {
        onMigrating: formats => send({ type: 'migrating', ...formats }),
        waiting: createLockWaiting(Number.POSITIVE_INFINITY),
        packing,
        isCache,
        onPackingFault: fault => send({ type: 'not-packed', ...fault }),
        onNotDeleted: partition => send({ type: 'not-deleted', partition }),
        onRebuilding: tables => send({ type: 'rebuilding', tables }),
        onRebuilt: tables => send({ type: 'rebuilt', tables }),
        ...listeners,
        onNotErased: (aggregate, error) =>
          send({ type: 'not-erased', aggregate, error: toErrorMessage(toStoreError(error, path)) }),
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
    writer = open({
      onErased: () => checkpoints.requestPurge(),
      onScatteredFold: () => checkpoints.noteScatteredFold(),
    })
  } catch (error) {
    fail(error)
    return
  }
  const checkpoints = createCheckpoints({
    path,
    wal: writer.wal,
    onCrash: fail,
    onLong(bytes) {
      if (bytes === null) send({ type: 'wal-released' })
      else send({ type: 'wal-grows', bytes, by: lockHoldersOf(path, 'read') })
    },
  })
  const files = watchOpenFiles({ path, wal: writer.wal })
  let commits = 0
  let committedAtMs = performance.now()
  send({ type: 'open', storageId: writer.storageId })

  /** The aggregates whose events should be consolidated. The sender bounds this queue. */
  const scattered: AggregateKey[] = []
  let idle: NodeJS.Timeout | undefined
  const fileCheckTimer = setInterval(checkFiles, fileCheckIntervalMs).unref()

  port.onMessage((first: ToWriter) => {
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
      if (next.type === 'mode') {
        writer.setWriteMode(next.mode)
        send({ type: 'did', number: next.number, end: null })
        next = receive()
        continue
      }
      if (next.type === 'take') {
        takeHistory(next)
        next = receive()
        // During a long copy, a node that compresses must keep doing so.
        writer.keepUp(() => {
          next ??= receive()
          return next !== undefined
        })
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

  function takeHistory({ number, partition, history, following = [] }: TakeMessage): void {
    if (following.length > 0) checkpoints.finish(isWaitedFor)
    if (history instanceof Uint8Array) checkpoints.noteCopy()
    try {
      const end =
        history instanceof Uint8Array
          ? writer.takeEntries(partition, history, untilWaitedFor(following))
          : writer.takeBlocks(partition, history)
      const lost = files.check()
      if (lost !== null) throw lost
      send({ type: 'did', number, end })
      checkpoints.keepUp()
    } catch (error) {
      if (!hasCode(error, 'STORE_CORRUPT')) throw error
      send({ type: 'not-taken', number, error: toErrorMessage(error) })
    }
  }

  function removeEvents({ number, partition, removals }: RemoveMessage): void {
    writer.removeEvents(partition, removals)
    const lost = files.check()
    if (lost !== null) throw lost
    send({ type: 'did', number, end: null })
    checkpoints.keepUp()
  }

  /** A damaged page here must not stop the node from accepting commands. */
  function moveArchived({ number, leaving, fetched }: Extract<ToWriter, { type: 'archived' }>): void {
    try {
      if (fetched.length > 0) writer.keepFetched(fetched)
      if (leaving.length > 0) writer.offloadBlocks(leaving)
      send({ type: 'did', number, end: null })
    } catch (error) {
      if (!isDamage(error)) throw error
      send({ type: 'not-taken', number, error: toErrorMessage(toStoreError(error, path)) })
    }
    checkpoints.keepUp()
  }

  function checkFiles(): void {
    if (hasFailed) return
    try {
      const lost = files.check()
      if (lost !== null) fail(lost)
    } catch (error) {
      fail(error)
    }
  }

  async function close(): Promise<void> {
    clearInterval(fileCheckTimer)
    files.close()
    while (writer.foldStep(1));
    const erasedByMs = performance.now() + closeEraseMsMax
    while (performance.now() < erasedByMs && writer.eraseStep());
    await checkpoints.close()
    // This leaves little work for the last connection to close.
    writer.wal.checkpoint()
    writer.close()
    send({ type: 'closed' })
    port.close()
  }

  const packStep = (): boolean =>
    writer.packStep(performance.now() - committedAtMs > quietMs ? quietBlocks : 1)

  /** Returns false if no aggregate is waiting for consolidation. */
  function consolidateStep(): boolean {
    const [aggregate] = scattered
    if (aggregate === undefined) return false
    if (!writer.consolidateStep(aggregate)) scattered.shift()
    return true
  }

  /** Does background work until a message arrives. */
  function foldWhileIdle(): void {
    idle = undefined
    try {
      while (writer.foldStep(idleRowsMin) || writer.eraseStep() || consolidateStep() || packStep()) {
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

  /** Commits this message and the writes queued behind it. Returns the message that did not fit. */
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
    send({ type: 'durable', through, commits, syncMs })
    if (lost !== null) throw lost
    return next
  }
}

/**
 * Nothing is written after a failure, because the effect of a failed fsync is unknown and the writer's memory is ahead
 * of the disk. A closed port still delivers its queued messages.
 */
function fail(error: unknown): void {
  hasFailed = true
  send({ type: 'failed', error: toErrorMessage(toStoreError(error, path)) })
  port.close()
}

run()
