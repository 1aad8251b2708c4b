// When the WAL is checkpointed, and by whom. A thread of its own copies nearly all of it while commits go on. The writer copies
// the few pages that came meanwhile, between two commits: only when nothing is left can the WAL begin anew.
import { once } from 'node:events'
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { entryPointUrl } from '../../core/entry-points.ts'
import { GlynError } from '../../core/errors.ts'
import type { CheckpointInit, FromCheckpoint, ToCheckpoint } from './checkpoint-thread.ts'
import { fromErrorMessage } from './sqlite-errors.ts'
import type { Wal } from './wal.ts'

/**
 * Pages of the WAL (64 MB) from which on it is checkpointed, some ten thousand commands. With less, more pages are written
 * more often; with more there would be more to read after a crash.
 */
const pagesMin = 16_000
/** With so many (128 MB) the writer waits for the thread: where the disk cannot keep up, commits have to. */
const pagesMax = 32_000
/** It grows no faster (4 GB per second), so its length is not asked for after each commit. */
const pagesPerMsMax = 1000
/** So many the writer copies itself, in about the time of a commit. With 1000 it takes twice as long (measured). */
const restMax = 300
/** After so many passes of the thread it copies what is left in any case: another one would leave as much. */
const passesMax = 3
/** What a reader keeps from being copied is tried again when the WAL has grown by this: each time SQLite sorts all of its pages. */
const retryGrowth = 1.05
/** For a checkpoint at `pagesMax`. */
const waitTimeoutMs = 60_000
/** From so many on (256 MB) people are told who reads. */
const pagesLong = 64_000
const tellAgainGrowth = 1.1
/** Readers come and go: one that is there after so many checkpoints stays. */
const heldPassesMin = 3
/** Commits are slower while an emptied WAL grows again, so it is emptied at most this often. */
const purgeEveryMs = 10_000
/** The node's own read transactions end within this time. */
const purgeWaitMs = 20
/** Exponential backoff while another program keeps a read transaction open. */
const purgeRetryMsMin = 250
const purgeRetryMsMax = 60_000
/** Of the WAL, with its header. */
const pageBytes = 4096 + 24
/** The bytes of the file that stay when it begins anew. */
export const walBytesKept = pagesMax * pageBytes

export interface Checkpoints {
  /** To be called between two transactions. Throws what the last checkpoint failed with. */
  keepUp(): void
  /** To be called now and then while there are no commits, until it returns true: the WAL is as short as it should be. */
  shrink(): boolean
  /** The WAL holds old pages with removed events. Later calls of `keepUp` and `shrink` empty the file. */
  requestPurge(): void
  /** Waits for the checkpoint under way. Rejects with what it failed with. */
  close(): Promise<void>
}

/** The thread starts with the first checkpoint; `onCrash` hears when it ends by itself. `wal`: of the writer's connection. */
export function createCheckpoints(components: {
  readonly path: string
  readonly wal: Wal
  readonly onCrash: (error: Error) => void
  /** Somebody reads in one transaction while the WAL grows to so many bytes; null when that has ended. */
  readonly onLong: (bytes: number | null) => void
}): Checkpoints {
  const { path, wal, onCrash, onLong } = components
  const isUnderWay = new Int32Array(new SharedArrayBuffer(4))
  const { port1: port, port2 } = new MessageChannel()
  let worker: Worker | undefined
  let isAwaited = false
  /** The length of the WAL when the thread was asked; 0 when it has begun anew since. */
  let askedAt = 0
  let passes = 0
  /**
   * Checkpoints in a row that could not copy what was there when they were asked for: a reader needs the database file as it is.
   * Commits do not wait for readers, nor for the copying of all that has gathered when they leave.
   */
  let heldPasses = 0
  let toldPages = 0
  /** The WAL cannot be long before. */
  let lookAtMs = 0
  let isPurgeDue = false
  let purgeAtMs = 0
  let purgePasses = 0
  let purgeRetryMs = purgeRetryMsMin

  const tell = (message: ToCheckpoint): void => port.postMessage(message)

  function start(): Worker {
    const workerData: CheckpointInit = { path, port: port2, isUnderWay }
    const thread = entryPointUrl('store/sqlite/checkpoint-thread')
    const started = new Worker(thread, { workerData, transferList: [port2], name: 'glyn-checkpoint' })
    started.on('error', onCrash)
    // It ends with the writer's thread, also where that has failed.
    started.unref()
    return started
  }

  function ask(pages: number): void {
    worker ??= start()
    askedAt = pages
    isAwaited = true
    Atomics.store(isUnderWay, 0, 1)
    tell('checkpoint')
  }

  function throwFailure(): void {
    const failure = receiveMessageOnPort(port)?.message as FromCheckpoint | undefined
    if (failure !== undefined) throw fromErrorMessage(failure)
  }

  function waitForEnd(): void {
    if (Atomics.wait(isUnderWay, 0, 1, waitTimeoutMs) !== 'timed-out') return
    const why = `a checkpoint of the WAL has not ended after ${waitTimeoutMs} ms`
    throw new GlynError('EVENT_STORE_ERROR', `store ${path}: ${why}`)
  }

  const isHeld = (): boolean => heldPasses >= heldPassesMin

  function tellLength(pages: number): void {
    if (pages < pagesLong || !isHeld()) {
      if (toldPages > 0) onLong(null)
      toldPages = 0
    } else if (pages >= toldPages * tellAgainGrowth) {
      toldPages = pages
      onLong(pages * pageBytes)
    }
  }

  /** False while the thread is at it. Throws what the checkpoint failed with. */
  function hasEnded(): boolean {
    if (!isAwaited) return true
    if (Atomics.load(isUnderWay, 0) === 1) return false
    isAwaited = false
    throwFailure()
    const { pages, left } = wal.state()
    heldPasses = pages - left < askedAt ? heldPasses + 1 : 0
    return true
  }

  /** One step towards an empty WAL. The thread copies most pages, so that commits wait only for the rest. */
  function purge(): void {
    if (!isPurgeDue || isAwaited || performance.now() < purgeAtMs) return
    const { pages, left } = wal.state()
    if (left > restMax && purgePasses < passesMax) {
      purgePasses += 1
      ask(pages)
      return
    }
    purgePasses = 0
    if (left <= pagesMin) wal.checkpoint()
    isPurgeDue = left > pagesMin || !wal.truncate(purgeWaitMs)
    purgeAtMs = performance.now() + (isPurgeDue ? purgeRetryMs : purgeEveryMs)
    purgeRetryMs = isPurgeDue ? Math.min(2 * purgeRetryMs, purgeRetryMsMax) : purgeRetryMsMin
  }

  return {
    requestPurge() {
      isPurgeDue = true
    },
    keepUp() {
      purge()
      if (isAwaited) {
        if (Atomics.load(isUnderWay, 0) === 1) {
          if (isHeld() || wal.state().pages < pagesMax) return
          waitForEnd()
        }
        hasEnded()
        passes += 1
        const { pages, left } = wal.state()
        tellLength(pages)
        const isFull = pages >= pagesMax && !isHeld()
        if (left > restMax && passes < passesMax && !isFull) return
        // After a long reader there may be gigabytes: they are for the thread.
        if (left <= pagesMin) wal.checkpoint()
        passes = 0
        return
      }
      const now = performance.now()
      if (now < lookAtMs) return
      const { pages } = wal.state()
      if (pages < pagesMin) {
        lookAtMs = now + (pagesMin - pages) / pagesPerMsMax
        askedAt = 0
        heldPasses = 0
        tellLength(pages)
      } else if (askedAt === 0 || pages > askedAt * retryGrowth) ask(pages)
    },
    shrink() {
      if (!hasEnded()) return false
      purge()
      if (isAwaited) return false
      const { pages, left } = wal.state()
      if (pages < pagesLong) {
        tellLength(pages)
        return !isPurgeDue
      }
      if (left > restMax) {
        ask(pages)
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
      tell('close')
      await ended
      throwFailure()
    },
  }
}
