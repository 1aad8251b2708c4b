// Watches the aggregate, handler and process files of a running node. By default, the node keeps its original code and
// logs changed files. With `reload`, it loads the new code and reports history that no longer replays. Queries have
// their own watcher and are always reloaded.
import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import { gatherAggregates, type LoadedAggregates } from '../../aggregates/loaded-aggregates.ts'
import { nameLinkedCode } from '../../aggregates/name-linked-code.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode, messageOf } from '../../core/errors.ts'
import type { CompleteNodeOptions } from '../../node/node-options.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import { type CodePart, hashBytes } from '../../plugin/plugin-parts.ts'
import { type FolderView, watchPluginFolder } from '../../plugin/watch-folder.ts'
import type { HostedHandler } from '../../readers/reactions/hosted-reactions.ts'
import { loadReactions } from '../../readers/reactions/load-reactions.ts'
import type { LocalStore } from '../../store/store.ts'

/** The plugins of a folder, with all their source files. */
type Files = readonly Pick<CodePart, 'file' | 'hash'>[]

/** The maximum number of aggregates per type that are replayed with new code, and the page size. */
const replayedMax = 10_000
const pageAggregates = 500

export interface CodeWatchInit {
  readonly options: CompleteNodeOptions
  readonly configDirectory: string
  readonly clock: Clock
  readonly parts: NodeParts
  readonly store: LocalStore
  /** All parts of the node share this map, so changes take effect immediately. */
  readonly bindings: Map<string, AggregateBinding>
  /** The files as loaded at startup. */
  readonly loaded: {
    readonly aggregates: Files
    readonly processes: Files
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
export function watchCode(init: CodeWatchInit): () => Promise<void> {
  const { options, configDirectory, clock, parts, bindings, loaded } = init
  const { log } = options
  const isReloading = options.reload === true
  const warned = new Set<string>()
  const stopped = new AbortController()

  /** Warns once per file. */
  function warnOutdated(files: readonly string[]): void {
    for (const file of files) {
      if (warned.has(file)) continue
      warned.add(file)
      const advice = 'start the node again, or develop with `glyn-node dev`'
      log.warn({}, `${file} has changed since this node started, and is not used as it is now: ${advice}`)
    }
  }

  async function reloadAggregates(generation: string): Promise<Files> {
    const next = await gatherAggregates({ configDirectory, aggregates: options.aggregates ?? [], generation })
    try {
      init.check(next.bindings)
    } catch (error) {
      log.error({}, `the former code stays: ${messageOf(error)}`)
      return next.parts
    }
    await nameLinkedCode(next, init.store)
    const types = new Set([...bindings.keys(), ...next.bindings.keys()])
    const changed = [...types].filter(
      type => bindings.get(type)?.definitionId !== next.bindings.get(type)?.definitionId,
    )
    // The following updates must be synchronous, so that no command sees only some of them.
    bindings.clear()
    for (const [type, binding] of next.bindings) bindings.set(type, binding)
    parts.host.codeChanged(new Set(changed))
    parts.upcaster.codeChanged()
    init.onProblems(next.problems)
    for (const problem of next.problems) log.error({}, problem)
    for (const type of changed) {
      if (!bindings.has(type)) log.warn({}, `${type}: no file defines it now, and its commands are refused`)
      else
        void replay(type, bindings.get(type)).catch((error: unknown) =>
          log.warn(
            { error: String(error) },
            `${type}: the new code is live, and its history was not replayed`,
          ),
        )
    }
    return next.parts
  }

  /** Replays the aggregates of this type that this node leads. The loader logs those that fail. */
  async function replay(type: string, binding: AggregateBinding | undefined): Promise<void> {
    const { engine, host } = parts
    const isStale = (): boolean => stopped.signal.aborted || bindings.get(type) !== binding
    let after: { readonly type: string; readonly id: string } | undefined
    const found = { aggregates: 0, misfits: 0 }
    for (let page = pageAggregates; page === pageAggregates && found.aggregates < replayedMax; ) {
      const keys = init.store.aggregates({
        type,
        limit: pageAggregates,
        commitIndexOf: partition => engine.status(partition)?.commitIndex ?? 0,
        ...(after === undefined ? {} : { after }),
      })
      for (const key of keys) {
        if (isStale()) return
        const partition = parts.partitionOf(key)
        if (engine.status(partition)?.canServe !== true) continue
        found.aggregates += 1
        try {
          await host.load(partition, { type, id: key.id })
        } catch (error) {
          if (!hasCode(error, 'AGGREGATE_QUARANTINED')) throw error
          found.misfits += 1
        }
      }
      page = keys.length
      after = keys.at(-1)
    }
    const { aggregates, misfits } = found
    const text = `${type}: the new code is live`
    if (aggregates === 0) log.info({}, text)
    else if (misfits === 0) log.info({}, `${text}, and fits the history (aggregates replayed: ${aggregates})`)
    else
      log.error(
        {},
        `${text}, and does not fit the history of ${misfits} of ${aggregates} aggregates: see above`,
      )
  }

  /** Warns about deleted handler and process files. */
  function warnDeleted(changed: readonly string[]): void {
    for (const file of changed)
      if (!existsSync(file))
        log.warn({}, `${file} is gone, and its code runs until the node is started again`)
  }

  /** Running instances keep their state. */
  async function reloadProcesses(generation: string, changed: readonly string[]): Promise<Files> {
    const folders = {
      handlers: join(configDirectory, 'handlers'),
      processes: join(configDirectory, 'processes'),
    }
    const { processes, problems, unloaded, parts: files } = await loadReactions(folders, generation)
    for (const problem of problems) log.error({}, problem)
    for (const hosted of processes) {
      const { name } = hosted.definition
      try {
        parts.reactions.reloadProcess(hosted)
        log.info({}, `process ${name}: the code of its file is live`)
        init.onProcess(name)
      } catch (error) {
        log.error({}, messageOf(error))
      }
    }
    parts.reactions.setUnloadedProcesses(unloaded)
    warnDeleted(changed)
    return files
  }

  async function reloadHandlers(_: string, changed: readonly string[], view: FolderView): Promise<Files> {
    for (const plugin of view.files) {
      if (!changed.includes(plugin.file)) continue
      parts.reactions.reloadHandler(plugin)
      log.info({}, `handler ${basename(plugin.file)}: the code of its file is live`)
    }
    warnDeleted(changed)
    return filesOf(view.files)
  }

  const watches = [
    watchFolder({ name: 'aggregates', running: loaded.aggregates, reload: reloadAggregates }),
    watchFolder({ name: 'processes', running: loaded.processes, reload: reloadProcesses }),
    watchFolder({
      name: 'handlers',
      running: filesOf(
        loaded.handlers.flatMap(one => (typeof one === 'object' && 'contentHash' in one ? [one] : [])),
      ),
      reload: reloadHandlers,
    }),
  ]

  function watchFolder(folder: {
    readonly name: string
    readonly running: Files
    /** Returns the files that run now. */
    readonly reload: (generation: string, changed: readonly string[], view: FolderView) => Promise<Files>
  }) {
    const directory = resolve(configDirectory, folder.name)
    let running = new Map(folder.running.map(({ file, hash }) => [file, hash]))
    let seen: ReadonlySet<string> | undefined
    return watchPluginFolder({
      directory,
      clock,
      parts: () => [...running.keys()],
      async onChange(view) {
        const others = [...running]
          .filter(([file, hash]) => view.hashes.get(file) !== hash)
          .map(([file]) => file)
        const added = view.files.map(({ file }) => file).filter(file => seen !== undefined && !seen.has(file))
        seen = new Set(view.files.map(({ file }) => file))
        const changed = [...new Set([...others, ...added])]
        if (changed.length === 0) return
        if (!isReloading) {
          warnOutdated(changed)
          return
        }
        const text = JSON.stringify([view.files, view.helpersHash, [...view.hashes]])
        const files = await folder.reload(hashBytes(Buffer.from(text)), changed, view)
        running = new Map(files.map(({ file, hash }) => [file, hash]))
      },
      onTrouble: message => log.warn({}, message),
    })
  }

  return async () => {
    stopped.abort()
    await Promise.all(watches.map(watch => watch.close()))
  }
}

const filesOf = (files: readonly { readonly file: string; readonly contentHash: string }[]): Files =>
  files.map(({ file, contentHash }) => ({ file, hash: contentHash }))
