// Routes of one aggregate: execute a command, read the history.

import type { FastifyInstance, FastifyRequest } from 'fastify'
import { type parseBatchRequest, parseCommandRequest } from '../../api/commands/command-request.ts'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import { endMark, keyPreference, ndjson, prefers } from '../../api/http/media-types.ts'
import { statusOfRejection } from '../../api/http/status-of-error.ts'
import type { CommandUnderWay, ExecuteOptions, NodeApi } from '../../api/node-api.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { type ErrorBody, GlynError, hasCode, toErrorBody } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { acceptLossCommand } from '../../core/history/lost-events.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { checkDetails } from '../../core/json/non-json-values.ts'
import { isTraceparent } from '../../platform/tracing.ts'
import { type Caller, callerOf, signed } from '../access/callers.ts'
import type { Pending } from '../access/pending.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { type ReadAhead, readAhead } from '../streams/read-ahead.ts'
import { authorize, notGranted } from '../users/user-caller.ts'
import { executeAsUser } from '../users/user-commands.ts'
import { createStreamSignal } from '../users/user-streams.ts'
import { parsePositive } from './parse-parameter.ts'

/**
 * A history is streamed in pages, and a stalled client holds one of them. The first page is short, and shows how many
 * events fit into the later ones.
 */
const pageLimits = { firstEvents: 50, eventsMax: 500, bytes: 1024 ** 2 }

interface AggregateParameters {
  Params: { readonly type: string; readonly id: string }
  Querystring: { readonly from?: string; readonly limit?: string; readonly timeoutMs?: string }
}

export function addAggregateRoutes(app: FastifyInstance, context: ServerContext): void {
  app.post<AggregateParameters>('/v1/aggregates/:type/:id/commands', async (request, reply) => {
    const { type, id } = request.params
    const input = parseCommandRequest(request.body, 'the body')
    const condition = readCondition(request, input.expectedSequence)
    const call = { type, id, ...input, ...condition }
    const from = {
      caller: callerOf(request),
      traceparent: traceparentOf(request),
      signal: createCallSignal(reply),
    }
    try {
      const outcome = await executeCommand(context, call, from)
      if (outcome.type === 'rejected') reply.code(statusOfRejection)
      return outcome
    } catch (error) {
      if (condition === undefined || !hasCode(error, 'SEQUENCE_CONFLICT')) throw error
      return reply.code(412).send({ error: toErrorBody(error) })
    }
  })

  app.get<AggregateParameters>('/v1/aggregates/:type/:id/events', async (request, reply) => {
    const { type, id } = request.params
    const from = parsePositive('from', request.query.from) ?? 1
    const limit = parsePositive('limit', request.query.limit) ?? Number.POSITIVE_INFINITY
    const timeoutMs = parsePositive('timeoutMs', request.query.timeoutMs)
    const checkAccess = (): Pending<void> => authorize(callerOf(request), 'events', { type, id })
    const signal = createStreamSignal(reply, checkAccess)
    const node = context.node()
    const { prefer } = request.headers
    const isWanted = prefer?.includes(keyPreference)
      ? ({ key }: EventEnvelope): boolean => key === undefined || prefers(prefer, keyPreference + key)
      : undefined
    const pages = readAhead(readPages(node, { type, id, from, limit, timeoutMs, signal, isWanted }))
    // The first page determines the HTTP status. A later failure can only truncate the response.
    await pages.started
    const hasEndMark = prefers(prefer, endMark.preference)
    const headers = {
      'content-type': ndjson,
      ...(hasEndMark && { 'preference-applied': endMark.preference }),
    }
    const response = beginStream(reply, headers, 'history', node)
    if (request.method === 'HEAD') response.end()
    else
      await sendPages(response, pages, {
        hasEndMark,
        signal,
        errorBodyOf: error => context.errorBodyFor(request, error),
      })
  })
}

/** The context of the request that carried a command. */
export interface CommandOrigin {
  readonly caller: Caller
  /** The `traceparent` header. The command's metadata takes precedence. */
  readonly traceparent: string | undefined
  readonly signal: AbortSignal
  /** The preceding command of the same aggregate, which may be in flight. */
  readonly before?: CommandUnderWay | undefined
  /** The part of its timeout that the command has spent in the intake. */
  readonly waitedMs?: number
}

/** Returns the header if it is valid, and otherwise undefined. */
export function traceparentOf({ headers: { traceparent } }: FastifyRequest): string | undefined {
  return typeof traceparent === 'string' && isTraceparent(traceparent) ? traceparent : undefined
}

/** Executes a single or batched command, and counts its result in the metrics. */
export async function executeCommand(
  { stallWatch, node, metrics }: Pick<ServerContext, 'stallWatch' | 'node' | 'metrics'>,
  { type, id, command, data, metadata, ...options }: ReturnType<typeof parseBatchRequest>,
  { caller, traceparent, signal, before, waitedMs = 0 }: CommandOrigin,
): Promise<Outcome> {
  let asked: NodeApi | undefined
  try {
    const { timeoutMs = callTimeoutMs } = options
    stallWatch.refuseLate(timeoutMs)
    if (waitedMs >= timeoutMs) throw new GlynError('TIMEOUT', 'this attempt timed out before it could start')
    if (waitedMs > 0) options.timeoutMs = Math.ceil(timeoutMs - waitedMs)
    asked = node()
    if (command === acceptLossCommand) caller.check('operate', { about: {} })
    const target = asked
    const { session } = caller
    if (session?.type === 'visitor') throw notGranted(session, 'send commands')
    const execute = async (sent: ExecuteOptions): Promise<Outcome> => {
      const input = [type, id, { type: command, data }, sent] as const
      if (before === undefined || session !== undefined) return await target.execute(...input)
      if (target.executeNext !== undefined) return await target.executeNext(before, ...input)
      await before.settled
      return await target.execute(...input)
    }
    const all = traceparent === undefined ? metadata : { traceparent, ...metadata }
    const outcome = await (session === undefined
      ? execute({ ...options, metadata: signed(all, caller), signal })
      : executeAsUser(
          { caller, session },
          { type, id, command },
          { ...options, metadata: metadata ?? {}, signal, before: before?.settled },
          execute,
        ))
    if (outcome.type === 'rejected') checkDetails({ type }, { type: command }, outcome)
    metrics.countCommand(outcome.type)
    return outcome
  } catch (error) {
    metrics.countCommand('failed', asked === undefined ? error : undefined)
    throw error
  }
}

/**
 * Returns the expected sequence from `If-Match: "7"` or `If-None-Match: *`, or undefined. A tag that a proxy has
 * weakened is accepted, because it still names the sequence.
 */
function readCondition(
  { headers }: FastifyRequest,
  expected: number | undefined,
): { readonly expectedSequence: number } | undefined {
  const { 'if-match': match, 'if-none-match': noneMatch } = headers
  if (match === undefined && noneMatch === undefined) return undefined
  const refuse = (found: string, allowed: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `${found}; allowed: ${allowed}`)
  }
  if (match !== undefined && noneMatch !== undefined)
    return refuse('the request has both If-Match and If-None-Match', 'one of them')
  if (noneMatch !== undefined && noneMatch !== '*')
    return refuse(`If-None-Match is ${noneMatch}`, '*, for an aggregate without events')
  const tag = match === undefined ? '0' : /^(?:W\/)?"(\d{1,15})"$/.exec(match)?.[1]
  if (tag === undefined)
    return refuse(`If-Match is ${match}`, 'the ETag of the aggregate, a sequence in quotes, such as "7"')
  const expectedSequence = Number(tag)
  if (expected !== undefined && expected !== expectedSequence)
    return refuse(`expectedSequence is ${expected}, and the header says ${expectedSequence}`, 'one of them')
  return { expectedSequence }
}

async function* readPages(
  node: NodeApi,
  range: {
    readonly type: string
    readonly id: string
    readonly from: number
    readonly limit: number
    /** The timeout for all pages together. If omitted, each page has the node's default. */
    readonly timeoutMs: number | undefined
    readonly signal: AbortSignal
    readonly isWanted: ((event: EventEnvelope) => boolean) | undefined
  },
): AsyncGenerator<Uint8Array, void> {
  let fromSequence = range.from
  let pageEvents = pageLimits.firstEvents
  let rest = range.limit
  const { timeoutMs, isWanted } = range
  const until = timeoutMs === undefined ? null : performance.now() + timeoutMs
  while (rest > 0) {
    const limit = isWanted === undefined ? Math.min(rest, pageEvents) : pageEvents
    const events = await node.loadEvents(range.type, range.id, {
      fromSequence,
      limit,
      ...(until === null ? {} : { timeoutMs: Math.max(1, Math.ceil(until - performance.now())) }),
      signal: range.signal,
    })
    const lines = events.map(event => `${stringifyStored(event)}\n`)
    const sent = lines.filter((_, at) => isWanted?.(events[at] as EventEnvelope) ?? true).slice(0, rest)
    // An empty line tells the client and proxies that the search continues.
    yield Buffer.from(isWanted !== undefined && sent.length === 0 ? '\n' : sent.join(''))
    if (events.length < limit) return
    fromSequence = (events.at(-1)?.sequence ?? 0) + 1
    rest -= sent.length
    const characters = lines.reduce((sum, { length }) => sum + length, 0)
    pageEvents = Math.min(pageLimits.eventsMax, Math.ceil((limit * pageLimits.bytes) / characters))
  }
}

async function sendPages(
  response: ClientStream,
  pages: ReadAhead<Uint8Array>,
  {
    hasEndMark,
    signal,
    errorBodyOf,
  }: { readonly hasEndMark: boolean; readonly signal: AbortSignal; errorBodyOf(error: unknown): ErrorBody },
): Promise<void> {
  try {
    for (let page = await pages.next(); page.done !== true; page = await pages.next()) {
      response.write(page.value)
      await response.flushed(signal)
    }
    if (hasEndMark) response.write(`${endMark.line}\n`)
  } catch (error) {
    // Without the end mark, only a cut connection tells the client that events are missing.
    if (hasEndMark) response.write(`${JSON.stringify({ error: errorBodyOf(error) })}\n`)
    else response.destroy()
  }
  response.end()
}
