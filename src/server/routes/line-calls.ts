// Bidirectional NDJSON calls of any length. Responses are streamed while request lines still arrive.

import type { FastifyInstance, FastifyRequest } from 'fastify'
import { inOrder, ndjson, prefers, streamHeaders, streamHeartbeatMs } from '../../api/http/media-types.ts'
import { readLineGroups } from '../../api/input/read-lines.ts'
import type { CommandUnderWay, NodeApi } from '../../api/node-api.ts'
import type { About } from '../../core/access/rights.ts'
import { type ErrorBody, fromErrorBody } from '../../core/errors.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { limits } from '../../core/limits.ts'
import { createItemCheck } from '../access/access.ts'
import { type Caller, callerOf } from '../access/callers.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { paced } from '../users/user-input.ts'
import { createStreamSignal } from '../users/user-streams.ts'
import { traceparentOf } from './aggregate-routes.ts'
import { createKeyedScheduler } from './keyed-scheduler.ts'

/** The number of lines per connection that are processed concurrently. It is enough to fill group commits. */
const runningMax = 1024
/** Reading pauses when this many lines of a connection await their response. */
const heldMax = 4096
/** The number of commands per aggregate in flight, if the node supports pipelining. */
const perLaneMax = 256

/**
 * A client re-encodes its input, and JSON inside JSON may double in length. The limit is generous because the node
 * refuses an oversized entry individually, while an unreadable line ends the whole call.
 */
const lineBytesMax = 2 * limits.entryBytesMax + 64 * 1024

/** What one line asks for. */
export interface LineCall {
  /** The key of the response line. */
  readonly key: string | number
  /** The target for which the caller needs the route's permission. */
  readonly about: About
  /** Lines in the same lane are processed in order. */
  readonly lane: string
  /** Enables pipelining. If omitted, the next line of the lane waits for this response. */
  readonly commandId?: string
  /** Returns the response, and handles its own errors. */
  readonly run: (call: {
    readonly node: NodeApi
    readonly caller: Caller
    readonly traceparent: string | undefined
    readonly signal: AbortSignal
    readonly before: CommandUnderWay | undefined
    /** Identifies the request, if it prefers `inOrder`. */
    readonly list: object | undefined
    /** Returns what the caller may see of an error. */
    errorBodyOf(error: unknown): ErrorBody
  }) => Promise<object>
}

/**
 * `POST path`: answers each request line with one line, in order of completion. An unreadable line ends the call with
 * `{"key":null,"error"}` after the lines in flight. A stopping server answers what it has read, and ends the call.
 */
export function addLineRoute(
  app: FastifyInstance,
  context: ServerContext,
  route: {
    readonly path: string
    /** Each line has its `commandId`. */
    readonly hasCommands?: boolean
    readonly parse: (line: string, lineNumber: number) => LineCall
  },
): void {
  // The body is read by the route, line by line.
  if (!app.hasContentTypeParser(ndjson))
    app.addContentTypeParser(ndjson, (_request, _payload, done) => done(null))

  app.post(route.path, async (request, reply) => {
    const node = context.node()
    const signal = createCallSignal(reply)
    const caller = callerOf(request)
    // A user who loses access still gets the outcomes of the lines in flight.
    const access = caller.session === undefined ? signal : createStreamSignal(reply, caller.checkToken)
    const isStrict = prefers(request.headers['prefer'], inOrder)
    const applied = isStrict ? { 'preference-applied': inOrder } : {}
    const response = beginStream(reply, { ...streamHeaders(ndjson), ...applied }, 'batch', node)
    reply.raw.flushHeaders()
    const answers = createAnswerWriter(response, signal)
    try {
      const body = request.raw.iterator({ destroyOnReturn: false })
      const lines = readLineGroups(
        caller.session === undefined ? body : paced(body, caller.session, access),
        Math.min(lineBytesMax, caller.session?.current().limits.bodyBytes ?? lineBytesMax),
      )
      await runLines(lines, { node, request, context, answers, signal, access, isStrict, ...route })
    } catch (error) {
      if (!signal.aborted) context.log.warn({ err: error }, `${route.path}: the call ended early`)
    } finally {
      answers.close()
    }
  })
}

async function runLines(
  groups: AsyncGenerator<string[]>,
  call: {
    readonly node: NodeApi
    readonly request: FastifyRequest
    readonly context: ServerContext
    readonly answers: AnswerWriter
    readonly signal: AbortSignal
    /** Aborted when no further lines may be read. */
    readonly access: AbortSignal
    readonly isStrict: boolean
    readonly hasCommands?: boolean
    readonly parse: (line: string, lineNumber: number) => LineCall
  },
): Promise<void> {
  const { node, request, context, answers, signal } = call
  const caller = callerOf(request)
  const traceparent = traceparentOf(request)
  const errorBodyOf = (error: unknown): ErrorBody => context.errorBodyFor(request, error)
  const list = call.isStrict ? request : undefined
  const checkItem = createItemCheck(request, context.callers)
  /** Returns the error response for an unauthorised line, or null. */
  const refuse = async ({ key, about }: LineCall): Promise<object | null> => {
    try {
      await checkItem(about)
      return null
    } catch (error) {
      context.audit.refused(request, error)
      return { key, error: errorBodyOf(error) }
    }
  }
  // A user's lines could otherwise occupy all of that user's turns while their predecessor waits for one.
  const isPipelined =
    call.hasCommands === true && node.executeNext !== undefined && caller.session === undefined
  const perKeyMax = isPipelined ? perLaneMax : 1
  const scheduler = createKeyedScheduler({ runningMax, heldMax, perKeyMax })
  const inTurn = chainByLane(call.isStrict)
  let lineNumber = 0
  const stop = AbortSignal.any([call.access, context.closing])
  /** Waits for lines in flight, unless the caller has disconnected. */
  const finish = (): Promise<unknown> => orAborted(scheduler.idle(), signal)
  try {
    for (;;) {
      const group = await orAborted(groups.next(), stop)
      if (group === 'aborted' || group.done === true) break
      for (const line of group.value) {
        lineNumber += 1
        if (line.trim() === '') continue
        const asked = call.parse(line, lineNumber)
        const work = async (before: CommandUnderWay | undefined): Promise<object> =>
          (await refuse(asked)) ??
          (await asked.run({ node, caller, traceparent, signal, before, list, errorBodyOf }))
        await scheduler.add(asked.lane, async () => answers.write(await inTurn(asked, work)))
      }
    }
    if (!signal.aborted) call.access.throwIfAborted()
    await finish()
  } catch (error) {
    await finish()
    await answers.write({ key: null, error: errorBodyOf(error) })
  }
}

/** Passes each command its predecessor in the lane. For `isStrict`, see `inOrder`. */
function chainByLane(isStrict: boolean) {
  const last = new Map<string, CommandUnderWay>()
  return (
    { lane, commandId }: LineCall,
    work: (before: CommandUnderWay | undefined) => Promise<object>,
  ): Promise<object> => {
    if (commandId === undefined) return work(undefined)
    const before = last.get(lane)
    const answer = work(before)
    const settled = answer.then(async found => {
      const error = 'error' in found ? fromErrorBody(found.error as ErrorBody) : undefined
      // An invalid command fails without waiting for its predecessor, but its successor must wait.
      if (error !== undefined) await before?.settled
      if (isStrict && error?.retryable === true) throw error
      if (last.get(lane) === own) last.delete(lane)
    })
    // The next command in the lane handles the rejection.
    settled.catch(() => {})
    const own = { commandId, settled }
    last.set(lane, own)
    return answer
  }
}

/** Returns the caller's key, or the line number. */
export const lineKeyOf = (value: unknown, lineNumber: number): string | number => {
  const { key } = value as { key?: unknown }
  return typeof key === 'string' || typeof key === 'number' ? key : lineNumber
}

/** Unlike `Promise.race` with a long-lived promise, this does not leak a listener per wait. */
function orAborted<Value>(wait: Promise<Value>, signal: AbortSignal): Promise<Value | 'aborted'> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve('aborted')
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort, { once: true })
    wait.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}

interface AnswerWriter {
  write(answer: object): Promise<void>
  close(): void
}

/** Batches the responses of one event loop turn into one write, and applies backpressure. */
function createAnswerWriter(response: ClientStream, signal: AbortSignal): AnswerWriter {
  let lines = ''
  let drained: Promise<void> = Promise.resolve()
  const flush = (): void => {
    if (lines === '') return
    const text = lines
    lines = ''
    const isWaiting = !response.isFlushed
    response.write(text)
    // A disconnect rejects the wait. The call's signal then ends the call.
    if (!isWaiting) drained = response.flushed(signal).catch(() => {})
  }
  // An empty line is a heartbeat.
  const heartbeat = setInterval(() => {
    if (!response.isFlushed) return
    lines += '\n'
    flush()
  }, streamHeartbeatMs)
  return {
    async write(answer) {
      if (lines === '') setImmediate(flush)
      lines += `${stringifyStored(answer)}\n`
      await drained
    },
    close() {
      clearInterval(heartbeat)
      flush()
      response.end()
    },
  }
}
