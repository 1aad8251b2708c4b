// Watches a plugin folder. File system events only trigger a scan, and changes are reported once the contents have
// settled.
import { type FSWatcher, watch } from 'node:fs'
import { readFile, realpath, stat } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import type { Cancel, Clock } from '../core/clock.ts'
import { messageOf } from '../core/errors.ts'
import { listPluginFiles, type PluginFiles } from './plugin-files.ts'
import { hashBytes } from './plugin-parts.ts'

export interface FolderView extends PluginFiles {
  /** The hex SHA-256 hashes of the requested parts. An unreadable part has its error code instead. */
  readonly hashes: ReadonlyMap<string, string>
  /** One hash of all helper files in the folder. */
  readonly helpersHash: string
}

export interface WatchInit {
  /** The directory need not exist, now or later. */
  readonly directory: string
  readonly clock: Clock
  /** Further files to watch, apart from the plugins themselves. */
  parts(): readonly string[]
  /** Called when the contents have changed and settled. Calls never overlap. */
  onChange(view: FolderView): Promise<void>
  /** Called if the folder cannot be watched or scanned. It is polled from then on. */
  onTrouble(message: string): void
}

export interface FolderWatch {
  /** Resolves when watching has started or failed. */
  readonly ready: Promise<void>
  /** Schedules a scan. Call it if the files or the list of parts may have changed. */
  rescan(): void
  close(): Promise<void>
}

/** The contents have settled when two scans at this interval find the same. */
const settleMs = 150
/**
 * Changes are reported after this time even if they have not settled, so that one constantly changing file does not
 * block the others.
 */
const unsettledMsMax = 3000
/** The polling interval for a folder that cannot be watched. */
const pollIntervalMs = 5000

export function watchPluginFolder(init: WatchInit): FolderWatch {
  const { clock } = init
  const directory = resolve(init.directory)
  let reportedText = ''
  /** The result of the last scan. `unsettledSinceMs` is the time since which consecutive scans have differed. */
  let seenText: string | undefined
  let unsettledSinceMs: number | undefined
  let cancel: Cancel | undefined
  let scanning: Promise<void> | undefined
  let isStale = false
  let isClosed = false
  let isPolling = false

  const scan = async (): Promise<void> => {
    const view = await viewOf(directory, init.parts())
    await watchers.follow([...[...view.files, ...view.helpers].map(({ file }) => file), ...init.parts()])
    if (isClosed) return
    const text = textOf(view)
    const isSettled = text === seenText
    seenText = text
    unsettledSinceMs ??= clock.now()
    if (!isSettled && clock.now() - unsettledSinceMs < unsettledMsMax) {
      isStale = true
      return
    }
    unsettledSinceMs = undefined
    if (text === reportedText) return
    await init.onChange(view)
    // Set this only afterwards, so that a change is reported again if its handler failed.
    reportedText = text
  }

  const schedule = (): void => {
    if (isClosed) return
    if (scanning !== undefined) {
      isStale = true
      return
    }
    // Further events do not restart the timer, or one constantly changing file would block all others.
    cancel ??= clock.after(settleMs, () => {
      cancel = undefined
      scanning = scan()
        .catch((error: unknown) => fallBackToPolling(error))
        .finally(() => {
          scanning = undefined
          if (!isStale) return
          isStale = false
          schedule()
        })
    })
  }

  const fallBackToPolling = (error: unknown): void => {
    if (isClosed) return
    const why = messageOf(error)
    if (!isPolling) init.onTrouble(`${directory}: ${why}; polling it every ${pollIntervalMs / 1000} s`)
    if (isPolling) return
    isPolling = true
    const poll = (): void => {
      clock.after(pollIntervalMs, () => {
        if (isClosed) return
        schedule()
        poll()
      })
    }
    poll()
  }

  const watchers = createWatchers({
    directory,
    onEvent: schedule,
    onTrouble: fallBackToPolling,
  })
  // The first scan finds the changes since the folder was listed.
  const ready = watchers.follow([]).then(schedule, fallBackToPolling)

  return {
    ready,
    rescan: schedule,
    async close() {
      isClosed = true
      cancel?.()
      await ready
      await scanning
      watchers.close()
    },
  }
}

interface Watchers {
  /** Updates the watchers to match the current folders. */
  follow(parts: readonly string[]): Promise<void>
  close(): void
}

/**
 * Watches folders rather than files, because a replaced or recreated file is a new inode. It watches the plugin folder,
 * its nearest existing ancestor (to see the folder appear), and the folders of any parts and link targets outside it.
 */
function createWatchers(init: {
  readonly directory: string
  onEvent(): void
  onTrouble(error: unknown): void
}): Watchers {
  const { directory, onEvent, onTrouble } = init
  const watched = new Map<string, WatchedFolder>()
  let isClosed = false

  const open = (path: string, identity: string): void => {
    const folder: WatchedFolder = { identity, names: null }
    watched.set(path, folder)
    try {
      folder.watcher = watch(path, (_, name) => {
        // Events for the folder itself carry its own name.
        if (name === null || folder.names === null || folder.names.has(name) || name === basename(path))
          onEvent()
      })
      folder.watcher.on('error', error => {
        forget(path, folder)
        // On Windows, this is how the deletion of a watched folder is reported.
        if ((error as NodeJS.ErrnoException).code === 'EPERM') onEvent()
        else onTrouble(error)
      })
    } catch (error) {
      forget(path, folder)
      if (isAbsence(error)) onEvent()
      else onTrouble(error)
      return
    }
    // Scan for changes that happened before the watcher was opened.
    onEvent()
  }

  const forget = (path: string, folder: WatchedFolder): void => {
    folder.watcher?.close()
    if (watched.get(path) === folder) watched.delete(path)
  }

  return {
    async follow(parts) {
      const wanted = await foldersToWatch(directory, parts)
      if (isClosed) return
      for (const [path, folder] of watched) {
        if (wanted.get(path)?.identity !== folder.identity) forget(path, folder)
      }
      for (const [path, { identity, names }] of wanted) {
        if (!watched.has(path)) open(path, identity)
        const folder = watched.get(path)
        if (folder !== undefined) folder.names = names
      }
    },
    close() {
      isClosed = true
      for (const [path, folder] of watched) forget(path, folder)
    },
  }
}

interface WatchedFolder {
  readonly identity: string
  /** The file names that matter in this folder, or null for all. */
  names: ReadonlySet<string> | null
  watcher?: FSWatcher
}

async function foldersToWatch(
  directory: string,
  parts: readonly string[],
): Promise<Map<string, { readonly identity: string; readonly names: Set<string> | null }>> {
  const wanted = new Map<string, { readonly identity: string; readonly names: Set<string> | null }>()
  const add = async (path: string, name: string | null): Promise<boolean> => {
    const known = wanted.get(path)
    if (known === undefined) {
      const identity = await identityOf(path)
      if (identity === null) return false
      wanted.set(path, { identity, names: name === null ? null : new Set([name]) })
    } else if (name !== null) known.names?.add(name)
    return true
  }
  await add(directory, null)
  let inside = directory
  while (!(await add(dirname(inside), basename(inside))) && dirname(inside) !== inside)
    inside = dirname(inside)
  for (const part of parts) {
    await add(dirname(part), basename(part))
    const target = await realpath(part).catch(() => part)
    await add(dirname(target), basename(target))
  }
  return wanted
}

/** Returns null if the directory does not exist. */
async function identityOf(directory: string): Promise<string | null> {
  try {
    const { dev, ino } = await stat(directory)
    return `${dev}:${ino}`
  } catch (error) {
    if (isAbsence(error)) return null
    throw error
  }
}

function isAbsence(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR'
}

async function viewOf(directory: string, parts: readonly string[]): Promise<FolderView> {
  const files = await listPluginFiles(directory)
  const hashes = new Map<string, string>()
  for (const part of parts) {
    try {
      hashes.set(part, hashBytes(await readFile(part)))
    } catch (error) {
      // The error code counts as a change, and the loader will report the cause.
      hashes.set(part, `${(error as NodeJS.ErrnoException).code}`)
    }
  }
  const helpersHash = hashBytes(Buffer.from(JSON.stringify(files.helpers)))
  return { ...files, helpersHash, hashes }
}

const textOf = ({ files, failed, ignored, helpersHash, hashes }: FolderView): string =>
  JSON.stringify([files, failed, ignored, helpersHash, [...hashes]])
