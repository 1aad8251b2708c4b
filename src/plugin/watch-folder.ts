// Watches a plugin folder. File system events only trigger a scan, and changes are reported once the contents have
// settled.
import { resolve } from 'node:path'
import type { Cancel, Clock } from '../core/clock.ts'
import { messageOf } from '../core/errors.ts'
import { type Fault, faultOf } from '../core/failures/faults.ts'
import { fieldOf } from '../core/failures/thrown-value.ts'
import type { Log } from '../core/log.ts'
import { remedyOr } from '../machine/machine-faults.ts'
import { repeat } from '../time/waiting.ts'
import { createFolderReader, type FolderView } from './folder-view.ts'
import { createPathWatchers, type WatchedPaths } from './path-watchers.ts'

export type { FolderView }

export interface WatchInit<View> {
  /** The directory need not exist, now or later. */
  readonly directory: string
  readonly clock: Clock
  readonly log: Log
  /** Called when the contents have changed and settled. Calls never overlap, and a call that fails is retried. */
  onChange(view: View): Promise<void>
}

export interface WatchProblem {
  readonly what: string
  readonly fault: Fault | undefined
  readonly todo: string
}

export interface FolderWatch {
  /** Resolves when watching has started or failed. */
  readonly ready: Promise<void>
  /** Schedules a scan. Call it if the files or the list of parts may have changed. */
  rescan(): void
  /** Why the folder cannot be watched or scanned, or null. It is polled while the problem lasts. */
  problem(): WatchProblem | null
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
  const { clock, log } = init
  const directory = resolve(init.directory)
  let reportedText = ''
  /** The result of the last scan. `unsettledSinceMs` is the time since which consecutive scans have differed. */
  let seenText: string | undefined
  let unsettledSinceMs: number | undefined
  let cancel: Cancel | undefined
  let scanning: Promise<void> | undefined
  let isStale = false
  let isClosed = false
  let problem: WatchProblem | null = null
  let stopPolling: Cancel | undefined

  const scan = async (): Promise<void> => {
    const earlierProblem = problem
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
    if (text !== reportedText) {
      // If the handler fails halfway, it must run again, even if the change is undone meanwhile.
      reportedText = ''
      await init.onChange(view)
      reportedText = text
    }
    // Each scan reopens the missing watchers, so a cause that persists has replaced the problem by now.
    if (problem === null || problem !== earlierProblem) return
    endPolling()
    log.info({}, `${directory} is watched again`)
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
    const isNew = problem === null
    problem = describeProblem(directory, error)
    if (isNew) log.warn({}, `${problem.what}. What to do: ${problem.todo}`)
    stopPolling ??= repeat(clock, pollIntervalMs, schedule)
  }

  const endPolling = (): void => {
    stopPolling?.()
    stopPolling = undefined
    problem = null
  }

  const watchers = createPathWatchers({ onEvent: schedule, onTrouble: fallBackToPolling })
  // The first scan finds the changes since the folder was listed.
  const ready = read().then(watchers.follow).then(schedule, fallBackToPolling)

  return {
    ready,
    rescan: schedule,
    problem: () => problem,
    async close() {
      isClosed = true
      cancel?.()
      endPolling()
      await ready
      await scanning
      watchers.close()
    },
  }
}

function describeProblem(directory: string, error: unknown): WatchProblem {
  const fault = faultOf(error)
  const lacksWatchers =
    fieldOf(error, 'syscall') === 'watch' && (fault === 'descriptors' || fieldOf(error, 'code') === 'ENOSPC')
  const remedy = lacksWatchers
    ? 'raise the limits of file watchers (sysctl fs.inotify) and of open files (ulimit -n)'
    : remedyOr(fault, 'remove the cause')
  const what = `${directory}: ${messageOf(error)}; polling it every ${pollIntervalMs / 1000} s`
  return { what, fault, todo: `${remedy}; watching then resumes automatically` }
}
