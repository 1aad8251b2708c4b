// Watches the query folder of a running node, and keeps the running queries in sync with its files.
import { basename, resolve } from 'node:path'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { type FailedFile, type IgnoredFile, stemOf, whyExcluded } from '../../plugin/plugin-files.ts'
import { type FolderWatch, watchPluginFolder } from '../../plugin/watch-folder.ts'
import type { QueryFolder } from './load-queries.ts'
import type { QueryHost } from './query-host.ts'

export interface QueryWatch extends FolderWatch {
  /** One line for each file or folder that cannot be read. Errors inside a file appear in that query's status. */
  problems(): readonly string[]
}

export function watchQueries(init: {
  readonly directory: string
  /** The listing of the folder with which the host started. */
  readonly folder: QueryFolder
  readonly host: QueryHost
  readonly clock: Clock
  readonly log: Log
}): QueryWatch {
  const { host, clock, log } = init
  let failed: readonly FailedFile[] = []
  let ignored: readonly IgnoredFile[] = []

  const logNewProblems = (now: {
    readonly failed: readonly FailedFile[]
    readonly ignored: readonly IgnoredFile[]
  }): void => {
    for (const { file, message } of now.failed) {
      if (!failed.some(one => one.message === message)) log.warn({ file }, message)
    }
    for (const { file, why } of now.ignored) {
      // Tests and files that start with . or _ are ignored on purpose, so they are not logged.
      if (whyExcluded(basename(file)) !== null || ignored.some(one => one.file === file)) continue
      const isFolder = file === resolve(init.directory)
      const what = isFolder ? 'there are no queries' : `${basename(file)} in the query folder is not a query`
      log.info({ file }, `${what}: ${why}`)
    }
    failed = now.failed
    ignored = now.ignored
  }
  logNewProblems(init.folder)

  const watch = watchPluginFolder({
    directory: init.directory,
    clock,
    log,
    parts: host.parts,
    async onChange(view) {
      logNewProblems(view)
      // A file that is temporarily unreadable must not count as removed.
      const unreadable = new Set(view.failed.map(({ file }) => file))
      const queries = view.files.map(file => ({ ...file, name: stemOf(file.file) }))
      await host.setFiles(queries, { ...view, unreadable })
    },
  })
  host.onLoaded(() => watch.rescan())
  return { ...watch, problems: () => failed.map(({ message }) => message) }
}
