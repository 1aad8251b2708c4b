// The worker side of a plugin thread, used by the entry file of each kind of plugin. See start-thread.ts.
import { workerData } from 'node:worker_threads'
import { parentChannel } from '../threads/own-messages.ts'
import { hashOfFiles } from './code-hash.ts'
import { guardSqlite } from './guard-sqlite.ts'
import { checkDefinition, importPlugin, partsOfImported } from './import-plugin.ts'
import { noScope, type ScopeId } from './module-scope.ts'
import { stemOf } from './plugin-files.ts'
import { hashLinked, hashParts } from './plugin-parts.ts'
import { collectOnRequest } from './release-memory.ts'
import { type KeptCode, recordParts, unscopedFileOf } from './resolve-hook.ts'
import { type PluginChannel, receivePlugins } from './sharing/receive-plugins.ts'
import type { PluginLoad, ThreadData } from './start-thread.ts'
import { type OutputMessage, takeOutput } from './thread-output.ts'
import { loadPreload } from './thread-preload.ts'

/** What one plugin sees of its thread. */
export interface InsideThread<ToThread, FromThread> extends PluginChannel<ToThread, FromThread> {
  /**
   * Imports the plugin and returns its normalized definition. `normalize` throws for an invalid one, and `kind` names
   * the expected kind in messages.
   */
  load<Definition>(kind: string, normalize: (value: unknown, name: string) => Definition): Promise<Definition>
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
      async load(kind, normalize) {
        const definition = await loader.load(kind, normalize)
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
  { plugin, kept, importTimeoutMs, types }: PluginLoad,
  scope: ScopeId,
  preload: () => Promise<void> | undefined,
): Pick<InsideThread<never, never>, 'load' | 'recordCode' | 'codeHash'> {
  let recorded = kept === null ? undefined : recordParts(kept, scope)
  return {
    async load(kind, normalize) {
      await preload()
      const value = await importPlugin(plugin, { timeoutMs: importTimeoutMs, types, scope })
      return checkDefinition(plugin.file, kind, () => normalize(value, stemOf(plugin.file)))
    },
    recordCode: () => (recorded ??= recordParts(null, scope)),
    codeHash() {
      const parts = partsOfImported(plugin, scope)
      return hashOfFiles({ contentHash: hashParts(parts), linkedHash: hashLinked(parts) })
    },
  }
}
