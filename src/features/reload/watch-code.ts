// Watches the aggregate, handler and process files of a running node. By default, the node keeps its original code and
// logs changed files. With `reload`, it loads the new code and reports history that no longer replays. Queries have
// their own watcher and are always reloaded.
import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import { gatherAggregates, type LoadedAggregates } from '../../aggregates/loaded-aggregates.ts'
import { nameLinkedCode } from '../../aggregates/name-linked-code.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { type CodePart, hashBytes } from '../../plugin/plugin-parts.ts'
import { type FolderView, watchPluginFolder } from '../../plugin/watch-folder.ts'
import type { HostedHandler } from '../../readers/reaction-host/hosted-reactions.ts'
import { loadReactions } from '../../readers/reaction-host/load-reactions.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { EventUpcaster } from '../../readers/upcast-events.ts'
import type { LocalStore } from '../../store/store.ts'
import { type ReplayNeeds, replayAggregates } from './replay-aggregates.ts'

/** The plugins of a folder, with all their source files. */
type Files = readonly Pick<CodePart, 'file' | 'hash'>[]

interface CodeChange {
  /** A hash of the folder's contents. Importing under a new generation bypasses the module cache. */
  readonly generation: string
  /** The files that were added, modified or deleted. */
  readonly changed: readonly string[]
  readonly view: FolderView
}

/** A folder as the node found it at startup. */
interface LoadedFolder {
  readonly parts: Files
  /** The paths of its plugins, including those that failed to load. */
  readonly listed: readonly string[]
}

interface CodeFolder {
  readonly name: string
  readonly loaded: LoadedFolder
  /** Returns the files that run now. */
  readonly reload: (change: CodeChange) => Promise<Files>
}

export interface ReloadNeeds extends ReplayNeeds {
  readonly options: { readonly reload?: boolean; readonly aggregates?: readonly AnyAggregate[] }
  readonly configDirectory: string
  readonly clock: Clock
  readonly host: Pick<AggregateHost, 'load' | 'codeChanged'>
  readonly upcaster: Pick<EventUpcaster, 'codeChanged'>
  readonly reactions: Pick<Reactions, 'reloadProcess' | 'reloadHandler' | 'setUnloadedProcesses'>
  readonly store: LocalStore
  /** All parts of the node share this map, so changes take effect immediately. */
  readonly bindings: Map<string, AggregateBinding>
  /** The files as loaded at startup. */
  readonly loaded: {
    readonly aggregates: LoadedFolder
    readonly processes: LoadedFolder
    readonly handlers: readonly HostedHandler[]
  }
  /** Throws for aggregates that this node cannot run. */
  readonly check: (bindings: LoadedAggregates['bindings']) => void
  /** Called when the new code of a process is live. */
  readonly onProcess: (name: string) => void
  /** Receives one line per aggregate file that fails to load. */
  readonly onProblems: (problems: readonly string[]) => void
}

/** Returns a function that stops watching. */
export function watchCode(needs: ReloadNeeds): () => Promise<void> {
  const { loaded } = needs
  const stopped = new AbortController()
  const handlerFiles = loaded.handlers.flatMap(one =>
    typeof one === 'object' && 'contentHash' in one ? [one] : [],
  )
  const folders: readonly CodeFolder[] = [
    {
      name: 'aggregates',
      loaded: loaded.aggregates,
      reload: ({ generation }) => reloadAggregates(needs, generation, stopped.signal),
    },
    { name: 'processes', loaded: loaded.processes, reload: change => reloadProcesses(needs, change) },
    {
      name: 'handlers',
      loaded: { parts: filesOf(handlerFiles), listed: handlerFiles.map(({ file }) => file) },
      reload: async change => reloadHandlers(needs, change),
    },
  ]
  const warned = new Set<string>()

  /** Warns once per file. */
  function warnOutdated(files: readonly string[]): void {
    for (const file of files) {
      if (warned.has(file)) continue
      warned.add(file)
      const advice = 'restart the node, or develop with `glyn-node dev`'
      needs.log.warn(
        {},
        `${file} has changed since this node started, and the change is not loaded: ${advice}`,
      )
    }
  }

  const watches = folders.map(folder => watchFolder(needs, folder, warnOutdated))
  return async () => {
    stopped.abort()
    await Promise.all(watches.map(watch => watch.close()))
  }
}

function watchFolder(
  { options, configDirectory, clock, log }: ReloadNeeds,
  folder: CodeFolder,
  warnOutdated: (files: readonly string[]) => void,
): { close(): Promise<void> } {
  const directory = resolve(configDirectory, folder.name)
  let running = new Map(folder.loaded.parts.map(({ file, hash }) => [file, hash]))
  // The first scan comes long after the load, so it may already find new files.
  let seen = new Set(folder.loaded.listed)
  return watchPluginFolder({
    directory,
    clock,
    parts: () => [...running.keys()],
    async onChange(view) {
      const modified = [...running]
        .filter(([file, hash]) => view.hashes.get(file) !== hash)
        .map(([file]) => file)
      const added = view.files.map(({ file }) => file).filter(file => !seen.has(file))
      seen = new Set(view.files.map(({ file }) => file))
      const changed = [...new Set([...modified, ...added])]
      if (changed.length === 0) return
      if (options.reload !== true) {
        warnOutdated(changed)
        return
      }
      const text = JSON.stringify([view.files, view.helpersHash, [...view.hashes]])
      const files = await folder.reload({ generation: hashBytes(Buffer.from(text)), changed, view })
      running = new Map(files.map(({ file, hash }) => [file, hash]))
    },
    onTrouble: message => log.warn({}, message),
  })
}

async function reloadAggregates(
  needs: ReloadNeeds,
  generation: string,
  stopped: AbortSignal,
): Promise<Files> {
  const { options, configDirectory, bindings, log } = needs
  const next = await gatherAggregates({ configDirectory, aggregates: options.aggregates ?? [], generation })
  try {
    needs.check(next.bindings)
  } catch (error) {
    log.error({}, `the previous code stays in use: ${messageOf(error)}`)
    return next.parts
  }
  await nameLinkedCode(next, needs.store)
  const types = new Set([...bindings.keys(), ...next.bindings.keys()])
  const changed = [...types].filter(
    type => bindings.get(type)?.definitionId !== next.bindings.get(type)?.definitionId,
  )
  // The following updates must be synchronous, so that no command sees only some of them.
  bindings.clear()
  for (const [type, binding] of next.bindings) bindings.set(type, binding)
  needs.host.codeChanged(new Set(changed))
  needs.upcaster.codeChanged()
  needs.onProblems(next.problems)
  for (const problem of next.problems) log.error({}, problem)
  for (const type of changed) {
    const binding = bindings.get(type)
    const isStale = (): boolean => stopped.aborted || bindings.get(type) !== binding
    if (binding === undefined)
      log.warn({}, `${type}: no file defines it any more, so its commands are refused`)
    else
      void replayAggregates(needs, type, isStale).catch((error: unknown) =>
        log.warn({ error: String(error) }, `${type}: the new code is live, but its history was not replayed`),
      )
  }
  return next.parts
}

/** Running instances keep their state. */
async function reloadProcesses(needs: ReloadNeeds, { generation, changed }: CodeChange): Promise<Files> {
  const { configDirectory, reactions, log } = needs
  const folders = {
    handlers: join(configDirectory, 'handlers'),
    processes: join(configDirectory, 'processes'),
  }
  const { processes, problems, unloaded, parts: files } = await loadReactions(folders, generation)
  for (const problem of problems) log.error({}, problem)
  for (const hosted of processes) {
    const { name } = hosted.definition
    try {
      reactions.reloadProcess(hosted)
      log.info({}, `process ${name}: the new code is live`)
      needs.onProcess(name)
    } catch (error) {
      log.error({}, messageOf(error))
    }
  }
  reactions.setUnloadedProcesses(unloaded)
  warnDeleted(log, changed)
  return files
}

function reloadHandlers({ reactions, log }: ReloadNeeds, { changed, view }: CodeChange): Files {
  for (const plugin of view.files) {
    if (!changed.includes(plugin.file)) continue
    reactions.reloadHandler(plugin)
    log.info({}, `handler ${basename(plugin.file)}: the new code is live`)
  }
  warnDeleted(log, changed)
  return filesOf(view.files)
}

/** Warns about deleted handler and process files. */
function warnDeleted(log: Log, changed: readonly string[]): void {
  for (const file of changed)
    if (!existsSync(file)) log.warn({}, `${file} was deleted, but its code runs until the node is restarted`)
}

const filesOf = (files: readonly { readonly file: string; readonly contentHash: string }[]): Files =>
  files.map(({ file, contentHash }) => ({ file, hash: contentHash }))
