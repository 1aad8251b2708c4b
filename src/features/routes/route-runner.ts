// Runs the code of a route: it turns messages into a `Request` and a context, and the `Response` into messages.
import { ReadableStream } from 'node:stream/web'
import { type NamedCalls, withDefinitions } from '../../api/glyn-node.ts'
import { describeValue } from '../../core/check-definition.ts'
import { toJsonCommand } from '../../core/command.ts'
import { fromErrorBody, GlynError, isGlynError } from '../../core/errors.ts'
import { underSpan } from '../../platform/tracing.ts'
import { toErrorText } from '../../plugin/error-text.ts'
import { reportToPreload } from '../../plugin/thread-preload.ts'
import { BodyReceiver, BodySender } from './body-channel.ts'
import type { NormalRoute, RouteCalls } from './define-route.ts'
import { isRefusal } from './route-errors.ts'
import type { CallName, FromRoute, RequestHead, ToRoute } from './route-messages.ts'

/** The listener frames the response itself, and HTTP/2 forbids these headers. */
const hopByHop =
  /^(connection|keep-alive|proxy-connection|transfer-encoding|upgrade|te|trailer|http2-settings)$/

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
): (message: ToRoute) => void {
  const requests = new Map<number, Running>()
  const calls = new Map<number, PromiseWithResolvers<string>>()
  let lastCallId = 0

  /** The main thread answers every call. An aborted one is only abandoned, and ends within its timeout. */
  function callsOf(id: number, isApplication: boolean): RouteCalls {
    async function call(name: CallName, input: readonly unknown[], all: CallOptions): Promise<unknown> {
      const { signal, ...options } = all ?? {}
      signal?.throwIfAborted()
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
    const { execute, query, loadAggregate } = withDefinitions({
      execute: (type, key, command, options) => call('execute', [type, key, toJsonCommand(command)], options),
      query: (name, question, parameters = {}, options) =>
        call('query', [name, question, parameters], options),
      loadAggregate: (type, key, options) => call('loadAggregate', [type, key], options),
    } as NamedCalls)
    return { execute, query, loadAggregate }
  }

  async function run(head: RequestHead, running: Running): Promise<void> {
    const { id, params, user } = head
    try {
      const context = { params, user, ...callsOf(id, false), asApplication: callsOf(id, true) }
      running.request = toRequest(head, running)
      await sendResponse(head, running, await route.handle(running.request, context))
      post({ type: 'end', id })
    } catch (error) {
      const code = isGlynError(error) ? error.code : 'INTERNAL'
      if (requests.has(id) && !isRefusal(code)) reportToPreload(error)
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
    const { headers, length } = headersOf(response)
    post({ type: 'head', id, status: response.status, headers })
    if (method === 'HEAD' || !requests.has(id)) return cancel(reader)
    if (reader === undefined) return
    let bytes = 0
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      const chunk = typeof next.value === 'string' ? Buffer.from(next.value) : next.value
      if (!(chunk instanceof Uint8Array))
        throw new TypeError(
          `a chunk of the response is ${describeValue(chunk)}; allowed: a Uint8Array or a string`,
        )
      bytes += chunk.length
      if (bytes > (length ?? bytes)) break
      if (!(await running.download.write(chunk))) return
    }
    if (bytes !== (length ?? bytes))
      throw new RangeError(`the body of the response does not have the ${length} bytes of its content-length`)
    delete running.reader
  }

  function stop(id: number, reason?: GlynError): void {
    const running = requests.get(id)
    if (running === undefined) return
    requests.delete(id)
    running.download.stop()
    if (running.upload.whole() === undefined)
      running.upload.end(reason ?? new GlynError('UNAVAILABLE', 'the response is complete'))
    if (reason !== undefined) running.aborter.abort(reason)
    cancel(running.reader)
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
        return stop(message.id, fromErrorBody(message.reason))
      case 'ping':
        return post({ type: 'pong' })
      default:
        if (message.type === 'result') calls.get(message.callId)?.resolve(message.json)
        else calls.get(message.callId)?.reject(fromErrorBody(message.error))
        calls.delete(message.callId)
    }
  }
}

/** Cancelling rejects if the stream has failed, which has been reported or no longer matters. */
const cancel = (reader: Running['reader']): void => void reader?.cancel().catch(() => {})

function toRequest({ url, method, headers, hasBody }: RequestHead, { upload, aborter }: Running): Request {
  const body = hasBody ? (upload.whole() ?? ReadableStream.from(upload.stream())) : null
  const request = new Request(url, { method, body, duplex: 'half', signal: aborter.signal } as RequestInit)
  for (let index = 0; index < headers.length; index += 2) {
    const name = headers[index] ?? ''
    if (!name.startsWith(':')) request.headers.append(name, headers[index + 1] ?? '')
  }
  return request
}

function headersOf(response: Response): {
  readonly headers: readonly string[]
  readonly length: number | undefined
} {
  // `fetch` decodes a body, but keeps the headers that describe its encoded form.
  const isDecoded = response.type !== 'default' && response.headers.has('content-encoding')
  const headers: string[] = []
  let length: number | undefined
  for (const [name, value] of response.headers) {
    if (hopByHop.test(name) || (isDecoded && /^content-(encoding|length)$/.test(name))) continue
    if (/[^\t\x20-\x7e\x80-\xff]/.test(value))
      throw new TypeError(`the header ${name} of the response has a control character`)
    if (name === 'content-length') length = Number(value)
    headers.push(name, value)
  }
  return { headers, length }
}
