// Serves a live query as server-sent events.
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseJson } from '../api/command-request.ts'
import { eventStream, streamHeaders, streamHeartbeatMs } from '../api/media-types.ts'
import { createReadinessCheck } from '../api/readiness-check.ts'
import type { JsonUpdate } from '../api/watch-api.ts'
import { watchOperations, watchRoute } from '../api/watch-operations.ts'
import { isGlynError, toErrorBody } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { beginStream } from './begin-stream.ts'
import { readParameters } from './call-routes.ts'
import { createCallSignal } from './call-signal.ts'
import { callerOf } from './callers.ts'
import type { ServerContext } from './server-context.ts'

/** The event id after a permanent failure. An EventSource reconnects after every end of stream until it gets 204. */
const endId = 'end'

interface WatchRequest {
  readonly Params: { readonly name: string; readonly question: string }
}

interface SentOptions {
  readonly after?: string
  readonly history?: string
  readonly timeoutMs?: number
  readonly failover?: boolean
  readonly 'Last-Event-ID'?: string
}

/** Returns the parameters of the watched question. The watch itself checks that they are an object. */
export function readWatchParameters({ query }: FastifyRequest): Readonly<Record<string, unknown>> {
  const { parameters = '{}' } = query as { readonly parameters?: string | readonly string[] }
  return parseJson(parameters.toString(), 'parameters') as Readonly<Record<string, unknown>>
}

export function addWatchRoute(app: FastifyInstance, context: ServerContext): void {
  const known = watchOperations[`GET ${watchRoute}`].parameters
  // The server keeps its own list, because each watch would otherwise add a listener to `closing`.
  const running = new Set<AbortController>()
  context.closing.addEventListener('abort', () => {
    for (const stop of running) stop.abort(context.closing.reason)
  })

  app.get<WatchRequest>(watchRoute, async (request, reply) => {
    const { name, question } = request.params
    const sent: SentOptions = readParameters(request, known)
    const { 'Last-Event-ID': after = sent.after ?? '', history, timeoutMs, failover = false } = sent
    if (after === endId) return reply.code(204).send()
    context.closing.throwIfAborted()
    const node = context.node()
    const parameters = readWatchParameters(request)
    const stop = new AbortController()
    const call = createCallSignal(reply)
    call.addEventListener('abort', () => stop.abort(call.reason))
    const options = {
      after,
      history,
      failover,
      signal: stop.signal,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    }
    running.add(stop)
    try {
      const updates = node.watchJson(name, question, parameters, options)[Symbol.asyncIterator]()
      // Errors before the first answer determine the HTTP status.
      const first = await updates.next()
      stop.signal.throwIfAborted()
      if (request.method === 'HEAD') return reply.headers(streamHeaders(eventStream)).send()
      await stream(beginStream(reply, streamHeaders(eventStream)), {
        first,
        reportsHistory: history !== undefined,
        updates,
        stop,
        log: context.log,
        checkAccess: () => callerOf(request).check('query', { about: { name, question } }),
        checkReadiness: createReadinessCheck(node),
      })
    } finally {
      running.delete(stop)
      stop.abort()
    }
  })
}

interface Stream {
  readonly first: IteratorResult<JsonUpdate>
  /** False for a client that has not asked for `event: history`, and may take any message for an answer. */
  readonly reportsHistory: boolean
  readonly updates: AsyncIterator<JsonUpdate>
  /** Ends the watch. The client gets the reason as its error. */
  readonly stop: AbortController
  readonly log: Log
  /** Runs before each message, because the permissions of an access token can change. */
  checkAccess(): void
  checkReadiness(): void
}

async function stream(response: ServerResponse, from: Stream): Promise<void> {
  const { updates, stop } = from
  const { signal } = stop
  const heartbeat = setInterval(() => {
    try {
      from.checkReadiness()
      if (!response.writableNeedDrain) response.write(':\n\n')
    } catch (error) {
      stop.abort(error)
    }
  }, streamHeartbeatMs)
  try {
    if (from.reportsHistory && from.first.done !== true) {
      const { history, isReset } = from.first.value
      response.write(`event: history\ndata: ${JSON.stringify({ history, isReset })}\n\n`)
    }
    for (let next = from.first; next.done !== true; next = await updates.next()) {
      from.checkAccess()
      const { json, token, isChanged } = next.value
      const message = isChanged
        ? `id: ${token}\ndata: ${json}\n\n`
        : `event: token\nid: ${token}\ndata: {}\n\n`
      // While the socket is full, newer answers replace each other in the watch.
      if (!response.write(message)) await once(response, 'drain', { signal })
    }
    signal.throwIfAborted()
  } catch (thrown) {
    const error: unknown = signal.aborted ? signal.reason : thrown
    if (!isGlynError(error)) from.log.warn({ err: error }, 'a live query failed')
    const body = toErrorBody(error)
    const id = body.retryable ? '' : `id: ${endId}\n`
    if (!response.destroyed)
      response.write(`event: failure\n${id}data: ${JSON.stringify({ error: body })}\n\n`)
  } finally {
    clearInterval(heartbeat)
    response.end()
  }
}
