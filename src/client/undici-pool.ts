// Reused connections through undici, which needs less CPU time per request than `node:http`.
// The package's main module would install its agent for the whole process, and so change the program's own `fetch`.
import type { buildConnector, Dispatcher } from 'undici'
import requestStream from 'undici/lib/api/api-request.js'
import createConnector from 'undici/lib/core/connect.js'
import Pool from 'undici/lib/dispatcher/pool.js'
import { reachSocket } from '../api/http/control-socket.ts'
import { areTimersFaked } from '../platform/system-clock.ts'
import { type Exchange, exchangeThrough, type RequestInPool, toHead, type WholeResponse } from './exchange.ts'
import { connectMsMax, type OpenPool } from './http-calls.ts'
import { openLightPool } from './light-pool.ts'
import type { ResponseHead } from './own-answers.ts'

/** The maximum number of concurrent calls per pool. Further calls queue. */
const connectionsMax = 64

export const openUndiciPool: OpenPool = (origin, target) => {
  const { socketPath, tls } = target
  const pool = new Pool(origin, {
    connections: connectionsMax,
    pipelining: 1,
    // A proxy may offer HTTP/2. `http-calls.ts` explains only the errors of HTTP/1.1, which `light-pool.ts` speaks too.
    allowH2: false,
    connect: socketPath === undefined ? { timeout: connectMsMax, ...tls } : connectTo(socketPath),
    headersTimeout: 0,
    bodyTimeout: 0,
  })
  // undici waits for the global timers, so it stalls while a test fakes them. `node:http` does not.
  const standIn = openLightPool(origin, target)
  const request: RequestInPool = options =>
    areTimersFaked()
      ? standIn.request(options)
      : requestStream.call(pool, options as Dispatcher.RequestOptions)
  const exchangeWithSignal = exchangeThrough(request)
  return {
    request,
    exchange(options, admit) {
      // Only a signal takes an aborted request out of the queue of a full pool.
      if (areTimersFaked() || pool.stats.size >= connectionsMax) return exchangeWithSignal(options, admit)
      const exchange = new DirectExchange(admit)
      pool.dispatch(options as Dispatcher.DispatchOptions, exchange)
      return exchange
    },
    close: async () => void (await Promise.all([pool.close(), standIn.close()])),
    async destroy() {
      const destroyed = pool.destroy()
      await standIn.destroy()
      if (!areTimersFaked()) await destroyed
    },
  }
}

/** Collects a response from the callbacks of undici's parser. */
class DirectExchange implements Exchange, Dispatcher.DispatchHandler {
  readonly #settled = Promise.withResolvers<WholeResponse>()
  readonly response = this.#settled.promise
  readonly #admit: (head: ResponseHead) => void
  readonly #chunks: Buffer[] = []
  /** Set once the request has a connection. */
  #controller: Dispatcher.DispatchController | undefined
  #aborted: { readonly reason: Error } | undefined
  #head: ResponseHead | undefined

  constructor(admit: (head: ResponseHead) => void) {
    this.#admit = admit
  }

  abort(reason: Error): void {
    this.#aborted = { reason }
    this.#controller?.abort(reason)
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    if (this.#aborted !== undefined) controller.abort(this.#aborted.reason)
  }

  /** If this throws, undici aborts the request with that error. */
  onResponseStart(_: unknown, status: number, headers: NodeJS.Dict<unknown>): void {
    if (status < 200) return
    this.#head = toHead(status, headers)
    this.#admit(this.#head)
  }

  onResponseData(_: unknown, chunk: Buffer): void {
    this.#chunks.push(chunk)
  }

  onResponseEnd(): void {
    const chunks = this.#chunks
    const bytes = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
    this.#settled.resolve({ head: this.#head as ResponseHead, bytes })
  }

  onResponseError(_: unknown, error: Error): void {
    this.#settled.reject(error)
  }
}

/** Resolves the socket for each connection, because on some systems it changes when the node restarts. */
const connectTo =
  (socketPath: string): buildConnector.connector =>
  (options, callback) => {
    const connect = async (): Promise<void> => {
      const { path, release } = await reachSocket(socketPath)
      createConnector({ timeout: connectMsMax, socketPath: path })(options, (...answer) => {
        void release().catch(() => {})
        callback(...answer)
      })
    }
    connect().catch((error: Error) => callback(error, null))
  }
