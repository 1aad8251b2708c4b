// HTTP calls with `fetch`. Every call has a deadline, and every connection failure becomes a GlynError.
import { GlynError, messageOf } from '../../core/errors.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { chooseAmong } from '../cluster-choice.ts'
import { guardPaths } from '../decoding-proxy.ts'
import type { HttpCall, HttpTransport } from '../http-calls.ts'
import {
  type Endpoint,
  isStream,
  parseAnswer,
  parseUrl,
  preferencesOf,
  toCallError,
  toCallResult,
} from '../http-protocol.ts'
import { createNodeChoice } from '../node-choice.ts'
import { createResultCheck, type JsonResponse, type ResponseHead, refusedPath } from '../own-answers.ts'
import type { Credential } from './credentials.ts'
import type { UserCredential } from './user-session.ts'
import { clock, countConnection, warn } from './web-platform.ts'

/** The part of `fetch` that the client uses. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>

export interface FetchNodes {
  readonly count: number
  /** Returns the address of the current node. */
  name(): string
  /** Returns a transport that sends this credential. All transports use the same node, and fail over together. */
  with(credential: Credential): HttpTransport
  /** Sends one request to a route of the current node. It carries a JWT if a user is signed in. */
  route(path: string, init: RequestInit, user: UserCredential | undefined): Promise<Response>
  /** Moves on to the next node, unless another call has done so after `sinceMs`. */
  failOver(sinceMs: number): void
}

type Request = Pick<HttpCall, 'method' | 'path' | 'headers' | 'body'>

const pageUrl = (): string | undefined => (globalThis as { location?: { href: string } }).location?.href

const headOf = ({ status, headers }: Response): ResponseHead => ({
  status,
  header: name => headers.get(name),
})

/** Server rendering creates the page's client too, so a path without a page fails only at the first request. */
function toEndpoint(url: string): Endpoint {
  if (!/^\.{0,2}\//.test(url)) return parseUrl(url)
  return pageUrl() ? parseUrl(new URL(url, pageUrl()).href) : { name: url, origin: '', prefix: '' }
}

export function createFetchNodes(urls: readonly string[], fetch: Fetch): FetchNodes {
  const endpoints = urls.map(toEndpoint)
  const cluster = chooseAmong(endpoints.map(({ name }) => name))
  /** The origins that have responded, or for which the console already has advice. */
  const known = new Set<string>()
  const { current, admit, failed, failOver } = createNodeChoice(endpoints, cluster, clock)

  /** Runs one step of a call. */
  async function step<Result>(
    endpoint: Endpoint,
    { timeoutMs, signal }: Pick<HttpCall, 'timeoutMs' | 'signal'>,
    act: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const late = (): GlynError =>
      new GlynError('TIMEOUT', `${endpoint.name} did not answer within ${timeoutMs} ms`)
    try {
      return await withHardDeadline(clock, timeoutMs, act, { late, outer: signal })
    } catch (error) {
      if (signal?.aborted !== true) failed(endpoint, error)
      throw cluster?.explain(error) ?? error
    }
  }

  const overNetwork = <Result>({ name }: Endpoint, promise: Promise<Result>): Promise<Result> =>
    promise.catch((cause: unknown) => {
      throw new GlynError('UNAVAILABLE', `the connection to ${name} failed (${messageOf(cause)})`, { cause })
    })

  /** Browsers do not say why a request failed, and a refusal by CORS looks like any other failure. */
  async function fetchFrom({ origin, prefix }: Endpoint, path: string, init: RequestInit): Promise<Response> {
    try {
      return await fetch(origin + prefix + path, init)
    } catch (error) {
      if (pageUrl() && !known.has(origin) && !init.signal?.aborted)
        warn(
          `cannot reach ${origin}. Check that the node is running and, for a page of another origin, that --http-ticket-origin or config/users.ts lists it`,
        )
      throw error
    } finally {
      if (!init.signal?.aborted) known.add(origin)
    }
  }

  async function send(
    endpoint: Endpoint,
    credential: Credential,
    request: Request,
    signal: AbortSignal,
    isRenewed = false,
  ): Promise<Response> {
    const { method, path, body } = request
    if (endpoint.origin === '')
      throw new GlynError(
        'INVALID_ARGUMENT',
        `the URL ${endpoint.name} works only in a page; use http://host:port`,
      )
    // `fetch` would resolve such a segment, and so request another route.
    if (/^[^?]*\/\.\.?(\/|\?|$)/.test(path))
      throw new GlynError('INVALID_ARGUMENT', 'fetch cannot send the names "." and ".."; use another name')
    const bearer = await credential.get(signal)
    const headers = {
      ...(cluster?.headers(request.headers) ?? request.headers),
      ...(bearer !== undefined && { authorization: `Bearer ${bearer}` }),
      ...(body !== undefined && { 'content-type': 'application/json' }),
    }
    const init = { method, headers, body: body === undefined ? null : JSON.stringify(body), signal }
    const response = await overNetwork(endpoint, fetchFrom(endpoint, path, init))
    try {
      admit(endpoint, method, headOf(response))
    } catch (error) {
      await response.body?.cancel()
      throw error
    }
    if (response.status !== 401 || bearer === undefined || credential.discard === undefined) return response
    credential.discard()
    if (isRenewed) return response
    await overNetwork(endpoint, response.text())
    return await send(endpoint, credential, request, signal, true)
  }

  async function route(
    path: string,
    init: RequestInit,
    user?: UserCredential,
    isRenewed = false,
  ): Promise<Response> {
    // Any other text could continue the host name, and so send the JWT elsewhere.
    if (!/^\//.test(path)) throw new GlynError('INVALID_ARGUMENT', 'the path of a route must begin with /')
    const headers = new Headers(init.headers)
    try {
      const signal = init.signal ?? new AbortController().signal
      if (user) headers.set('authorization', `Bearer ${await user.get(signal)}`)
    } catch (error) {
      if (user?.user() !== null) throw error
    }
    const startedMs = clock.now()
    const response = await fetchFrom(current(), path, { ...init, headers }).catch((error: unknown) => {
      if (!init.signal?.aborted) failOver(startedMs)
      throw error
    })
    // With this reason, the node has refused the JWT and the route has not run. Nothing else is safe to repeat.
    const mayRenew =
      response.status === 401 && user?.user() && !isRenewed && !(init.body instanceof ReadableStream)
    if (!mayRenew || !/"details":{"reason":"(expired|invalid)"/.test(await response.clone().text()))
      return response
    user?.discard()
    return await route(path, init, user, true)
  }

  const readAnswer = async (endpoint: Endpoint, response: Response): Promise<unknown> =>
    parseAnswer(await overNetwork(endpoint, response.text()), response.status, endpoint.name)

  const readJson = async (endpoint: Endpoint, response: Response): Promise<JsonResponse> => ({
    ...headOf(response),
    answer: await readAnswer(endpoint, response),
  })
  const checkResult = createResultCheck(clock)

  const transportWith = (credential: Credential): HttpTransport => ({
    get name() {
      return current().name
    },
    explain: error => error,
    isClosed: () => false,
    call(call) {
      const endpoint = current()
      return step(endpoint, call, async signal => {
        const response = await send(endpoint, credential, call, signal)
        const json = await readJson(endpoint, response)
        const result = toCallResult(call, json.answer, json.status, endpoint.name)
        // An outcome identifies itself. A response without a URL was made by the caller's own `fetch`, as in a test.
        if (!call.isCommand && response.url)
          await checkResult(endpoint.name, json, async deadline =>
            readJson(
              endpoint,
              await send(endpoint, credential, { method: 'GET', path: refusedPath }, deadline),
            ),
          )
        return result
      })
    },
    stream(call) {
      const endpoint = current()
      const { silenceMsMax, beginMsMax = silenceMsMax, signal } = call
      async function* read(reader: ReadableStreamDefaultReader<Uint8Array>): AsyncGenerator<Uint8Array> {
        // This closes the connection. It fails only for a connection whose failure has been reported.
        const cancel = (): void => void reader.cancel().catch(() => {})
        signal.addEventListener('abort', cancel)
        if (pageUrl())
          countConnection(
            endpoint.origin,
            reader.closed.catch(() => {}),
          )
        try {
          for (;;) {
            const { value } = await step(endpoint, { timeoutMs: silenceMsMax, signal }, () =>
              overNetwork(endpoint, reader.read()),
            )
            if (value === undefined) return
            yield value
          }
        } finally {
          signal.removeEventListener('abort', cancel)
          cancel()
        }
      }
      return step(endpoint, { timeoutMs: beginMsMax, signal }, async deadline => {
        const response = await send(endpoint, credential, call, deadline)
        const { status, headers, body } = response
        if (body === null || !isStream(status, String(headers.get('content-type'))))
          throw toCallError(await readAnswer(endpoint, response), status, endpoint.name)
        return Object.assign(read(body.getReader()), preferencesOf(headers.get('preference-applied')))
      })
    },
  })

  const intact = new Set<string>()
  return {
    count: endpoints.length,
    name: () => current().name,
    failOver,
    route,
    // A ticket cannot probe, and the node refuses it for another aggregate.
    with: credential =>
      credential.isTicket ? transportWith(credential) : guardPaths(transportWith(credential), intact),
  }
}
