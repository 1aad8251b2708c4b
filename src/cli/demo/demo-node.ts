// A demo node is a child process of this executable that can be killed and restarted.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { controlSocketName } from '../../api/http/control-socket.ts'
import { type ControlClient, createControlClient } from '../../client/control-client.ts'
import { ownFileUrl } from '../../core/entry-points.ts'
import { GlynError } from '../../core/errors.ts'
import { parentVariable } from '../exit/watch-parent.ts'
import type { Io } from '../io.ts'
import { within } from './within.ts'

const executable = fileURLToPath(ownFileUrl('../bin/glyn-node.js'))
const startMsMax = 60_000
/** The number of log lines in the error about a node that failed to start. */
const logLinesShown = 3

/** Kills the child when this process exits, even abruptly, as it does when its stdout is closed. */
function killOnExit(child: ChildProcess): void {
  const kill = (): void => void child.kill('SIGKILL')
  // Run before other listeners, which delete files that the child still writes to.
  process.prependListener('exit', kill)
  child.once('exit', () => process.off('exit', kill))
}

/** `ended` means that the process exited unexpectedly. */
export type DemoNodeState = 'not started' | 'starting' | 'up' | 'killed' | 'ended'

export interface DemoNode {
  /** The name of the node and of its data directory. */
  readonly name: string
  readonly client: ControlClient
  state(): DemoNodeState
  /** Returns null while the node is not running. */
  pid(): number | null
  /** Returns null until the node has been ready once. */
  peerId(): string | null
  /** Returns the `performance.now()` time at which the node became ready. */
  upSince(): number
  /**
   * Resolves with the node's address when it is ready. Throws TIMEOUT, UNAVAILABLE if the process exits, or the
   * signal's reason.
   */
  start(more: readonly string[], signal: AbortSignal): Promise<string>
  /** Sends SIGKILL and resolves when the process has exited. */
  kill(): Promise<void>
}

export function createDemoNode(io: Io, folder: string, name: string): DemoNode {
  const logFile = join(folder, `${name}.log`)
  let state: DemoNodeState = 'not started'
  let child: ChildProcess | null = null
  let peerId: string | null = null
  let upSince = 0

  const launch = (more: readonly string[]): ChildProcess => {
    const log = openSync(logFile, 'a')
    try {
      return spawn(
        process.execPath,
        [executable, 'start', '--data-dir', name, '--name', name, '--json', ...more],
        {
          cwd: folder,
          env: environmentFor(io),
          stdio: ['ignore', 'pipe', log],
        },
      )
    } finally {
      closeSync(log)
    }
  }
  return {
    name,
    client: createControlClient({ socketPath: join(folder, name, controlSocketName) }),
    state: () => state,
    pid: () => child?.pid ?? null,
    peerId: () => peerId,
    upSince: () => upSince,
    async start(more, signal) {
      const started = launch(more)
      killOnExit(started)
      child = started
      state = 'starting'
      const gone = new Promise<never>((_, reject) => {
        const end = (how: string): void => {
          if (child !== started) return
          child = null
          state = 'ended'
          reject(new GlynError('UNAVAILABLE', `${name} exited unexpectedly (${how})`))
        }
        started.once('error', error => end(error.message))
        started.once('exit', (code, by) => end(by ?? `exit code ${code}`))
      })
      gone.catch(() => {})
      const line = new Promise<string>(resolve => {
        if (started.stdout !== null) createInterface({ input: started.stdout }).once('line', resolve)
      })
      try {
        const what = `${name} to be ready`
        const text = await within(Promise.race([line, gone]), { what, ms: startMsMax, signal })
        const ready = JSON.parse(text) as { readonly peerId: string; readonly addresses: readonly string[] }
        peerId = ready.peerId
        upSince = performance.now()
        state = 'up'
        return ready.addresses[0] ?? ''
      } catch (error) {
        signal.throwIfAborted()
        throw await withLog(error, logFile)
      }
    },
    async kill() {
      const killed = child
      child = null
      if (killed === null) return
      state = 'killed'
      const gone = once(killed, 'exit')
      killed.kill('SIGKILL')
      await gone
    },
  }
}

/** Drops the user's GLYN_* variables, which are meant for other nodes. */
function environmentFor(io: Io): Record<string, string | undefined> {
  const own = Object.entries(io.env).filter(([name]) => !name.startsWith('GLYN_'))
  return { ...Object.fromEntries(own), [parentVariable]: String(process.pid) }
}

async function withLog(error: unknown, file: string): Promise<unknown> {
  if (!(error instanceof GlynError)) return error
  const lines = (await readFile(file, 'utf8').catch(() => '')).trim().split('\n')
  return new GlynError(
    error.code,
    `${error.message}; its log ends with\n${lines.slice(-logLinesShown).join('\n')}`,
    {
      cause: error,
    },
  )
}
