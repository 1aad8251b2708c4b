// A child process that runs one plugin thread, and relays its messages. Its own main thread stays free, so it can limit
// the memory of that thread, and notice the end of the node, even during a statement.
import type { ErrorText } from '../../../plugin/error-text.ts'
import { startThread, type ThreadCode } from '../../../plugin/start-thread.ts'
import type { Output } from '../../../plugin/thread-output.ts'
import { connectPreload } from '../../../plugin/thread-preload.ts'

/** The first message to the process is a `ThreadCode`, and the later ones are for its thread. */
export type FromProcess<FromThread> =
  | { readonly type: 'message'; readonly message: FromThread }
  | { readonly type: 'output'; readonly output: Output }
  | { readonly type: 'exit'; readonly error: ErrorText | null }

/** `process.exit` would wait for the statement. */
const die = (): void => void process.kill(process.pid, 'SIGKILL')
const send = (message: FromProcess<unknown>): void => void process.send?.(message, error => error && die())

process.on('disconnect', die)
// A terminal or a service manager signals the whole group, while the node still finishes its requests.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})

process.once('message', ({ preloadUrl, ...rest }: ThreadCode & { readonly preloadUrl?: string }) => {
  const code =
    preloadUrl === undefined ? rest : { ...rest, preload: () => connectPreload(preloadUrl, new Set()) }
  const thread = startThread(code, {
    onMessage: message => send({ type: 'message', message }),
    onOutput: output => send({ type: 'output', output }),
    onExit: error => send({ type: 'exit', error }),
  })
  process.on('message', message => thread.post(message))
})
