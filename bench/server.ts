// Runs another server as an OS process for the duration of a part.
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../src/core/errors.ts'
import type { CleanUp } from './settings.ts'

const readyTimeoutMs = 60_000
const outputCharactersMax = 2000

/** Calls `probe` until it resolves, and returns the process id. Throws with the server's output if the server exits or the deadline passes. */
export async function startServer(
  command: string,
  options: {
    readonly args: readonly string[]
    readonly environment?: Readonly<Record<string, string>>
    readonly probe: () => Promise<unknown>
    readonly cleanUp: CleanUp
  },
): Promise<number | undefined> {
  const { args, environment, probe, cleanUp } = options
  const server = spawn(command, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...environment },
  })
  let output = ''
  for (const stream of [server.stdout, server.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-outputCharactersMax)
    })
  }
  let exit: string | undefined
  server.once('error', error => {
    exit = `could not start: ${error.message}`
  })
  server.once('exit', (code, signal) => {
    exit ??= `exited with ${code ?? signal}`
  })
  cleanUp(() => endProcess(server, 'SIGKILL'))
  const deadline = performance.now() + readyTimeoutMs
  for (;;) {
    try {
      await probe()
      return server.pid
    } catch (error) {
      if (exit !== undefined) throw new Error(`${command} ${exit}\n${output}`)
      if (performance.now() > deadline)
        throw new Error(
          `${command} was not ready within ${readyTimeoutMs} ms: ${messageOf(error)}\n${output}`,
        )
    }
    await sleep(100)
  }
}

/** Sends the signal, and resolves when the process has exited. */
export function endProcess(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null)
    return Promise.resolve()
  return new Promise(resolve => {
    child.once('exit', () => resolve())
    child.kill(signal)
  })
}
