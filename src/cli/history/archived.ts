// Lets commands that read a backup read an archive instead.
import { existsSync, statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { GlynError } from '../../core/errors.ts'
import type { ObjectStore } from '../../features/archive/locations/object-store.ts'
import { openObjectStore } from '../../features/archive/locations/open-object-store.ts'
import { withRetries } from '../../features/archive/locations/retrying-store.ts'
import {
  type ArchivedPoint,
  type ArchiveMoment,
  openArchivedPoint,
} from '../../features/archive/restore/read-archive.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { checkMoment } from '../../time/moment.ts'
import type { ReadProgress } from './read-progress.ts'

export interface ArchivedFlags {
  readonly at?: string
  readonly cluster?: string
}

export type OpenPoint = (
  options: Omit<ArchiveMoment, 'atMs' | 'cluster' | 'onPhase'>,
) => Promise<ArchivedPoint>

/** Opens an archive or a key location for a command. Its calls have deadlines, and are retried with a warning. */
export async function openLocation(location: string, progress: ReadProgress): Promise<ObjectStore> {
  const store = withRetries(await openObjectStore(location), {
    clock: systemClock,
    random: Math.random,
    onRetry: ({ message }) => progress.warn(message),
  })
  return {
    ...store,
    async read(...args) {
      const bytes = await store.read(...args)
      progress.onDownload(bytes?.length ?? 0)
      return bytes
    },
  }
}

/** Returns the URL of an archive, which may be named by its folder, or null for a backup file. `path` is the absolute path. */
export function archiveUrlOf(location: string, path: string): string | null {
  if (location.includes('://')) return location
  const isFolder = location !== '-' && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
  return isFolder ? pathToFileURL(path).href : null
}

/** Returns null if `location` is a file. `path` is its absolute path. Throws INVALID_ARGUMENT. */
export async function openArchived(
  location: string,
  path: string,
  { at, cluster }: ArchivedFlags,
  progress: ReadProgress,
): Promise<OpenPoint | null> {
  const url = archiveUrlOf(location, path)
  if (url === null) {
    if (at === undefined && cluster === undefined) return null
    const option = at === undefined ? '--cluster' : '--at'
    const found =
      location === '-' || existsSync(path)
        ? 'is a backup file, which holds one cluster at one point in time'
        : 'does not exist. Check the path'
    throw new GlynError('INVALID_ARGUMENT', `${option} needs an archive, but ${location} ${found}`)
  }
  const store = await openLocation(url, progress)
  const atMs =
    at === undefined
      ? null
      : checkMoment('at', at, 'a time, such as 2026-12-24T08:00 (UTC) or 2026-12-24T08:00+01:00')
  if (atMs !== null && atMs > Date.now())
    throw new GlynError(
      'INVALID_ARGUMENT',
      `at is ${at}; allowed: a time in the past. It is ${new Date().toISOString()} now`,
    )
  return options => openArchivedPoint(store, { ...options, atMs, cluster, onPhase: progress.onPhase })
}
