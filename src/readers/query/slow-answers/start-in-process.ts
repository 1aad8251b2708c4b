// Starts a plugin thread in an OS process of its own. Unlike a thread, that can be ended during an SQL statement.
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { cutText, type ErrorText, toOwnErrorText } from '../../../plugin/error-text.ts'
import type { ThreadCode, ThreadEvents, ThreadHandle } from '../../../plugin/start-thread.ts'
import { helperEnvironment, inheritedOptions } from '../../../threads/inherited-options.ts'
import type { FromProcess } from './answer-process.ts'

/** A `StartThread` whose `terminate` kills the process. `preloadUrl` is the node's preload for threads. May throw. */
export function startInProcess<ToThread, FromThread>(
  code: ThreadCode,
  events: ThreadEvents<FromThread>,
  preloadUrl: string | undefined,
): ThreadHandle<ToThread> {
  const child = fork(fileURLToPath(entryPointUrl('readers/query/slow-answers/answer-process')), {
    env: helperEnvironment(),
    execArgv: inheritedOptions().execArgv ?? [],
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  })
  let cause: ErrorText | null = null
  let stderr = ''
  const terminate = (): void => void child.kill('SIGKILL')
  const fail = (error: ErrorText | null): void => {
    cause ??= error
    terminate()
  }
  // A message is lost only if the process has gone, which `close` reports.
  const post = (message: unknown): void => void (child.connected && child.send(message as object, () => {}))
  // The streams are missing if the node has run out of file descriptors.
  child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr = cutText(stderr + text)))
  child.on('error', error => fail(toOwnErrorText(error)))
  child.on('message', (report: FromProcess<FromThread>) => {
    if (report.type === 'message') events.onMessage(report.message)
    else if (report.type === 'output') events.onOutput(report.output)
    else fail(report.error ?? { message: 'its thread exited', stack: null })
  })
  child.once('close', (exitCode, signal) => {
    const message = `its OS process exited with ${exitCode ?? signal}`
    events.onExit(cause ?? { message, stack: stderr || null })
  })
  post({ ...code, preloadUrl })
  return { post, terminate }
}
