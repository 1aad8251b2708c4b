// Reserves disk space in a file, which is deleted when the disk is full so that the node can still record why it stops.
// That space is not enough to run again: a restarted node would take back its leaderships and fail at once, every time.
// A start therefore waits until more space is free.

import { randomFillSync } from 'node:crypto'
import { statSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { Cancel, Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { removeFileSync } from '../machine/remove-file.ts'
import { type DirectoryLock, lockDirectory } from '../store/directory-lock.ts'
import { pause } from '../time/waiting.ts'
import { diskOf, diskUnder, workingBytesOn } from './disk-space.ts'

export const reserveName = 'disk.reserve'
/** The size of the reserve, as a share of the space that a start needs. */
const reserveShare = 1 / 4
/** The delay before the reserve is written. Short-lived nodes, mostly in tests, write none. */
const keepAfterMs = 10_000
const chunkBytes = 1024 * 1024
const pollIntervalMs = 1000
const reportIntervalMsMin = 60_000
const reportIntervalMsMax = 3600_000

const inMiB = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(bytes < 10 * 1024 ** 2 ? 1 : 0)} MiB`

/**
 * Waits for enough free space to start. Resolves immediately if the system does not report free space. Throws the
 * signal's reason, and ALREADY_RUNNING.
 */
export async function waitForDiskSpace(
  directory: string | null,
  init: {
    readonly clock: Clock
    readonly log: Log
    readonly signal: AbortSignal
    /** Receives the progress text, with which the node answers its callers meanwhile. */
    readonly onProgress: ((text: string) => void) | undefined
  },
): Promise<void> {
  const { clock, log, signal, onProgress } = init
  const describeShortage = (): string | null => {
    const disk = directory === null ? null : diskUnder(directory)
    if (disk === null) return null
    const neededBytes = workingBytesOn(disk)
    const freeBytes = disk.freeBytes + reservedBytes(disk.path)
    if (freeBytes >= neededBytes) return null
    return `waiting for disk space at ${disk.path}: ${inMiB(freeBytes)} are free, and a start needs ${inMiB(neededBytes)}. Free some space or enlarge the disk, and this node continues automatically`
  }
  if (directory === null || describeShortage() === null) return
  // A process that reports on behalf of this directory must hold its lock.
  const lock = lockUnlessFull(directory)
  try {
    const report =
      lock === null || onProgress === undefined ? (text: string) => log.warn({}, text) : onProgress
    let reportAtMs = clock.now()
    let intervalMs = reportIntervalMsMin
    for (let text = describeShortage(); text !== null; text = describeShortage()) {
      signal.throwIfAborted()
      if (clock.now() >= reportAtMs) {
        report(text)
        reportAtMs = clock.now() + intervalMs
        intervalMs = Math.min(2 * intervalMs, reportIntervalMsMax)
      }
      await pause(clock, pollIntervalMs, signal)
    }
  } finally {
    lock?.release()
  }
}

function lockUnlessFull(directory: string): DirectoryLock | null {
  try {
    return lockDirectory(directory)
  } catch (error) {
    if (hasCode(error, 'STORE_FULL')) return null
    throw error
  }
}

/** Writes the reserve after a few seconds, if there is enough space. Returns a function that cancels this. */
export function keepReserve(
  directory: string | null,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
): Cancel {
  if (directory === null) return () => {}
  return clock.after(keepAfterMs, () => {
    writeReserve(directory).catch((error: unknown) => {
      freeReserve(directory)
      log.warn(
        { error: String(error), fault: faultOf(error) },
        'node: could not reserve disk space for the case of a full disk',
      )
    })
  })
}

async function writeReserve(directory: string): Promise<void> {
  const disk = diskOf(directory)
  if (disk === null) return
  const bytes = Math.floor(reserveShare * workingBytesOn(disk))
  if (reservedBytes(directory) >= bytes || disk.freeBytes < workingBytesOn(disk)) return
  const file = await open(join(directory, reserveName), 'w', 0o600)
  try {
    // The data is random, because a compressing file system would reserve no space for zeros.
    const chunk = randomFillSync(Buffer.alloc(Math.min(chunkBytes, bytes)))
    for (let left = bytes; left > 0; left -= chunk.length)
      await file.write(chunk, 0, Math.min(left, chunk.length))
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Deletes the reserve, and returns the number of bytes that this freed. */
export function freeReserve(directory: string | null): number {
  if (directory === null) return 0
  try {
    const bytes = reservedBytes(directory)
    removeFileSync(join(directory, reserveName))
    return bytes
  } catch {
    // The disk has worse problems than lack of space. The caller reports its own error, which matters more.
    return 0
  }
}

const reservedBytes = (directory: string): number =>
  statSync(join(directory, reserveName), { throwIfNoEntry: false })?.size ?? 0
