// Watches a plugin folder. File system events only trigger a scan, and changes are reported once the contents have
// settled.
import { resolve } from 'node:path'
import type { Cancel, Clock } from '../core/clock.ts'
import { messageOf } from '../core/errors.ts'
import { createFolderReader, type FolderView } from './folder-view.ts'
import { createPathWatchers, type WatchedPaths } from './path-watchers.ts'

export type { FolderView }

export interface WatchInit<View> {
  /** The directory need not exist, now or later. */
  readonly directory: string
  readonly clock: Clock
  /** Called when the contents have changed and settled. Calls never overlap. */
  onChange(view: View): Promise<void>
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

/** `parts` returns further files to watch, apart from the plugins and their visible imports. */
export function watchPluginFolder(init: WatchInit<FolderView> & { parts(): readonly string[] }): FolderWatch {
  const read = createFolderReader(init.directory)
  return watchPaths(init, async () => {
    const view = await read(init.parts())
    const { files, failed, ignored, helpers, helpersHash, hashes, sources } = view
    const imported = [...sources.values()].flatMap(own => [...own.values()].map(({ path }) => path))
    return {
      view,
      text: JSON.stringify([files, failed, ignored, helpersHash, [...hashes]]),
      folders: [resolve(init.directory)],
      files: [...imported, ...[...failed, ...helpers].map(({ file }) => file), ...init.parts()],
    }
  })
}

/** `read` returns the contents, a text that differs whenever they do, and the paths on which they depend. */
export function watchPaths<View>(
  init: WatchInit<View>,
  read: () => Promise<WatchedPaths & { readonly view: View; readonly text: string }>,
): FolderWatch {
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
    const { view, text, ...paths } = await read()
    await watchers.follow(paths)
    if (isClosed) return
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

  const watchers = createPathWatchers({ onEvent: schedule, onTrouble: fallBackToPolling })
  // The first scan finds the changes since the folder was listed.
  const ready = read().then(watchers.follow).then(schedule, fallBackToPolling)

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
