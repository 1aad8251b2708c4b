// The worker side of a plugin thread, used by the entry file of each kind of plugin. See start-thread.ts.
import { parentPort, workerData } from 'node:worker_threads'
import { InvariantError } from '../core/assert.ts'
import { hashOfFiles } from './code-hash.ts'
import { useGuard } from './end-thread.ts'
import { checkDefinition, importPlugin, partsOfImported } from './import-plugin.ts'
import { stemOf } from './plugin-files.ts'
import { hashLinked, hashParts } from './plugin-parts.ts'
import { collectOnRequest } from './release-memory.ts'
import type { ThreadData } from './start-thread.ts'
import { type OutputMessage, takeOutput } from './thread-output.ts'

export interface InsideThread<ToThread, FromThread> {
  /**
   * Imports the plugin and returns its normalized definition. `normalize` throws for an invalid one, and `kind` names
   * the expected kind in messages.
   */
  load<Definition>(kind: string, normalize: (value: unknown, name: string) => Definition): Promise<Definition>
  /** The hash of the files that `load` has imported. */
  codeHash(): string
  post(message: FromThread, transferred?: readonly ArrayBuffer[]): void
  onMessage(listener: (message: ToThread) => void): void
  /** Lets the thread exit. If a timer of the plugin keeps it alive, it is terminated after a while. */
  close(): void
}

/** Call this once, before any plugin code runs. `data` is the input that the plugin's kind passes to its threads. */
export function insideThread<ToThread, FromThread, Data = object>(): InsideThread<ToThread, FromThread> & {
  readonly data: Data
} {
  if (parentPort === null) throw new InvariantError('this is the code of a thread')
  const port = parentPort
  const { plugin, importTimeoutMs, types, guard, collector, data } = workerData as ThreadData<Data>
  useGuard(guard)
  collectOnRequest(collector)
  takeOutput(output => port.postMessage({ output } satisfies OutputMessage))
  return {
    data,
    async load(kind, normalize) {
      const value = await importPlugin(plugin, { timeoutMs: importTimeoutMs, types })
      return checkDefinition(plugin.file, kind, () => normalize(value, stemOf(plugin.file)))
    },
    codeHash() {
      const parts = partsOfImported(plugin)
      return hashOfFiles({ contentHash: hashParts(parts), linkedHash: hashLinked(parts) })
    },
    post: (message, transferred = []) => port.postMessage(message, transferred),
    onMessage: listener => void port.on('message', listener),
    close: () => port.close(),
  }
}
