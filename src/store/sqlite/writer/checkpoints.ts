// Schedules WAL checkpoints. A separate thread copies nearly all pages while commits continue. The writer copies the
// last few between two commits, because the WAL can be reset only when none are left.
import { once } from 'node:events'
import { MessageChannel, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { GlynError, hasCode } from '../../../core/errors.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import type { CheckpointInit, FromCheckpoint, ToCheckpoint } from '../checkpoint-thread.ts'
import { fromErrorMessage } from '../sqlite-errors.ts'
import type { Wal } from './wal.ts'

/**
 * The WAL size that triggers a checkpoint (64 MB, roughly ten thousand commands). A lower value rewrites pages more
 * often, and a higher one slows crash recovery.
 */
const pagesMin = 16_000
/** At this size (128 MB) the writer waits for the thread, so that commits slow down if the disk cannot keep up. */
const pagesMax = 32_000
/**
 * Replaces `pagesMin` during a copy of history (24 MB). A copy changes index pages all over the file, so nearly every page
 * is a separate write, and commits on the same disk wait behind them. At 192 MB they waited for 300 ms, and a quarter less was written.
 */
const copyPagesMin = 6000
/**
 * These replace `pagesMin` and `pagesMax` after a scattered fold (176 and 192 MB). Every checkpoint then writes most of the
 * indexes again, so fewer of them write less. Other loads gain little, and commits are slower while the WAL file grows.
 */
const scatteredPagesMin = 44_000
const scatteredPagesMax = 48_000
/** A copy waits at most this long for a checkpoint, because its Raft group cannot store a vote meanwhile. */
const finishMsMax = 1000
const finishPollMs = 2
/** The WAL cannot grow faster than this (4 GB per second), so its size need not be checked after every commit. */
const pagesPerMsMax = 1000
/**
 * The writer copies up to this many pages itself, in about the time of a commit. 1,000 pages were measured to take
 * twice as long.
 */
const restMax = 300
/**
 * After this many passes of the thread, the writer copies the rest anyway, because another pass would leave as much.
 */
const passesMax = 3
/**
 * A checkpoint that a reader blocks is retried after the WAL has grown by this factor, because SQLite sorts all pages
 * on each attempt.
 */
const retryGrowth = 1.05
/** The timeout for a checkpoint at `pagesMax`. */
const waitTimeoutMs = 60_000
/** From this size on (256 MB), the blocking reader is reported. */
const pagesLong = 64_000
const reportAgainGrowth = 1.1
/** A reader that blocks this many checkpoints in a row is considered long-running. */
const blockedPassesMin = 3
/** Commits are slower while an emptied WAL grows again, so it is emptied at most this often. */
const purgeEveryMs = 10_000
/** The node's own read transactions end within this time. */
const purgeWaitMs = 20
/** Exponential backoff while another program keeps a read transaction open. */
const purgeRetryMsMin = 250
const purgeRetryMsMax = 60_000
/** The size of a WAL frame: a page and its header. */
const pageBytes = 4096 + 24
/** The file size that is kept when the WAL is reset. */
export const walBytesKept = scatteredPagesMax * pageBytes

export interface Checkpoints {
  /** Must be called between transactions. Throws the error of the last checkpoint, if it failed. */
  keepUp(): void
  /** Keeps the WAL shorter until its next reset. */
  noteCopy(): void
  /** Lets the WAL grow longer until its next reset, except during a copy. */
  noteScatteredFold(): void
  /**
   * Waits a while for a running checkpoint, unless `isWaitedFor`. Call it before a large transaction, whose pages would
   * otherwise need another pass. Throws like `keepUp`.
   */
  finish(isWaitedFor: () => boolean): void
  /** Call this periodically while idle, until it returns true because the WAL is short enough. */
  shrink(): boolean
  /** The WAL holds old pages with removed events. Later calls of `keepUp` and `shrink` empty the file. */
  requestPurge(): void
  /** Waits for the running checkpoint, and rejects if that failed. */
  close(): Promise<void>
}

/**
 * The thread starts with the first checkpoint, and `onCrash` is called if it crashes. `wal` belongs to the writer's
 * connection.
 */
export function createCheckpoints(components: {
  readonly path: string
  readonly wal: Wal
  readonly onCrash: (error: Error) => void
  /** Reports the WAL's size while a long read transaction makes it grow, and null when that has ended. */
  readonly onLong: (bytes: number | null) => void
}): Checkpoints {
  const { path, wal, onCrash, onLong } = components
  const isRunning = new Int32Array(new SharedArrayBuffer(4))
  let channel = new MessageChannel()
  let worker: Worker | undefined
  let isAwaited = false
  /** The WAL's length when the checkpoint was requested, or 0 if the WAL was reset since. */
  let pagesAtRequest = 0
  let passes = 0
  let duePages = pagesMin
  /**
   * The number of consecutive checkpoints that a reader kept from copying all requested pages. Commits wait neither for
   * readers nor for the backlog that they leave.
   */
  let blockedPasses = 0
  let reportedPages = 0
  /** The earliest time at which the WAL could need a checkpoint. */
  let nextCheckAtMs = 0
  let isPurgeDue = false
  let purgeAtMs = 0
  let purgePasses = 0
  let purgeRetryMs = purgeRetryMsMin

  const send = (message: ToCheckpoint): void => channel.port1.postMessage(message)

  function start(): Worker {
    const { port2 } = channel
    const workerData: CheckpointInit = { path, port: port2, isRunning }
    const thread = entryPointUrl('store/sqlite/checkpoint-thread')
    const started = new GuardedWorker(thread, { workerData, transferList: [port2], name: 'glyn-checkpoint' })
    started.on('error', onCrash)
    // The thread must exit with the writer thread, even if that has failed.
    started.unref()
    return started
  }

  function requestCheckpoint(pages: number): void {
    pagesAtRequest = pages
    try {
      worker ??= start()
    } catch (error) {
      if (!hasCode(error, 'OVERLOADED')) throw error
      // No thread is left, so commits wait for this checkpoint. The failed start has used up the channel.
      channel = new MessageChannel()
      wal.checkpoint()
      return
    }
    isAwaited = true
    Atomics.store(isRunning, 0, 1)
    send('checkpoint')
  }

  function throwFailure(): void {
    const failure = receiveMessageOnPort(channel.port1)?.message as FromCheckpoint | undefined
    if (failure !== undefined) throw fromErrorMessage(failure)
  }

  function waitForEnd(): void {
    if (Atomics.wait(isRunning, 0, 1, waitTimeoutMs) !== 'timed-out') return
    const why = `a checkpoint of the WAL has not finished after ${waitTimeoutMs} ms`
    throw new GlynError('EVENT_STORE_ERROR', `store ${path}: ${why}`)
  }

  const isBlocked = (): boolean => blockedPasses >= blockedPassesMin
  const pagesAllowed = (): number => (duePages === scatteredPagesMin ? scatteredPagesMax : pagesMax)

  function reportLength(pages: number): void {
    if (pages < pagesLong || !isBlocked()) {
      if (reportedPages > 0) onLong(null)
      reportedPages = 0
    } else if (pages >= reportedPages * reportAgainGrowth) {
      reportedPages = pages
      onLong(pages * pageBytes)
    }
  }

  /** Returns false while the thread is working. Throws if the checkpoint failed. */
  function hasEnded(): boolean {
    if (!isAwaited) return true
    if (Atomics.load(isRunning, 0) === 1) return false
    isAwaited = false
    throwFailure()
    const { pages, left } = wal.state()
    blockedPasses = pages - left < pagesAtRequest ? blockedPasses + 1 : 0
    return true
  }

  /** One step towards an empty WAL. The thread copies most pages, so that commits wait only for the rest. */
  function purge(): void {
    if (!isPurgeDue || isAwaited || performance.now() < purgeAtMs) return
    const { pages, left } = wal.state()
    if (left > restMax && purgePasses < passesMax) {
      purgePasses += 1
      requestCheckpoint(pages)
      return
    }
    purgePasses = 0
    if (left <= pagesMin) wal.checkpoint()
    isPurgeDue = left > pagesMin || !wal.truncate(purgeWaitMs)
    purgeAtMs = performance.now() + (isPurgeDue ? purgeRetryMs : purgeEveryMs)
    purgeRetryMs = isPurgeDue ? Math.min(2 * purgeRetryMs, purgeRetryMsMax) : purgeRetryMsMin
  }

  const checkpoints: Checkpoints = {
    noteCopy() {
      duePages = copyPagesMin
    },
    noteScatteredFold() {
      if (duePages === pagesMin) duePages = scatteredPagesMin
    },
    finish(isWaitedFor) {
      const untilMs = performance.now() + finishMsMax
      while (isAwaited && !isWaitedFor() && performance.now() < untilMs)
        if (Atomics.wait(isRunning, 0, 1, finishPollMs) !== 'timed-out') checkpoints.keepUp()
    },
    requestPurge() {
      isPurgeDue = true
    },
    keepUp() {
      purge()
      if (isAwaited) {
        if (Atomics.load(isRunning, 0) === 1) {
          if (isBlocked() || wal.state().pages < pagesAllowed()) return
          waitForEnd()
        }
        hasEnded()
        passes += 1
        const { pages, left } = wal.state()
        reportLength(pages)
        const isFull = pages >= pagesAllowed() && !isBlocked()
        if (left > restMax && passes < passesMax && !isFull) return
        // A long reader may leave gigabytes, which the thread must copy.
        if (left <= pagesMin) wal.checkpoint()
        passes = 0
        return
      }
      const now = performance.now()
      if (now < nextCheckAtMs) return
      const { pages } = wal.state()
      // The WAL has restarted. Its first transaction alone may exceed `pagesMin`.
      if (pages < pagesAtRequest) {
        duePages = pagesMin
        pagesAtRequest = 0
        blockedPasses = 0
      }
      if (pages < duePages) {
        nextCheckAtMs = now + (duePages - pages) / pagesPerMsMax
        pagesAtRequest = 0
        blockedPasses = 0
        reportLength(pages)
      } else if (pagesAtRequest === 0 || pages > pagesAtRequest * retryGrowth) requestCheckpoint(pages)
    },
    shrink() {
      if (!hasEnded()) return false
      purge()
      if (isAwaited) return false
      const { pages, left } = wal.state()
      if (pages < pagesLong) {
        reportLength(pages)
        return !isPurgeDue
      }
      if (left > restMax) {
        requestCheckpoint(pages)
        return false
      }
      wal.checkpoint()
      wal.truncate()
      return false
    },
    async close() {
      if (worker === undefined) return
      const ended = once(worker, 'exit')
      worker.ref()
      send('close')
      await ended
      throwFailure()
    },
  }
  return checkpoints
}
