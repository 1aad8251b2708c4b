// Stops a check before its scratch files fill a disk, which a running node may share.
import { accessSync, constants } from 'node:fs'
import { tmpdir } from 'node:os'
import { GlynError } from '../../core/errors.ts'
import { isNearlyFull } from '../../diagnosis/disk.ts'
import { diskOf } from '../../platform/disk-space.ts'

export type DiskOf = typeof diskOf

export const spaceAdvice = 'Set SQLITE_TMPDIR to a directory with more space, or run `check` with --sample.'

/** A disk that has lost less than this was already nearly full, and the check is not the cause. */
const negligibleBytes = 64 * 1024 * 1024
const measureEveryMs = 100

/** The directory in which SQLite creates temporary files. The candidates and their order are SQLite's. */
function scratchDirectory(): string {
  if (process.platform === 'win32') return tmpdir()
  const candidates = [process.env['SQLITE_TMPDIR'], process.env['TMPDIR'], '/var/tmp', '/usr/tmp', '/tmp']
  return candidates.find(path => path !== undefined && isWritable(path)) ?? '.'
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK | constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** Returns a cheap function that throws EVENT_STORE_ERROR once the scratch disk has become nearly full. */
export function createSpaceGuard(measure: DiskOf = diskOf, advice = spaceAdvice): () => void {
  const directory = scratchDirectory()
  const initial = measure(directory)
  let nextMs = 0
  return () => {
    if (initial === null || performance.now() < nextMs) return
    const disk = measure(directory)
    if (disk !== null && isNearlyFull(disk) && initial.freeBytes - disk.freeBytes > negligibleBytes)
      throw new GlynError(
        'EVENT_STORE_ERROR',
        `The disk of the scratch files in ${directory} is nearly full. ${advice}`,
      )
    nextMs = performance.now() + measureEveryMs
  }
}
