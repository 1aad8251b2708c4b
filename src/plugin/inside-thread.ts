// The side of the thread, for the entry file of each kind of people's code: see start-thread.ts.
import { parentPort, workerData } from 'node:worker_threads'
import { InvariantError } from '../core/assert.ts'
import { useGuard } from './end-thread.ts'
import { checkDefinition, importPlugin } from './import-plugin.ts'
import { stemOf } from './plugin-files.ts'
import type { ThreadData } from './start-thread.ts'
import { type OutputMessage, takeOutput } from './thread-output.ts'

export interface InsideThread<ToThread, FromThread> {
  /** What the definition of the file becomes; `normalize` throws for one that is none. `kind`: what it should be, for messages. */
  load<Definition>(kind: string, normalize: (value: unknown, name: string) => Definition): Promise<Definition>
  post(message: FromThread, transferred?: readonly ArrayBuffer[]): void
  onMessage(listener: (message: ToThread) => void): void
  /** Nothing of ours holds the thread any more. A timer of the plugin may: it is ended after a while. */
  close(): void
}

/** Once, before anything of the plugin runs. `data`: what the kind gives its threads. */
export function insideThread<ToThread, FromThread, Data = object>(): InsideThread<ToThread, FromThread> & {
  readonly data: Data
} {
  if (parentPort === null) throw new InvariantError('this is the code of a thread')
  const port = parentPort
  const { plugin, importTimeoutMs, types, guard, data } = workerData as ThreadData<Data>
  useGuard(guard)
  takeOutput(output => port.postMessage({ output } satisfies OutputMessage))
  return {
    data,
    async load(kind, normalize) {
      const value = await importPlugin(plugin, { timeoutMs: importTimeoutMs, types })
      return checkDefinition(plugin.file, kind, () => normalize(value, stemOf(plugin.file)))
    },
    post: (message, transferred = []) => port.postMessage(message, transferred),
    onMessage: listener => void port.on('message', listener),
    close: () => port.close(),
  }
}
