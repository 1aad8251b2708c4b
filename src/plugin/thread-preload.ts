// The module that the threads of user code load first (`threadPreload`), typically to start a telemetry SDK. Each thread
// calls the optional exports of that module, and flushes when its node asks for it.
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { GlynError } from '../core/errors.ts'
import { locatedMessage } from '../core/failures/located-message.ts'

/** What a thread receives. The port must be transferred. */
export interface PreloadData {
  readonly url: string
  readonly port: MessagePort
}

/** Adds the node's end of the channel to `ports`, until the thread has exited. */
export function connectPreload(url: string, ports: Set<MessagePort>): PreloadData {
  const { port1: hostPort, port2: port } = new MessageChannel()
  ports.add(hostPort.once('close', () => ports.delete(hostPort)))
  return { url, port }
}

/** Flushes the telemetry of this thread and of those behind the ports. Resolves with the reason of a failure. */
export async function flushThreads(ports: ReadonlySet<MessagePort>): Promise<string | undefined> {
  const others = [...ports].map(port => {
    const { promise, resolve } = Promise.withResolvers<string | undefined>()
    port.once('message', resolve).once('close', () => resolve(undefined))
    port.postMessage(null)
    return promise
  })
  const failures = await Promise.all([flush().catch(locatedMessage), ...others])
  return failures.find(failure => failure !== undefined)
}

let exported: { onError?(error: unknown): unknown; flush?(): unknown } = {}

async function flush(): Promise<undefined> {
  // An SDK of OpenTelemetry registers under this global. The API has no function that flushes.
  const sdk = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1'))
  await Promise.all([sdk?.trace?.getDelegate?.().forceFlush?.(), exported.flush?.()])
}

/** Call it once in a thread. Rejects with PLUGIN_FAILED. */
export async function loadPreload({ url, port }: PreloadData): Promise<void> {
  port.on('message', async () => port.postMessage(await flush().catch(locatedMessage))).unref()
  exported = await import(url).catch((cause: unknown) => {
    throw new GlynError('PLUGIN_FAILED', `the preload ${url} failed: ${locatedMessage(cause)}`, { cause })
  })
}

/** Passes an error of user code to the preload of this thread, if it has one. A failure of that goes to the log. */
export function reportToPreload(error: unknown): void {
  if (exported.onError === undefined) return
  new Promise(resolve => resolve(exported.onError?.(error))).catch((failure: unknown) =>
    process.stderr.write(`onError of the preload failed: ${locatedMessage(failure)}\n`),
  )
}
