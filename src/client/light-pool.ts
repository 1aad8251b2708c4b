// One `node:http` connection per request, for CLI commands with few calls, whose CPU time undici would double.

import { once } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import { addAbortSignal } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { reachSocket } from '../api/http/control-socket.ts'
import { GlynError } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type Phase, PoolTimeout } from './connection-failures.ts'
import { exchangeThrough, type RequestInPool } from './exchange.ts'
import { connectMsMax, type OpenPool } from './http-calls.ts'

/** Returns a function that awaits one step of a phase, and destroys the stream if that takes too long. */
const timing =
  (stream: ClientRequest | IncomingMessage, phase: Phase, msMax?: number) =>
  <Value>(step: Promise<Value>): Promise<Value> => {
    const late = (): unknown => stream.destroy(new PoolTimeout(phase))
    return msMax === undefined ? step : step.finally(systemClock.after(msMax, late))
  }

/** The time that the reader spends between two chunks does not count as silence. */
async function* read(response: IncomingMessage, silenceMsMax?: number): AsyncGenerator<Uint8Array> {
  const chunks = response[Symbol.asyncIterator]()
  const next = () => timing(response, 'body', silenceMsMax)(chunks.next())
  try {
    for (let chunk = await next(); chunk.done !== true; chunk = await next()) yield chunk.value
  } finally {
    response.destroy()
  }
}

export const openLightPool: OpenPool = (origin, { socketPath, tls }) => {
  /** The requests in flight, and when each has ended. */
  const open = new Map<ClientRequest, Promise<unknown>>()
  const request: RequestInPool = async ({ body, headersTimeout, bodyTimeout, ...options }) => {
    const isTls = origin.startsWith('https:')
    // An `import` would evaluate the module's `WebSocket`, which loads the undici inside Node.js.
    const http = process.getBuiltinModule(isTls ? 'node:https' : 'node:http')
    const reached = socketPath === undefined ? undefined : await reachSocket(socketPath)
    // Deriving a server name from `localhost` takes several milliseconds.
    const route = reached === undefined ? tls : { socketPath: reached.path, servername: '' }
    try {
      const sent = http.request(origin, { ...options, ...route, agent: false })
      open.set(sent, new Promise(resolve => sent.once('close', () => resolve(open.delete(sent)))))
      // The request reports errors. But at the end of a response, Node.js stops listening before the request has closed.
      sent.once('socket', socket => socket.on('error', () => {}))
      sent.once('response', response => sent.on('error', error => response.destroy(error)))
      const answered = once(sent, 'response')
      const connected = once(sent, 'socket').then(([one]) => once(one, isTls ? 'secureConnect' : 'connect'))
      await timing(sent, 'connect', connectMsMax)(Promise.race([connected, answered]))
      // A server that refuses a large body reads the rest of it only if the connection is kept alive.
      sent.setHeader('connection', 'keep-alive').end(body)
      const [response] = await timing(sent, 'headers', headersTimeout)(answered)
      const all = read(addAbortSignal(options.signal, response), bodyTimeout)
      const readers = {
        text: () => text(all),
        bytes: () => buffer(all),
        dump: async () => response.destroy(),
      }
      return {
        statusCode: response.statusCode,
        headers: response.headers,
        body: Object.assign(all, readers),
      }
    } finally {
      await reached?.release()
    }
  }
  return {
    close: async () => void (await Promise.all(open.values())),
    async destroy() {
      for (const sent of open.keys())
        sent.destroy(new GlynError('UNAVAILABLE', 'this client was closed during the call'))
    },
    request,
    exchange: exchangeThrough(request),
  }
}
