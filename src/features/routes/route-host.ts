// Serves the requests of one version of a route on the main thread, and enforces its limits of size and time.
import type { RouteRequest, RouteResponse } from '../../api/http/routes-api.ts'
import type { User } from '../../core/access/user.ts'
import type { Cancel } from '../../core/clock.ts'
import { GlynError, toErrorBody } from '../../core/errors.ts'
import type { ErrorText } from '../../plugin/error-text.ts'
import type { Timers } from '../../time/waiting.ts'
import { BodyReceiver, BodySender } from './body-channel.ts'
import type { RouteSettings } from './define-route.ts'
import { type CalledNode, performCall } from './route-calls.ts'
import { disconnected, errorResponse, failureResponse } from './route-errors.ts'
import type { CallMessage, FromRoute, ToRoute } from './route-messages.ts'
import type { Params } from './route-paths.ts'

/** A request that the route has admitted. */
export interface Admitted {
  readonly request: RouteRequest
  readonly params: Params
  readonly user: User | undefined
  readonly traceparent: string | undefined
  readonly node: CalledNode
  /** Called if the body turns out to be too large. */
  onTooLarge(): void
  /** Called once, when the route's code is done with the request or has lost it. `failure` is the fault of the route. */
  onEnd(failure: (ErrorText & { readonly code: string }) | null): void
}

export interface RouteHostInit {
  readonly name: string
  readonly settings: RouteSettings
  readonly deadlines: Timers
  post(message: ToRoute): void
  /** Called when a request has run out of time, which may mean that the thread is blocked. */
  onTimeout(): void
}

/**
 * - `waiting`: the client has no response yet.
 * - `streaming`: the client has the head of the response.
 * - `abandoned`: the client is gone or was refused. The request keeps its slot until the route's code ends, or a visitor could start any number of them.
 */
interface Exchange extends Admitted {
  readonly id: number
  state: 'waiting' | 'streaming' | 'abandoned'
  readonly respond: (response: RouteResponse) => void
  readonly upload: BodySender
  readonly download: BodyReceiver
  readonly onDisconnect: () => void
  readonly stopTimer: Cancel
  expiry?: AbortController
}

export class RouteHost {
  readonly name: string
  readonly settings: RouteSettings
  readonly #init: RouteHostInit
  readonly #exchanges = new Map<number, Exchange>()
  #lastId = 0
  #idle: PromiseWithResolvers<void> | undefined

  constructor(init: RouteHostInit) {
    this.name = init.name
    this.settings = init.settings
    this.#init = init
  }

  serve(admitted: Admitted): Promise<RouteResponse> {
    const { deadlines, post } = this.#init
    const { request, params, user, traceparent } = admitted
    const { promise, resolve } = Promise.withResolvers<RouteResponse>()
    this.#lastId += 1
    const id = this.#lastId
    const exchange: Exchange = {
      ...admitted,
      id,
      state: 'waiting',
      respond: resolve,
      upload: new BodySender(id, post),
      download: new BodyReceiver(id, post),
      onDisconnect: () =>
        this.#abandon(exchange, new GlynError('UNAVAILABLE', 'the client disconnected'), disconnected),
      stopTimer: deadlines.after(this.settings.timeoutMs, () => this.#expire(exchange)),
    }
    this.#exchanges.set(id, exchange)
    const { method, url, headers, clientAddress } = request
    const body = method === 'GET' || method === 'HEAD' ? null : request.body
    const hasBody = body !== null
    post({ type: 'request', id, method, url, headers, hasBody, params, user, clientAddress, traceparent })
    request.signal.addEventListener('abort', exchange.onDisconnect)
    // Reading fails only if the connection does.
    if (body !== null) this.#upload(exchange, body).catch(exchange.onDisconnect)
    return promise
  }

  receive(message: Exclude<FromRoute, { readonly type: 'pong' }>): void {
    const exchange = this.#exchanges.get(message.id)
    if (message.type === 'call') void this.#call(exchange, message)
    else if (exchange === undefined) return
    // A small body follows in the same batch.
    else if (message.type === 'head') queueMicrotask(() => this.#respond(exchange, message))
    else if (message.type === 'chunk') exchange.download.push(message.bytes)
    else if (message.type === 'credit') exchange.upload.credit(message.amount)
    else if (message.type === 'end') {
      exchange.download.end()
      this.#end(exchange, null)
    }
    // Code that loses its client usually throws the reason of its signal.
    else if (exchange.state === 'abandoned') this.#end(exchange, null)
    else this.#fail(exchange, message.error, message.code)
  }

  /** Fails all requests, because the thread is gone. */
  failAll({ code, message }: GlynError): void {
    for (const exchange of this.#exchanges.values()) this.#fail(exchange, { message, stack: null }, code)
  }

  /** Resolves when no request is in progress. */
  async whenIdle(): Promise<void> {
    if (this.#exchanges.size === 0) return
    this.#idle ??= Promise.withResolvers()
    await this.#idle.promise
  }

  async #upload(exchange: Exchange, body: NonNullable<RouteRequest['body']>): Promise<void> {
    const { maxBodyBytes } = this.settings
    let bytes = 0
    for await (const chunk of body) {
      bytes += chunk.length
      if (bytes > maxBodyBytes) {
        exchange.onTooLarge()
        const error = tooLarge(maxBodyBytes)
        return this.#abandon(exchange, error, errorResponse(error, exchange.request))
      }
      if (!(await exchange.upload.write(chunk))) return
    }
    this.#init.post({ type: 'end', id: exchange.id })
  }

  async #call(exchange: Exchange | undefined, message: CallMessage): Promise<void> {
    const { callId, name } = message
    try {
      if (exchange === undefined)
        throw new GlynError(
          'UNAVAILABLE',
          `${name} was called after its request had ended. Await it before you respond`,
        )
      const { node, request, traceparent } = exchange
      const json = await performCall(
        { node, route: this.name, session: request.session, traceparent },
        message,
      )
      this.#init.post({ type: 'result', callId, json })
    } catch (error) {
      this.#init.post({ type: 'error', callId, error: toErrorBody(error) })
    }
  }

  #respond(exchange: Exchange, { status, headers }: Pick<RouteResponse, 'status' | 'headers'>): void {
    if (exchange.state !== 'waiting') return
    exchange.state = 'streaming'
    const whole = exchange.download.whole()
    if (whole === undefined) {
      exchange.expiry = new AbortController()
      const body = exchange.download.stream(exchange.onDisconnect)
      exchange.respond({ status, headers, body, expired: exchange.expiry.signal })
    } else if (exchange.request.method === 'HEAD') exchange.respond({ status, headers, body: null })
    else
      exchange.respond({ status, headers: withoutLength(headers), body: whole.length === 0 ? null : whole })
  }

  /** The client gets `response`, or else a response that is cut off. */
  #abandon(exchange: Exchange, reason: GlynError, response: RouteResponse): void {
    if (exchange.state === 'abandoned') return
    exchange.state = 'abandoned'
    exchange.respond(response)
    exchange.upload.stop()
    exchange.download.end(reason)
    exchange.expiry?.abort(reason)
    this.#init.post({ type: 'abort', id: exchange.id, reason: toErrorBody(reason) })
  }

  #expire(exchange: Exchange): void {
    const message = `the request did not finish within the route's timeoutMs of ${this.settings.timeoutMs}`
    this.#abandon(
      exchange,
      new GlynError('TIMEOUT', message),
      failureResponse('TIMEOUT', exchange.request, 504),
    )
    this.#end(exchange, { message, stack: null, code: 'TIMEOUT' })
    this.#init.onTimeout()
  }

  #fail(exchange: Exchange, error: ErrorText, code: string): void {
    this.#abandon(
      exchange,
      new GlynError('PLUGIN_FAILED', 'the route failed'),
      failureResponse(code, exchange.request),
    )
    this.#end(exchange, { ...error, code })
  }

  #end(exchange: Exchange, failure: Parameters<Admitted['onEnd']>[0]): void {
    this.#exchanges.delete(exchange.id)
    exchange.stopTimer()
    exchange.upload.stop()
    exchange.request.signal.removeEventListener('abort', exchange.onDisconnect)
    exchange.onEnd(failure)
    if (this.#exchanges.size > 0) return
    this.#idle?.resolve()
    this.#idle = undefined
  }
}

export const tooLarge = (maxBodyBytes: number): GlynError =>
  new GlynError('MESSAGE_TOO_LARGE', `the body is too large; allowed for this route: ${maxBodyBytes} bytes`)

/** The listener declares the length of a whole body. */
const withoutLength = (headers: readonly string[]): readonly string[] =>
  headers.filter((_, index) => headers[index - (index % 2)] !== 'content-length')
