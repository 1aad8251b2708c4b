// Serves a live query as server-sent events.
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseJson } from '../api/command-request.ts'
import { eventStream, streamHeaders, streamHeartbeatMs } from '../api/media-types.ts'
import { createReadinessCheck } from '../api/readiness-check.ts'
import { type AnswerSharing, createSharedAnswers } from '../api/shared-answers.ts'
import type { JsonUpdate } from '../api/watch-api.ts'
import { watchOperations, watchRoute } from '../api/watch-operations.ts'
import { type ErrorBody, isGlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { beginStream } from './begin-stream.ts'
import { readParameters } from './call-routes.ts'
import { createCallSignal } from './call-signal.ts'
import { callerOf } from './callers.ts'
import type { ClientStream } from './client-stream.ts'
import { type ReadAhead, readAhead } from './read-ahead.ts'
import type { ServerContext } from './server-context.ts'

/** The event id after a permanent failure. An EventSource reconnects after every end of stream until it gets 204. */
const endId = 'end'
/** A shorter answer is copied into its message, because one write is cheaper than three. */
const sharedLengthMin = 4096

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
  const joinWatchers = createSharedAnswers()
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
    const answers = joinWatchers(name, question, parameters)
    running.add(stop)
    try {
      const updates = readAhead(node.watchJson(name, question, parameters, options)[Symbol.asyncIterator]())
      // Errors before the first answer determine the HTTP status.
      await updates.started
      stop.signal.throwIfAborted()
      if (request.method === 'HEAD') return reply.headers(streamHeaders(eventStream)).send()
      await stream(beginStream(reply, streamHeaders(eventStream), 'watch', node), {
        reportsHistory: history !== undefined,
        updates,
        answers,
        stop,
        log: context.log,
        toErrorBody: error => context.errorBodyFor(request, error),
        checkAccess: () => callerOf(request).check('query', { about: { name, question } }),
        checkReadiness: createReadinessCheck(node),
      })
    } finally {
      running.delete(stop)
      answers.leave()
      stop.abort()
    }
  })
}

interface Stream {
  /** False for a client that has not asked for `event: history`, and may take any message for an answer. */
  readonly reportsHistory: boolean
  readonly updates: ReadAhead<JsonUpdate>
  readonly answers: AnswerSharing
  /** Ends the watch. The client gets the reason as its error. */
  readonly stop: AbortController
  readonly log: Log
  toErrorBody(error: unknown): ErrorBody
  /** Runs before each message, because the permissions of an access token can change. */
  checkAccess(): void
  checkReadiness(): void
}

async function stream(response: ClientStream, from: Stream): Promise<void> {
  const { updates, stop } = from
  const { signal } = stop
  const heartbeat = setInterval(() => {
    try {
      from.checkReadiness()
      if (response.isFlushed) response.write(':\n\n')
    } catch (error) {
      stop.abort(error)
    }
  }, streamHeartbeatMs)
  try {
    let isHistoryDue = from.reportsHistory
    for (let next = await updates.next(); next.done !== true; next = await updates.next()) {
      from.checkAccess()
      const { json, token, isChanged, history, isReset } = next.value
      if (isHistoryDue) response.write(`event: history\ndata: ${JSON.stringify({ history, isReset })}\n\n`)
      isHistoryDue = false
      if (!isChanged) response.write(`event: token\nid: ${token}\ndata: {}\n\n`)
      else writeAnswer(response, `id: ${token}\n`, json, from.answers)
      // While the socket is full, newer answers replace each other in the watch.
      await response.flushed(signal)
    }
    signal.throwIfAborted()
  } catch (thrown) {
    const error: unknown = signal.aborted ? signal.reason : thrown
    if (!isGlynError(error)) from.log.warn({ err: error }, 'a live query failed')
    const body = from.toErrorBody(error)
    const id = body.retryable ? '' : `id: ${endId}\n`
    response.write(`event: failure\n${id}data: ${JSON.stringify({ error: body })}\n\n`)
  } finally {
    clearInterval(heartbeat)
    response.end()
  }
}

/** `fields` are the lines of the event that precede its data. */
function writeAnswer(response: ClientStream, fields: string, json: string, answers: AnswerSharing): void {
  const parts =
    json.length < sharedLengthMin
      ? [`${fields}data: ${json}\n\n`]
      : [`${fields}data: `, answers.share(json).bytes(), '\n\n']
  for (const part of parts) response.write(part)
}
