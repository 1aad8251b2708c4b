// Serves many live queries in one response, because a browser opens only six connections to a host. The node keeps nothing
// between requests: a client whose watches change sends the whole list again, to any node.

import { setMaxListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseJson } from '../../api/commands/command-request.ts'
import { eventStream, streamHeaders } from '../../api/http/media-types.ts'
import { requests } from '../../api/requests/requests.ts'
import type { AnswerSharing, JoinWatchers } from '../../api/streams/shared-answers.ts'
import { type RequestedWatch, sharedWatchRoute } from '../../api/streams/shared-watch-protocol.ts'
import type { JsonUpdate } from '../../api/streams/watch-api.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { pause, realTimers } from '../../time/waiting.ts'
import { callerOf } from '../access/callers.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { endUserOf } from '../users/user-requests.ts'
import { openWatch } from './open-watch.ts'
import {
  describeFailure,
  type Frame,
  keepAlive,
  type RunningWatches,
  roomIn,
  writeAnswer,
} from './watch-stream.ts'

/** A client's new request can overtake the end of its previous one, whose watches still count against the limits. */
const roomRetries = 5
const roomRetryMs = 200

/** Each watch runs its question at the start, so this many count as one request of a user. */
const watchesPerRequest = 10

interface SharedStream {
  /** The watches from this index on are refused. */
  readonly watchesMax: number
  readonly request: FastifyRequest
  readonly response: ClientStream
  /** Ends all watches. The client gets the reason as the error of the stream. */
  readonly stop: AbortController
}

const beginMessage = ({ token, history, isReset }: JsonUpdate, watch: number): string =>
  `data: ${JSON.stringify({ watch, token, history, isReset }).slice(0, -1)}`

const frame: Frame = (update, answers, watch) => [
  `${beginMessage(update, watch)},"digest":"${answers.share(update.json).digest()}","answer":`,
  '}\n\n',
]

export function addSharedWatchRoute(
  app: FastifyInstance,
  context: ServerContext,
  { running, joinWatchers }: { readonly running: RunningWatches; readonly joinWatchers: JoinWatchers },
): void {
  /** Never throws, because a failure ends only its own watch. */
  async function serve(wanted: RequestedWatch, watch: number, shared: SharedStream): Promise<void> {
    const { request, response, stop } = shared
    const { signal } = stop
    const { name, question, after = '', history, timeoutMs } = wanted
    let answers: AnswerSharing | undefined
    try {
      if (watch >= shared.watchesMax)
        throw new GlynError(
          'OVERLOADED',
          `a ${endUserOf(request)} may have ${shared.watchesMax} watches open on a node. End some of them`,
          { details: { limit: 'watches' } },
        )
      // The watch itself checks that the parameters are an object.
      const parameters = parseJson(wanted.parameters ?? '{}', 'parameters') as Record<string, unknown>
      const sharing = joinWatchers(name, question, parameters)
      answers = sharing
      // A watch that has an answer learns of later commands through `after`.
      const written = wanted.digest === undefined ? request.headers['prefer']?.toString() : undefined
      const options = { after, history, written, failover: true, signal, ...(timeoutMs && { timeoutMs }) }
      let sentDigest = wanted.digest
      let retries = roomRetries
      function write(update: JsonUpdate): void {
        // Opening it again with the same `after` could yield an older answer.
        retries = 0
        const digest = sharing.share(update.json).digest()
        if (digest === sentDigest) response.write(`${beginMessage(update, watch)}}\n\n`)
        else writeAnswer(response, frame, update, sharing, watch)
        sentDigest = digest
      }
      const writer = { room: () => roomIn(response, signal), write }
      for (; ; retries -= 1) {
        await openWatch(request, context, { name, question, parameters }, options, writer).catch(error => {
          if (retries === 0 || !hasCode(error, 'OVERLOADED')) throw error
        })
        await pause(realTimers, roomRetryMs, signal)
      }
    } catch (error) {
      // Expired credentials concern the request, and the client renews them for all watches. A visitor has none.
      if (hasCode(error, 'UNAUTHORIZED') && endUserOf(request) !== 'visitor') stop.abort(error)
      if (signal.aborted) return
      context.audit.refused(request, error)
      // A client adds the tokens of its own writes to `after` until it sees a reset.
      const isReset = hasCode(error, 'HISTORY_TRUNCATED') || undefined
      response.write(
        `data: ${JSON.stringify({ watch, error: describeFailure(request, context, error), isReset })}\n\n`,
      )
    } finally {
      answers?.leave()
    }
  }

  /**
   * A user's watches start one by one at that user's rate, so that other requests are served in between. Those for which the
   * page has no answer yet come first.
   */
  async function serveAll(watches: readonly RequestedWatch[], shared: SharedStream): Promise<void> {
    const { session } = callerOf(shared.request)
    const { signal } = shared.stop
    const rank = ({ digest }: RequestedWatch): number => Number(session !== undefined && digest !== undefined)
    const served: Promise<void>[] = []
    try {
      for (const [index, watch] of [...watches.entries()].sort(([, a], [, b]) => rank(a) - rank(b))) {
        if (session !== undefined && index < shared.watchesMax) {
          const waitMs = session.charge('watchStarts', 1)
          await (waitMs > 0 ? pause(realTimers, waitMs, signal) : nextTurn())
        }
        if (signal.aborted) break
        served.push(serve(watch, index, shared))
      }
    } catch (error) {
      shared.stop.abort(error)
    }
    await Promise.all(served)
  }

  app.post(sharedWatchRoute, async (request, reply) => {
    const watches = readWatches(request.body)
    const watchesMax = chargeUser(request, watches.length)
    await running.run(reply, async stop => {
      const node = context.node()
      // Every watch listens to this signal.
      setMaxListeners(0, stop.signal)
      const response = beginStream(reply, streamHeaders(eventStream), 'watch', node)
      const stopHeartbeat = keepAlive(response, node, stop)
      // The comment sends the headers, although the first answer may take long.
      response.write(':\n\n')
      await serveAll(watches, { request, response, stop, watchesMax })
      stopHeartbeat()
      if (stop.signal.aborted) {
        const error = describeFailure(request, context, stop.signal.reason)
        response.write(`event: failure\ndata: ${JSON.stringify({ error })}\n\n`)
      }
      response.end()
    })
  })
}

/** Counts the watches against a user's rate, and returns how many the caller may have. Throws OVERLOADED. */
function chargeUser(request: FastifyRequest, count: number): number {
  const { session } = callerOf(request)
  if (session === undefined) return count
  const { watches, burst } = session.current().limits
  // A cost above the burst could never be paid. The request itself has already been counted.
  const cost = Math.min(Math.ceil(Math.min(count, watches) / watchesPerRequest), burst)
  for (let paid = 1; paid < cost; paid += 1) session.countRequest()
  return watches
}

function readWatches(body: unknown): readonly RequestedWatch[] {
  const { data, error } = requests.WatchList.safeParse(body)
  if (data !== undefined) return data.watches
  const [{ path = [], message = '' } = {}] = error.issues
  throw new GlynError('INVALID_ARGUMENT', `${path.join('.') || 'the body'} is not valid: ${message}`)
}
