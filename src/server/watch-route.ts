// Serves a live query as server-sent events.
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseJson } from '../api/command-request.ts'
import { eventStream, streamHeaders } from '../api/media-types.ts'
import type { NodeApi } from '../api/node-api.ts'
import { type AnswerSharing, createSharedAnswers } from '../api/shared-answers.ts'
import type { JsonUpdate } from '../api/watch-api.ts'
import { watchOperations, watchRoute } from '../api/watch-operations.ts'
import type { ErrorBody } from '../core/errors.ts'
import { beginStream } from './begin-stream.ts'
import { readParameters } from './call-routes.ts'
import type { ClientStream } from './client-stream.ts'
import { openWatch } from './open-watch.ts'
import { type ReadAhead, readAhead } from './read-ahead.ts'
import type { ServerContext } from './server-context.ts'
import { addSharedWatchRoute } from './shared-watch-route.ts'
import { createRunningWatches, describeFailure, keepAlive, writeAnswer } from './watch-stream.ts'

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
  const running = createRunningWatches(context.closing)
  const joinWatchers = createSharedAnswers()
  addSharedWatchRoute(app, context, { running, joinWatchers })

  app.get<WatchRequest>(watchRoute, async (request, reply) => {
    const { name, question } = request.params
    const sent: SentOptions = readParameters(request, known)
    const { 'Last-Event-ID': after = sent.after ?? '', history, timeoutMs, failover = false } = sent
    if (after === endId) return reply.code(204).send()
    await running.run(reply, async stop => {
      const node = context.node()
      const parameters = readWatchParameters(request)
      const options = {
        after,
        history,
        failover,
        signal: stop.signal,
        ...(timeoutMs === undefined ? {} : { timeoutMs }),
      }
      const answers = joinWatchers(name, question, parameters)
      try {
        const watch = openWatch(request, context, { name, question, parameters }, options)
        const updates = readAhead(watch[Symbol.asyncIterator]())
        // Errors before the first answer determine the HTTP status.
        await updates.started
        stop.signal.throwIfAborted()
        if (request.method === 'HEAD') return void reply.headers(streamHeaders(eventStream)).send()
        await stream(beginStream(reply, streamHeaders(eventStream), 'watch', node), {
          reportsHistory: history !== undefined,
          updates,
          answers,
          stop,
          node,
          toErrorBody: error => describeFailure(request, context, error),
        })
      } finally {
        answers.leave()
      }
    })
    return reply
  })
}

interface Stream {
  /** False for a client that has not asked for `event: history`, and may take any message for an answer. */
  readonly reportsHistory: boolean
  readonly updates: ReadAhead<JsonUpdate>
  readonly answers: AnswerSharing
  /** Ends the watch. The client gets the reason as its error. */
  readonly stop: AbortController
  readonly node: NodeApi
  toErrorBody(error: unknown): ErrorBody
}

async function stream(response: ClientStream, from: Stream): Promise<void> {
  const { updates, stop } = from
  const { signal } = stop
  const stopHeartbeat = keepAlive(response, from.node, stop)
  try {
    let isHistoryDue = from.reportsHistory
    for (let next = await updates.next(); next.done !== true; next = await updates.next()) {
      const { json, token, isChanged, history, isReset } = next.value
      if (isHistoryDue) response.write(`event: history\ndata: ${JSON.stringify({ history, isReset })}\n\n`)
      isHistoryDue = false
      if (!isChanged) response.write(`event: token\nid: ${token}\ndata: {}\n\n`)
      else writeAnswer(response, from.answers, { before: `id: ${token}\ndata: `, json, after: '\n\n' })
      // While the socket is full, newer answers replace each other in the watch.
      await response.flushed(signal)
    }
    signal.throwIfAborted()
  } catch (thrown) {
    const body = from.toErrorBody(signal.aborted ? signal.reason : thrown)
    const id = body.retryable ? '' : `id: ${endId}\n`
    response.write(`event: failure\n${id}data: ${JSON.stringify({ error: body })}\n\n`)
  } finally {
    stopHeartbeat()
    response.end()
  }
}
