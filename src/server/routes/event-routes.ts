// Streams committed events as resumable server-sent events.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { eventStream, streamHeaders, streamHeartbeatMs } from '../../api/http/media-types.ts'
import { fromSent, streamParameters } from '../../api/streams/subscribe-options.ts'
import type { About } from '../../core/access/rights.ts'
import { InvariantError } from '../../core/assert.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import type { EventBatch, EventEnvelope } from '../../core/events/event.ts'
import type { SubscriptionFilter } from '../../core/events/event-filter.ts'
import { historySuffix, parseCursor, splitHistory } from '../../core/history/event-cursor.ts'
import { isRegroupedSince } from '../../core/history/history-identity.ts'
import { parseToken } from '../../core/history/token.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { type Caller, callerOf, historyFor } from '../access/callers.ts'
import type { Pending } from '../access/pending.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { type ReadAhead, readAhead } from '../streams/read-ahead.ts'
import { streamTurns } from '../streams/stream-turns.ts'
import { authorize } from '../users/user-caller.ts'
import { createStreamSignal } from '../users/user-streams.ts'
import { parseBoolean, parseParameter } from './parse-parameter.ts'

type Query = Readonly<Record<string, string | readonly string[] | undefined>>

/** After how long a browser opens a lost stream again. */
const reconnectMs = 1000
/** The event id that marks a finished stream for a browser. */
const endId = 'end'

export function addEventRoutes(app: FastifyInstance, context: ServerContext): void {
  app.get<{ readonly Querystring: Query }>('/v1/events', async (request, reply) => {
    const lastId = request.headers['last-event-id']?.toString()
    // An EventSource reconnects after every end of stream until it gets 204.
    if (lastId === endId) return reply.code(204).send()
    const node = context.node()
    const isForBrowser = parseBoolean('browser', request.query['browser']?.toString())
    const options = readOptions(request.query)
    const { until, filter = {} } = options
    if (until !== undefined && until !== 'now') checkUntil(until)
    const caller = callerOf(request)
    const checkUser = caller.session === undefined ? undefined : userCheckOf(caller, options)
    const maySee = checkUser === undefined ? eventsFor(caller, filter) : 'all'
    await checkUser?.()
    const from = lastId ?? options.from ?? 'start'
    const isCursor = from !== 'start' && from !== 'now'
    if (isCursor) parseToken(parseCursor(from).token)
    const signal = AbortSignal.any([context.closing, createStreamSignal(reply, () => checkUser?.())])
    const events = node.subscribe({ ...options, from, signal })
    const isTranslated = isCursor && events.history !== options.history
    const begin = isCursor && !isTranslated ? splitHistory(from).cursor : events.token()
    const batches = events.batches?.()[Symbol.asyncIterator]()
    if (batches === undefined) throw new InvariantError('only a node serves streams, and it has batches')
    const ahead = readAhead(batches)
    // An invalid request fails at once, and determines the HTTP status.
    await Promise.race([ahead.started, nextTurn()])
    if (request.method === 'HEAD') {
      batches.return?.().catch(() => {})
      return reply.headers(streamHeaders(eventStream)).send()
    }
    const ready = {
      history: options.history === undefined ? undefined : historyFor(caller, events.history),
    }
    const response = beginStream(reply, streamHeaders(eventStream), 'subscription', node)
    await stream(response, {
      batches,
      ahead,
      begin,
      suffix: suffixFor(options.history, events.history),
      maySee,
      checkUser,
      ready,
      isForBrowser,
      signal,
      context,
      request,
    })
  })
}

/** Event ids name their history if the one in the URL is from before a regrouping. */
const suffixFor = (requested: string | undefined, current: string | undefined): string =>
  current !== undefined && isRegroupedSince(requested, current) ? historySuffix(current) : ''

/** Returns the check of a user's stream. Throws FORBIDDEN. */
function userCheckOf(
  caller: Caller,
  { filter = {}, order }: ReturnType<typeof fromSent>,
): () => Pending<void> {
  const { aggregateTypes: [type, other] = [], aggregateId: id } = filter
  // A wider stream scans the events of all tenants, and the global order makes the cluster write barriers.
  if (type === undefined || other !== undefined || id === undefined || order !== undefined)
    throw new GlynError(
      'FORBIDDEN',
      'a user may follow only one aggregate in a stream. Set aggregateType and aggregateId, and omit order',
    )
  return () => authorize(caller, 'events', { type, id })
}

function checkUntil(until: string): void {
  try {
    parseToken(until)
  } catch (cause) {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `until is ${JSON.stringify(until)}; allowed: now, or a position token`,
      {
        cause,
      },
    )
  }
}

/** Parses the options. The subscription validates their combination. */
function readOptions(query: Query): ReturnType<typeof fromSent> {
  const parsed = streamParameters.flatMap(parameter => {
    const value = query[parameter.name]
    return value === undefined ? [] : [[parameter.option, parseParameter(parameter, value)]]
  })
  return fromSent(Object.fromEntries(parsed))
}

async function stream(
  response: ClientStream,
  from: {
    readonly batches: AsyncIterator<EventBatch>
    readonly ahead: ReadAhead<EventBatch>
    readonly begin: string
    /** Ends every event id. */
    readonly suffix: string
    readonly maySee: MaySee
    /** Undefined unless the caller is a user. */
    readonly checkUser: (() => Pending<void>) | undefined
    readonly ready: object
    readonly isForBrowser: boolean
    readonly signal: AbortSignal
    readonly context: ServerContext
    readonly request: FastifyRequest
  },
): Promise<void> {
  const { batches, begin, suffix, maySee, checkUser, isForBrowser, signal } = from
  /** The last cursor that was sent. The stream may be further ahead, because a filter can exclude every event. */
  let sentCursor = begin
  let newest: EventBatch | undefined
  const cursorMessage = (): string => {
    if (newest === undefined || newest.end === sentCursor) return ''
    sentCursor = newest.end
    return `event: place\nid: ${sentCursor}${suffix}\ndata: {}\n\n`
  }
  /** A user's client must learn why its stream ends, so that it renews the JWT or gives up. */
  const hasLostAccess = (): boolean =>
    checkUser !== undefined && !from.context.closing.aborted && !from.request.raw.socket.destroyed
  function beat(): void {
    // The cursor moves with the writes of others, which a user must not see.
    if (response.isFlushed) response.write((checkUser === undefined && cursorMessage()) || ':\n\n')
  }
  const heartbeat = setInterval(() => streamTurns.add(beat), streamHeartbeatMs)
  try {
    const retry = isForBrowser ? `retry: ${reconnectMs}\n` : ''
    response.write(
      `event: ready\nid: ${begin}${begin && suffix}\n${retry}data: ${JSON.stringify(from.ready)}\n\n`,
    )
    for (let next = await from.ahead.next(); next.done !== true; next = await batches.next()) {
      newest = next.value
      const { events, places, form } = maySee === 'all' ? next.value : only(next.value, maySee)
      const last = places.at(-1)
      if (last === undefined) continue
      if (checkUser !== undefined) await checkUser()
      sentCursor = last
      // Readers of the same batch share one serialisation, so a thousand cost little more than one.
      response.write(form(`server-sent events${suffix}`, () => toMessages({ events, places }, suffix)))
      await response.flushed(signal)
    }
    const end = isForBrowser ? `id: ${endId}\n` : ''
    if (!signal.aborted) response.write(`${cursorMessage()}event: end\n${end}data: {}\n\n`)
    else if (hasLostAccess()) throw signal.reason
  } catch (thrown) {
    if (!signal.aborted || hasLostAccess()) {
      const error: unknown = signal.aborted ? signal.reason : thrown
      if (checkUser === undefined || !isGlynError(error))
        from.context.log.warn({ err: error }, 'a stream of events failed')
      const body = from.context.errorBodyFor(from.request, error)
      // An EventSource uses `error` for lost connections, and reconnects after each.
      const name = isForBrowser ? 'failure' : 'error'
      const id = isForBrowser && !body.retryable ? `id: ${endId}\n` : ''
      response.write(`event: ${name}\n${id}data: ${JSON.stringify({ error: body })}\n\n`)
    }
  } finally {
    clearInterval(heartbeat)
    response.end()
    await batches.return?.()
  }
}

/** Selects the events that the reader may see. */
type MaySee = 'all' | ((event: EventEnvelope) => boolean)

/** Throws FORBIDDEN if the filter matches nothing that the caller may see. */
function eventsFor(caller: Caller, { aggregateTypes, aggregateId }: SubscriptionFilter): MaySee {
  const wanted: readonly About[] = (aggregateTypes ?? [undefined]).map(type => ({
    ...(type === undefined ? {} : { type }),
    ...(aggregateId === undefined ? {} : { id: aggregateId }),
  }))
  for (const about of wanted) caller.check('events', { about, isPart: true })
  if (wanted.every(about => caller.may('events', about))) return 'all'
  return ({ aggregate }) => caller.may('events', { type: aggregate.type, id: aggregate.id })
}

function only(batch: EventBatch, maySee: (event: EventEnvelope) => boolean): Omit<EventBatch, 'end'> {
  const seen = batch.events.map(maySee)
  return {
    events: batch.events.filter((_, at) => seen[at]),
    places: batch.places.filter((_, at) => seen[at]),
    form: (_, make) => make(),
  }
}

const toMessages = ({ events, places }: Pick<EventBatch, 'events' | 'places'>, suffix: string): Buffer =>
  Buffer.from(
    events.map((event, at) => `id: ${places[at]}${suffix}\ndata: ${stringifyStored(event)}\n\n`).join(''),
  )
