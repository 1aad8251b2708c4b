// HTTP calls to a control server. Every call has a deadline, and every connection failure becomes a GlynError.

import { toKeyPair } from '../api/access/key-pair.ts'
import { GlynError, hasCode, messageOf } from '../core/errors.ts'
import { fakeTimersHint, systemClock } from '../platform/system-clock.ts'
import { runWithHardDeadline } from '../time/waiting.ts'
import type { ClusterChoice } from './cluster-choice.ts'
import { explainFailure, latePhaseOf } from './connection-failures.ts'
import { guardPaths } from './decoding-proxy.ts'
import {
  type BeginExchange,
  type Exchange,
  type PoolRequest,
  type RequestInPool,
  requestAdmitted,
  type WholeRequest,
} from './exchange.ts'
import {
  type Endpoint,
  isStream,
  parseAnswer,
  parseUrl,
  preferencesOf,
  toCallError,
  toCallResult,
} from './http-protocol.ts'
import { createNodeChoice } from './node-choice.ts'
import { createResultCheck, type JsonResponse, type ResponseHead, refusedPath } from './own-answers.ts'

export const connectMsMax = 3000

/** Proxies refuse larger requests by default. The limit of nginx is 1 MiB. */
export const bodyBytesMax = 1_000_000

const jsonHeader = { 'content-type': 'application/json' }

/** TLS settings of a client, as PEM strings. */
export interface ClientTls {
  /** The client certificate, which can replace the access token, and its key. */
  readonly cert?: string
  readonly key?: string
  /** The CA of the nodes, if the system does not trust it already. */
  readonly ca?: string
}

export interface HttpTarget {
  /** The path of a unix socket. Set either this or `url`. */
  readonly socketPath?: string
  /** The URL of a control server, or several URLs of one cluster for failover. */
  readonly url?: string | readonly string[]
  readonly token?: string
  readonly tls?: ClientTls
  /** Shared by all connections of a client with several addresses. */
  readonly cluster?: ClusterChoice | undefined
}

/** The connections to one address. */
interface Pool {
  /** Resolves when the requests in flight have ended. */
  close(): Promise<void>
  /** Fails the requests in flight. */
  destroy(): Promise<void>
  readonly request: RequestInPool
  readonly exchange: BeginExchange
}

export type OpenPool = (origin: string, target: Pick<HttpTarget, 'socketPath' | 'tls'>) => Pool

/** A target, and the way to connect to it. */
export type HttpRoute = HttpTarget & { readonly openPool: OpenPool }

export interface HttpCall {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: unknown
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Returns the response as unparsed UTF-8 JSON. */
  readonly isRaw?: true | undefined
  /** The result must be an outcome, which includes a rejection. */
  readonly isCommand?: true
}

export interface HttpStream {
  readonly method: 'GET' | 'POST'
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
  /** How long the server may send nothing. */
  readonly silenceMsMax: number
  /** How long to wait for the response headers before throwing TIMEOUT. Defaults to `silenceMsMax`. */
  readonly beginMsMax?: number
  readonly signal: AbortSignal
}

export interface HttpBody extends AsyncIterable<Uint8Array> {
  /** True if the server confirmed that it sends an {@link endMark}. */
  readonly hasEndMark: boolean
  /** True if the server confirmed {@link inOrder}. */
  readonly isInOrder: boolean
}

/** One attempt at the current node, for a call that shares its request with others. */
export interface HttpAttempt {
  /** Reports that no response has arrived in time, and returns the TIMEOUT to pass to `failed`. */
  late(timeoutMs: number): GlynError
  /** Explains the error, and fails over if another node might succeed. */
  failed(error: unknown): unknown
}

export interface HttpCalls {
  /** The socket path or URL, for messages. */
  readonly name: string
  /** Returns the JSON response, or throws the server's GlynError. `json` is a body that is already serialized. */
  call(call: HttpCall & { readonly json?: string }): Promise<unknown>
  /** The body as it comes in. Throws as `call` when the server refuses. */
  stream(call: HttpStream): Promise<HttpBody>
  beginAttempt(): HttpAttempt
  /** Converts a connection failure to a GlynError. */
  explain(error: unknown): unknown
  /**
   * Reports that a request sent at `sinceMs` got no response. Later calls use new connections, unless the current ones
   * are newer. Behind a load balancer they may reach another node. Undefined for a unix socket, whose node is local and
   * merely busy.
   */
  readonly onSilence: ((sinceMs: number) => void) | undefined
  isClosed(): boolean
  close(): Promise<void>
}

/** The part of {@link HttpCalls} that `glyn-node/client` implements with `fetch`. */
export interface HttpTransport extends Pick<HttpCalls, 'name' | 'stream' | 'explain' | 'isClosed'> {
  call(call: HttpCall): Promise<unknown>
}

/** Splits lines into request bodies. An oversized line gets a request of its own. */
export function* inBodies<Item extends { readonly line: string }>(
  items: readonly Item[],
  countMax = Number.POSITIVE_INFINITY,
): Generator<Item[]> {
  let body: Item[] = []
  let bytes = 0
  for (const item of items) {
    const length = Buffer.byteLength(item.line)
    if (body.length >= countMax || (body.length > 0 && bytes + length > bodyBytesMax)) {
      yield body
      body = []
      bytes = 0
    }
    body.push(item)
    bytes += length
  }
  if (body.length > 0) yield body
}

function usableTls(tls: ClientTls): ClientTls {
  try {
    const { cert, key } = tls
    const usable = cert === undefined || key === undefined ? tls : { ...tls, ...toKeyPair({ cert, key }) }
    process.getBuiltinModule('node:tls').createSecureContext(usable)
    return usable
  } catch (cause) {
    const why = messageOf(cause)
    const text = `the client certificate cannot be used: ${why}; pass a certificate and its matching key, both in PEM`
    throw new GlynError('INVALID_CONFIGURATION', text, { cause })
  }
}

/**
 * Connects on first use. Throws INVALID_ARGUMENT for an invalid URL, or INVALID_CONFIGURATION for an unusable
 * certificate.
 */
export function createHttpCalls(target: HttpRoute): HttpCalls {
  const checked = target.tls === undefined ? target : { ...target, tls: usableTls(target.tls) }
  const endpoints: readonly Endpoint[] =
    target.socketPath === undefined
      ? [target.url ?? ''].flat().map(parseUrl)
      : [{ name: target.socketPath, origin: 'http://localhost', prefix: '' }]
  const { cluster } = target
  const nodes = createNodeChoice(endpoints, cluster, systemClock, retirePool)
  const { current } = nodes
  const authorization: Record<string, string> =
    target.token === undefined ? {} : { authorization: `Bearer ${target.token}` }
  let opened: { readonly pool: Pool; readonly atMs: number } | null = null
  /** Retired pools that still have calls in flight. */
  const retired = new Set<Pool>()
  let isClosed = false
  /** True once the server has sent an HTTP response. */
  let hasAnswered = false
  const pool = (): Pool => {
    // A pool opened after `close` would leak.
    if (isClosed) throw new GlynError('SHUTTING_DOWN', 'this client is closed')
    opened ??= { pool: target.openPool(current().origin, checked), atMs: systemClock.now() }
    return opened.pool
  }
  /** The calls in flight finish, and later ones open a new pool. */
  function retirePool(): void {
    if (opened === null || isClosed) return
    const old = opened.pool
    opened = null
    retired.add(old)
    void old.close().then(() => retired.delete(old))
  }
  const onSilence = (sinceMs: number): void => {
    if (opened !== null && opened.atMs <= sinceMs && target.socketPath === undefined) retirePool()
  }
  const explain = (error: unknown, { name, origin } = current()): unknown => {
    const isSocket = target.socketPath !== undefined
    const found = explainFailure(error, name, isSocket)
    if (
      found === error ||
      hasAnswered ||
      isSocket ||
      !origin.startsWith('http:') ||
      !hasCode(found, 'UNAVAILABLE')
    )
      return found
    const text = `${found.message}; if the node uses TLS, use an https:// address`
    return new GlynError('UNAVAILABLE', text, { cause: error })
  }

  /** Explains a failed call, and fails over if another node might succeed. */
  const failed = (error: unknown, endpoint: Endpoint): unknown => {
    const found = explain(error, endpoint)
    nodes.failed(endpoint, found)
    return cluster?.explain(found) ?? found
  }

  /** Adds the address's prefix, and the headers that every request has. */
  function addressTo({ prefix }: Endpoint, { method, path, headers, body }: WholeRequest): WholeRequest {
    const all = Object.assign({}, authorization, cluster?.headers(headers) ?? headers)
    return { method, path: `${prefix}${path}`, headers: all, body }
  }

  const admitFrom =
    (endpoint: Endpoint, method: string) =>
    (head: ResponseHead): void => {
      hasAnswered = true
      nodes.admit(endpoint, method, head)
    }

  /** Throws the errors of `admit`. */
  const request = (endpoint: Endpoint, options: PoolRequest) =>
    requestAdmitted(
      pool().request,
      { ...options, ...addressTo(endpoint, options) },
      admitFrom(endpoint, options.method),
    )

  const checkResult = createResultCheck(systemClock)
  async function probe(endpoint: Endpoint, signal: AbortSignal): Promise<JsonResponse> {
    const { head, body } = await request(endpoint, { method: 'GET', path: refusedPath, headers: {}, signal })
    return { ...head, answer: parseAnswer(await body.text(), head.status, endpoint.name) }
  }

  const beginAttempt = (): HttpAttempt => {
    const sentMs = systemClock.now()
    const endpoint = current()
    return {
      late(timeoutMs) {
        onSilence(sentMs)
        return new GlynError(
          'TIMEOUT',
          `${endpoint.name} did not answer within ${timeoutMs} ms${fakeTimersHint()}`,
        )
      },
      failed: error => failed(error, endpoint),
    }
  }

  const calls: HttpCalls = {
    get name() {
      return current().name
    },
    explain,
    beginAttempt,
    onSilence: target.socketPath === undefined ? onSilence : undefined,
    call(call) {
      const attempt = beginAttempt()
      const endpoint = current()
      const { name } = endpoint
      let exchange: Exchange | undefined
      async function start(): Promise<unknown> {
        const { method, path, json: body = JSON.stringify(call.body) } = call
        const headers = Object.assign({}, call.headers, body === undefined ? undefined : jsonHeader)
        const options = addressTo(endpoint, { method, path, headers, body })
        exchange = pool().exchange(options, admitFrom(endpoint, method))
        const { head, bytes } = await exchange.response
        const isUnparsed =
          call.isRaw === true &&
          head.status < 300 &&
          bytes.length > 0 &&
          String(head.header('content-type')).startsWith('application/json')
        const answer = isUnparsed ? new Uint8Array(bytes) : parseAnswer(bytes.toString(), head.status, name)
        const result = toCallResult(call, answer, head.status, name)
        // An outcome identifies itself, and a socket has no proxy.
        if (call.isCommand !== true && target.socketPath === undefined)
          await checkResult(name, { ...head, answer }, deadline => probe(endpoint, deadline))
        return result
      }
      const work = { start, abort: (reason: unknown) => exchange?.abort(reason) }
      const late = (): GlynError => attempt.late(call.timeoutMs)
      return runWithHardDeadline(systemClock, call.timeoutMs, work, { late, outer: call.signal }).catch(
        (error: unknown) => {
          call.signal?.throwIfAborted()
          throw attempt.failed(error)
        },
      )
    },
    async stream(call) {
      const sentMs = systemClock.now()
      const endpoint = current()
      const { name } = endpoint
      const { silenceMsMax, beginMsMax = silenceMsMax } = call
      try {
        const { head, body } = await request(endpoint, {
          method: call.method,
          path: call.path,
          headers: call.headers,
          body: call.body,
          headersTimeout: beginMsMax,
          bodyTimeout: silenceMsMax,
          signal: call.signal,
        })
        if (isStream(head.status, String(head.header('content-type'))))
          return Object.assign(body, preferencesOf(head.header('preference-applied')))
        throw toCallError(parseAnswer(await body.text(), head.status, name), head.status, name)
      } catch (error) {
        if (call.signal.aborted) throw call.signal.reason
        if (latePhaseOf(error) !== 'headers') throw failed(error, endpoint)
        onSilence(sentMs)
        const text = `${name} did not begin to answer within ${beginMsMax} ms`
        const late = new GlynError('TIMEOUT', text, { cause: error })
        nodes.failed(endpoint, late)
        throw late
      }
    },
    isClosed: () => isClosed,
    async close() {
      isClosed = true
      await Promise.all([opened?.pool, ...retired].map(one => one?.destroy()))
    },
  }
  return target.socketPath === undefined ? guardPaths(calls, new Set()) : calls
}
