// Serves a live query as server-sent events.
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseJson } from '../../api/commands/command-request.ts'
import { eventStream, streamHeaders } from '../../api/http/media-types.ts'
import { watchOperations, watchRoute } from '../../api/operations/watch-operations.ts'
import { createSharedAnswers } from '../../api/streams/shared-answers.ts'
import type { JsonUpdate } from '../../api/streams/watch-api.ts'
import type { Cancel } from '../../core/clock.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { readParameters } from './call-routes.ts'
import { openWatch } from './open-watch.ts'
import { addSharedWatchRoute } from './shared-watch-route.ts'
import {
  createRunningWatches,
  describeFailure,
  type Frame,
  keepAlive,
  roomIn,
  writeAnswer,
} from './watch-stream.ts'

/** The event id after a permanent failure. An EventSource reconnects after every end of stream until it gets 204. */
const endId = 'end'
/** Ends the watch of a HEAD request, which only checks that there is a first answer. */
const headAnswered = Symbol('HEAD is answered')

const frame: Frame = ({ token }) => [`id: ${token}\ndata: `, '\n\n']

interface WatchRequest {
  readonly Params: { readonly name: string; readonly question: string }
}

interface SentOptions {
  readonly after?: string
  readonly history?: string
  readonly timeoutMs?: number
  readonly failover?: boolean
  readonly written?: string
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
        written: sent.written,
        signal: stop.signal,
        ...(timeoutMs === undefined ? {} : { timeoutMs }),
      }
      const answers = joinWatchers(name, question, parameters)
      /** It begins with the first answer, because an earlier error determines the HTTP status. */
      let response: ClientStream | undefined
      let stopHeartbeat: Cancel | undefined
      function write(update: JsonUpdate): void {
        const { token, isChanged, isReset } = update
        if (response === undefined) {
          response = beginStream(reply, streamHeaders(eventStream), 'watch', node)
          stopHeartbeat = keepAlive(response, node, stop)
          // A client that has not asked for this event may take any message for an answer.
          if (history !== undefined)
            response.write(
              `event: history\ndata: ${JSON.stringify({ history: update.history, isReset })}\n\n`,
            )
        }
        if (!isChanged) response.write(`event: token\nid: ${token}\ndata: {}\n\n`)
        else writeAnswer(response, frame, update, answers)
      }
      try {
        const room = () => response && roomIn(response, options.signal)
        const writer = { room, write: request.method === 'HEAD' ? () => stop.abort(headAnswered) : write }
        await openWatch(request, context, { name, question, parameters }, options, writer)
      } catch (thrown) {
        const error = stop.signal.aborted ? stop.signal.reason : thrown
        if (error === headAnswered) return void reply.headers(streamHeaders(eventStream)).send()
        if (response === undefined) throw error
        const body = describeFailure(request, context, error)
        const id = body.retryable ? '' : `id: ${endId}\n`
        response.write(`event: failure\n${id}data: ${JSON.stringify({ error: body })}\n\n`)
      } finally {
        stopHeartbeat?.()
        response?.end()
        answers.leave()
      }
    })
    return reply
  })
}
