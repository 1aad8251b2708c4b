// Runs the code of a route: it turns messages into a `Request` and a context, and the `Response` into messages.

import { createOwnWrites, type OwnWrites } from '../../api/commands/own-writes.ts'
import { readingOwnWrites } from '../../api/commands/reading-own-writes.ts'
import { type NamedCalls, withDefinitions } from '../../api/glyn-node.ts'
import { checkingArguments } from '../../api/input/call-fields.ts'
import { toJsonCommand } from '../../core/aggregate/command.ts'
import { describeValue } from '../../core/code/check-definition.ts'
import { fromErrorBody, GlynError, isGlynError } from '../../core/errors.ts'
import { checkEncodable } from '../../core/json/json-size.ts'
import { limits } from '../../core/limits.ts'
import { underSpan } from '../../platform/tracing.ts'
import { toErrorText } from '../../plugin/error-text.ts'
import { reportToPreload } from '../../plugin/thread-preload.ts'
import { BodyReceiver, BodySender } from './body-channel.ts'
import { findBodyForm } from './content-coding.ts'
import type { NormalRoute, RouteCalls } from './define-route.ts'
import { decodedAdvice, headersOf, toRequest } from './http-messages.ts'
import { asEndOfRequest, lateAdvice, noteUncaught } from './late-writes.ts'
import { isRefusal } from './route-errors.ts'
import type { Advise, CallName, FromRoute, RequestHead, ToRoute } from './route-messages.ts'

interface Running {
  readonly aborter: AbortController
  readonly upload: BodyReceiver
  readonly download: BodySender
  /** Its signal follows `aborter` only as long as the request is referenced. */
  request?: Request
  reader?: ReadableStreamDefaultReader<unknown>
}

type CallOptions = { readonly signal?: AbortSignal } | undefined

/** Returns the function that receives the messages of the main thread. */
export function createRouteRunner(
  route: NormalRoute,
  post: (message: FromRoute) => void,
  advise: Advise,
): (message: ToRoute) => void {
  const requests = new Map<number, Running>()
  const calls = new Map<number, PromiseWithResolvers<string>>()
  let lastCallId = 0

  /** The main thread answers every call. An aborted one is only abandoned, and ends within its timeout. */
  function callsOf(id: number, isApplication: boolean, writes: OwnWrites): RouteCalls {
    async function call(name: CallName, input: readonly unknown[], all: CallOptions): Promise<unknown> {
      const { signal, ...options } = all ?? {}
      signal?.throwIfAborted()
      checkEncodable(`the arguments of ${name} have`, [input, options], limits.commandBytesMax)
      const json = JSON.stringify([...input, options])
      lastCallId += 1
      const result = Promise.withResolvers<string>()
      calls.set(lastCallId, result)
      post({ type: 'call', id, callId: lastCallId, name, isApplication, json })
      const onAbort = (): void => result.reject(signal?.reason)
      signal?.addEventListener('abort', onAbort)
      try {
        return JSON.parse(await result.promise)
      } catch (error) {
        // The stack must show the line of the route that made the call.
        if (isGlynError(error)) Error.captureStackTrace(error, call)
        throw error
      } finally {
        signal?.removeEventListener('abort', onAbort)
      }
    }
    const { execute, query, loadAggregate } = checkingArguments(
      readingOwnWrites(
        withDefinitions({
          execute: (type, key, command, options) =>
            call('execute', [type, key, toJsonCommand(command)], options),
          query: (name, question, parameters = {}, options) =>
            call('query', [name, question, parameters], options),
          loadAggregate: (type, key, options) => call('loadAggregate', [type, key], options),
        } as NamedCalls),
        writes,
      ),
    )
    return { execute, query, loadAggregate }
  }

  async function run(head: RequestHead, running: Running): Promise<void> {
    const { id, params, user, clientAddress } = head
    try {
      const writes = createOwnWrites()
      const context = {
        params,
        user,
        clientAddress,
        ...callsOf(id, false, writes),
        asApplication: callsOf(id, true, writes),
      }
      running.request = toRequest(head, running.upload, running.aborter.signal)
      await sendResponse(head, running, await route.handle(running.request, context))
      post({ type: 'end', id })
    } catch (error) {
      const code = isGlynError(error) ? error.code : 'INTERNAL'
      if (requests.has(id) && !isRefusal(code)) reportToPreload(error)
      if (requests.has(id) && noteUncaught(error)) advise(lateAdvice, toErrorText(error).stack)
      post({ type: 'failed', id, error: toErrorText(error), code })
    } finally {
      stop(id)
    }
  }

  async function sendResponse(
    { id, method }: RequestHead,
    running: Running,
    response: Response,
  ): Promise<void> {
    if (Object.prototype.toString.call(response) !== '[object Response]' || response.status === 0)
      throw new TypeError(
        `handle returned ${response === undefined ? 'nothing' : describeValue(response)}; allowed: a Response`,
      )
    const reader: Running['reader'] = response.body?.getReader()
    if (reader !== undefined) running.reader = reader
    if (!requests.has(id)) return cancel(reader)
    const peeked: (Uint8Array | undefined)[] = []
    const peek = async () => peeked[peeked.push(await readChunk(reader)) - 1]
    const form = response.headers.has('content-encoding') ? await findBodyForm(response, peek) : 'encoded'
    const { headers, length } = headersOf(response, form, advise)
    post({ type: 'head', id, status: response.status, headers })
    if (method === 'HEAD' || reader === undefined) return
    let bytes = 0
    while (true) {
      const chunk = peeked.length > 0 ? peeked.shift() : await readChunk(reader)
      if (chunk === undefined) break
      bytes += chunk.length
      if (bytes > (length ?? bytes)) break
      if (!(await running.download.write(chunk))) return
    }
    if (bytes !== (length ?? bytes))
      throw new RangeError(
        `the body of the response does not have the ${length} bytes of its content-length. ${decodedAdvice}`,
      )
    delete running.reader
  }

  function stop(id: number, reason?: GlynError): void {
    const running = requests.get(id)
    if (running === undefined) return
    requests.delete(id)
    running.download.stop()
    if (running.upload.whole() === undefined) running.upload.end(reason ?? ended('the response is complete'))
    if (reason !== undefined) running.aborter.abort(reason)
    cancel(running.reader, reason)
  }

  return message => {
    switch (message.type) {
      case 'request': {
        const { id } = message
        const running = {
          aborter: new AbortController(),
          upload: new BodyReceiver(id, post),
          download: new BodySender(id, post),
        }
        if (!message.hasBody) running.upload.end()
        requests.set(id, running)
        // A small body follows in the same batch.
        return queueMicrotask(() => void underSpan(message.traceparent, () => run(message, running)))
      }
      case 'chunk':
        return requests.get(message.id)?.upload.push(message.bytes)
      case 'end':
        return requests.get(message.id)?.upload.end()
      case 'credit':
        return requests.get(message.id)?.download.credit(message.amount)
      case 'abort':
        return stop(message.id, asEndOfRequest(fromErrorBody(message.reason)))
      case 'ping':
        return post({ type: 'pong' })
      default:
        if (message.type === 'result') calls.get(message.callId)?.resolve(message.json)
        else calls.get(message.callId)?.reject(fromErrorBody(message.error))
        calls.delete(message.callId)
    }
  }
}

const ended = (message: string): GlynError => asEndOfRequest(new GlynError('UNAVAILABLE', message))

/** Cancelling rejects if the stream has failed, which has been reported or no longer matters. */
const cancel = (reader: Running['reader'], reason?: GlynError): void =>
  void reader?.cancel(reason ?? ended('the response has ended')).catch(() => {})

/** Returns undefined at the end of the body. */
async function readChunk(reader: Running['reader']): Promise<Uint8Array | undefined> {
  const next = await reader?.read()
  if (next === undefined || next.done) return undefined
  const chunk = typeof next.value === 'string' ? Buffer.from(next.value) : next.value
  if (chunk instanceof Uint8Array) return chunk
  throw new TypeError(`a chunk of the response is ${describeValue(chunk)}; allowed: a Uint8Array or a string`)
}
