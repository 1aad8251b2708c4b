// Routes of one aggregate: execute a command, read the history.

import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { type parseBatchRequest, parseCommandRequest } from '../api/command-request.ts'
import { callTimeoutMs } from '../api/glyn-node.ts'
import { endMark, ndjson, prefers } from '../api/media-types.ts'
import type { CommandUnderWay, NodeApi } from '../api/node-api.ts'
import { statusOfRejection } from '../api/status-of-error.ts'
import { GlynError, hasCode, toErrorBody } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { acceptLossCommand } from '../core/lost-events.ts'
import type { Outcome } from '../core/outcome.ts'
import { isTraceparent } from '../platform/tracing.ts'
import { createCallSignal } from './call-signal.ts'
import { type Caller, callerOf, signed } from './callers.ts'
import { parsePositive } from './parse-parameter.ts'
import type { ServerContext } from './server-context.ts'

/** The number of events read per page while a history is streamed. */
const pageEvents = 500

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
    const signal = createCallSignal(reply)
    const pages = readPages(context.node(), { type, id, from, limit, timeoutMs, signal })
    // The first page determines the HTTP status. A later failure can only truncate the response.
    const first = await pages.next()
    const lines = writeLines(first, pages)
    reply.type(ndjson)
    if (!prefers(request.headers['prefer'], endMark.preference)) return reply.send(Readable.from(lines))
    reply.header('preference-applied', endMark.preference)
    return reply.send(Readable.from(withEndMark(lines)))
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
}

/** Returns the header if it is valid, and otherwise undefined. */
export function traceparentOf({ headers: { traceparent } }: FastifyRequest): string | undefined {
  return typeof traceparent === 'string' && isTraceparent(traceparent) ? traceparent : undefined
}

/** Executes a single or batched command, and counts its result in the metrics. */
export async function executeCommand(
  { stallWatch, node, metrics }: Pick<ServerContext, 'stallWatch' | 'node' | 'metrics'>,
  { type, id, command, data, metadata, ...options }: ReturnType<typeof parseBatchRequest>,
  { caller, traceparent, signal, before }: CommandOrigin,
): Promise<Outcome> {
  let asked: NodeApi | undefined
  try {
    stallWatch.refuseLate(options.timeoutMs ?? callTimeoutMs)
    asked = node()
    if (command === acceptLossCommand) caller.check('operate', { about: {} })
    const all = traceparent === undefined ? metadata : { traceparent, ...metadata }
    const signedOptions = { ...options, metadata: signed(all, caller), signal }
    const input = [type, id, { type: command, data }, signedOptions] as const
    let outcome: Outcome
    if (before !== undefined && asked.executeNext !== undefined)
      outcome = await asked.executeNext(before, ...input)
    else {
      await before?.settled
      outcome = await asked.execute(...input)
    }
    metrics.countCommand(outcome.type)
    return outcome
  } catch (error) {
    metrics.countCommand('failed')
    if (asked === undefined) metrics.countRefused(error)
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
  },
): AsyncGenerator<readonly EventEnvelope[], void> {
  let fromSequence = range.from
  let rest = range.limit
  const { timeoutMs } = range
  const until = timeoutMs === undefined ? null : performance.now() + timeoutMs
  while (rest > 0) {
    const limit = Math.min(rest, pageEvents)
    const events = await node.loadEvents(range.type, range.id, {
      fromSequence,
      limit,
      ...(until === null ? {} : { timeoutMs: Math.max(1, Math.ceil(until - performance.now())) }),
      signal: range.signal,
    })
    yield events
    if (events.length < limit) return
    fromSequence = (events.at(-1)?.sequence ?? 0) + 1
    rest -= events.length
  }
}

async function* writeLines(
  first: IteratorResult<readonly EventEnvelope[], void>,
  pages: AsyncGenerator<readonly EventEnvelope[], void>,
): AsyncGenerator<string> {
  if (first.done === true) return
  yield toLines(first.value)
  for await (const page of pages) yield toLines(page)
}

const toLines = (events: readonly EventEnvelope[]): string =>
  events.map(event => `${JSON.stringify(event)}\n`).join('')

async function* withEndMark(lines: AsyncGenerator<string>): AsyncGenerator<string> {
  try {
    yield* lines
  } catch (error) {
    yield `${JSON.stringify({ error: toErrorBody(error) })}\n`
    return
  }
  yield `${endMark.line}\n`
}
