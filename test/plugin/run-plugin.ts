// Runs a plugin file in a real thread, in a process of its own, because a fault in these tests aborts the process.

import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { Test } from 'tap'

const urlOf = (path: string): string => JSON.stringify(new URL(`../../src/${path}`, import.meta.url).href)
const sqlite = createRequire(import.meta.url).resolve('better-sqlite3')

export const threadKinds = {
  query: { name: 'glyn-query', entry: 'readers/query/thread/query-worker' },
  handler: { name: 'glyn-handler', entry: 'readers/handler/handler-worker' },
}

export interface PluginRun {
  /** The plugin's code. It can use `db`, and call `terminateMe()` to be terminated a moment later. */
  readonly plugin: string
  readonly kind?: keyof typeof threadKinds
  readonly memoryMbMax?: number
}

/** Resolves to the reason for the thread's exit. Rejects if the process aborts. */
export async function runPlugin(t: Test, run: PluginRun): Promise<string> {
  const { kind = 'query', memoryMbMax = 512 } = run
  const directory = t.testdir({
    plugins: {
      'plugin.mjs': `
        import Sqlite from ${JSON.stringify(pathToFileURL(sqlite))}
        const db = new Sqlite(':memory:')
        const terminateMe = () => console.log('now')
        ${run.plugin}`,
    },
    'host.mjs': `
      import { listPluginFiles } from ${urlOf('plugin/plugin-files.ts')}
      import { startThread } from ${urlOf('plugin/start-thread.ts')}
      const { files: [plugin] } = await listPluginFiles(process.argv[2])
      const limits = { loadMsMax: 60_000, memoryMbMax: ${memoryMbMax} }
      const thread = startThread({ ...${JSON.stringify(threadKinds[kind])}, plugin, limits }, {
        onMessage(message) { throw new Error(JSON.stringify(message)) },
        // The delay lets the thread get back into native code.
        onOutput: () => setTimeout(thread.terminate, 20),
        onExit: error => console.log(error?.message),
      })`,
  })
  const program = [join(directory, 'host.mjs'), join(directory, 'plugins')]
  const { stdout } = await promisify(execFile)(process.execPath, program, { timeout: 120_000 })
  return stdout.trim()
}
