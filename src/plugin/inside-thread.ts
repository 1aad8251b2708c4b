// The worker side of a plugin thread, used by the entry file of each kind of plugin. See start-thread.ts.
import { workerData } from 'node:worker_threads'
import { parentChannel } from '../threads/own-messages.ts'
import { hashOfFiles } from './code-hash.ts'
import { guardSqlite } from './guard-sqlite.ts'
import { checkDefinition, importPlugin, partsOfImported } from './import-plugin.ts'
import { noScope, type ScopeId } from './module-scope.ts'
import { stemOf } from './plugin-files.ts'
import { hashLinked, hashParts, type PluginPart } from './plugin-parts.ts'
import { collectOnRequest } from './release-memory.ts'
import { type KeptCode, recordParts, unscopedFileOf, useTypeStripper } from './resolve-hook.ts'
import { type PluginChannel, receivePlugins } from './sharing/receive-plugins.ts'
import type { PluginLoad, ThreadData } from './start-thread.ts'
import { type OutputMessage, takeOutput } from './thread-output.ts'
import { loadPreload } from './thread-preload.ts'

/** Imports the companions of a plugin (see `Companions`). Files are named by their real paths. */
export interface CompanionLoader {
  /** The companions that were kept with the code. Undefined if the caller must choose them from the disk. */
  readonly kept: readonly string[] | undefined
  /** Returns the default export. Throws like `importPlugin`. */
  import(file: string): Promise<unknown>
  /** Returns the file and its imports as this thread has loaded them. Empty if the thread has not. */
  partsOf(file: string): readonly PluginPart[]
}

/** What one plugin sees of its thread. */
export interface InsideThread<ToThread, FromThread> extends PluginChannel<ToThread, FromThread> {
  /**
   * Imports the plugin and returns its normalized definition. `normalize` throws for an invalid one, and `kind` names
   * the expected kind in messages. `loadCompanions` returns the files that are to be kept with the plugin's code,
   * or null if the next load must choose them again.
   */
  load<Definition>(
    kind: string,
    normalize: (value: unknown, name: string) => Definition,
    loadCompanions?: (definition: Definition, loader: CompanionLoader) => Promise<readonly string[] | null>,
  ): Promise<Definition>
  /** The `input` of the thread's code. */
  readonly input: unknown
  /** Returns a function that returns a copy of the files that `load` has imported. Call it before `load`. */
  recordCode(): () => KeptCode
  /** The hash of the files that `load` has imported. */
  codeHash(): string
}

/** Calls `run` for the one plugin of this thread, or for each plugin that the pool sends to it. Call it once. */
export function runPlugins<ToThread, FromThread>(
  run: (thread: InsideThread<ToThread, FromThread>) => void,
): void {
  const data = workerData as ThreadData
  guardSqlite()
  collectOnRequest(data.collector)
  let preloaded: Promise<void> | undefined
  const preload = () => (preloaded ??= data.preload && loadPreload(data.preload))
  if ('load' in data) {
    run({ ...loaderOf(data.load, noScope, preload), ...ownChannel() })
    return
  }
  receivePlugins<ToThread, FromThread>(data.activity, ({ id, load, channel, onLoaded }) => {
    const loader = loaderOf(load, id, preload)
    const code = loader.recordCode()
    run({
      ...loader,
      ...channel,
      async load(kind, normalize, loadCompanions) {
        const definition = await loader.load(kind, normalize, loadCompanions)
        onLoaded({ code: code(), unscopedFile: unscopedFileOf(id) })
        return definition
      },
    })
  })
}

function ownChannel<ToThread, FromThread>(): PluginChannel<ToThread, FromThread> {
  const channel = parentChannel<ToThread, FromThread | OutputMessage>()
  takeOutput(output => channel.post({ output }))
  return channel
}

function loaderOf(
  { plugin, kept, input, importTimeoutMs, types }: PluginLoad,
  scope: ScopeId,
  preload: () => Promise<void> | undefined,
): Pick<InsideThread<never, never>, 'input' | 'load' | 'recordCode' | 'codeHash'> {
  let recorded = kept === null ? undefined : recordParts(kept, scope)
  /** Defined once the companions load, because the recorder does not tell them from the plugin's parts. */
  let separated: KeptCode | undefined
  const options = { timeoutMs: importTimeoutMs, scope }
  const recordedParts = (): readonly PluginPart[] => recorded?.().parts ?? []
  const companion = (file: string) => ({ file, contentHash: '', isCompanion: true })
  const loader: CompanionLoader = {
    kept: kept?.companions?.files,
    import: file => importPlugin(companion(file), options),
    partsOf(file) {
      const files = new Set(partsOfImported(companion(file), scope).map(part => part.file))
      return recordedParts().filter(part => files.has(part.file))
    },
  }

  return {
    input,
    async load(kind, normalize, loadCompanions) {
      await preload()
      useTypeStripper(types, scope)
      try {
        const value = await importPlugin(plugin, options)
        const definition = checkDefinition(plugin.file, kind, () => normalize(value, stemOf(plugin.file)))
        if (loadCompanions === undefined || recorded === undefined) return definition
        const own = recorded()
        separated = own
        const files = await loadCompanions(definition, loader)
        // The recorder keeps the order of loading.
        if (files !== null)
          separated = { ...own, companions: { files, parts: recordedParts().slice(own.parts.length) } }
        return definition
      } finally {
        useTypeStripper(undefined, scope)
        types.port.close()
      }
    },
    recordCode() {
      recorded ??= recordParts(null, scope)
      const all = recorded
      return () => separated ?? all()
    },
    codeHash() {
      const parts = partsOfImported(plugin, scope)
      return hashOfFiles({ contentHash: hashParts(parts), linkedHash: hashLinked(parts) })
    },
  }
}
