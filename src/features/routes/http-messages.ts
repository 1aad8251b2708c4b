// Builds the `Request` that a route gets, and the headers with which its `Response` is sent.
import { ReadableStream } from 'node:stream/web'
import type { BodyReceiver } from './body-channel.ts'
import type { BodyForm } from './content-coding.ts'
import type { Advise, RequestHead } from './route-messages.ts'

/** These describe one connection of HTTP/1.1, which the listener handles itself. HTTP/2 forbids most of them. */
const hopByHop =
  /^(connection|keep-alive|proxy-connection|transfer-encoding|upgrade|te|trailer|http2-settings|expect)$/i
/** A browser guesses the type if the header is anything else, and may then run the body as a page. */
const knownType = /^(?!(unknown|application)\/unknown\s*(;|$))[\w.+-]+\/[\w!#$&^.+-]+\s*([;,]|$)/i

export const decodedAdvice =
  'fetch decodes a body, but keeps its content-encoding and content-length. If you pass such a body on, delete both headers'

export function toRequest(
  { url, method, headers, hasBody }: RequestHead,
  upload: BodyReceiver,
  signal: AbortSignal,
): Request {
  const body = hasBody ? (upload.whole() ?? toByteStream(upload.stream())) : null
  const request = new Request(url, { method, body, duplex: 'half', signal } as RequestInit)
  for (let index = 0; index < headers.length; index += 2) {
    const [name = '', value = ''] = [headers[index], headers[index + 1]]
    if (name === 'host') request.headers.set(name, value)
    else if (!name.startsWith(':') && !hopByHop.test(name)) request.headers.append(name, value)
  }
  return request
}

/** A body that has arrived whole becomes a byte stream too. */
function toByteStream(body: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const chunks = body[Symbol.asyncIterator]()
  return new ReadableStream({
    type: 'bytes',
    async pull(controller) {
      let next = await chunks.next()
      while (!next.done && next.value.length === 0) next = await chunks.next()
      if (!next.done) return controller.enqueue(next.value as Uint8Array<ArrayBuffer>)
      controller.close()
      controller.byobRequest?.respond(0)
    },
  })
}

/** Returns names and values in turn, and the length that they declare. Throws for a header that cannot be sent. */
export function headersOf(
  response: Response,
  form: BodyForm,
  advise: Advise,
): { readonly headers: readonly string[]; readonly length: number | undefined } {
  const replaced = new Map<string, string | null>()
  if (form === 'decoded') replaced.set('content-encoding', null).set('content-length', null)
  if (form === 'unknown')
    advise(`a body may not have the content-encoding that it names, and is sent as it is. ${decodedAdvice}`)
  const hasBody = response.body !== null && response.headers.get('content-length') !== '0'
  if (hasBody && !knownType.test(response.headers.get('content-type') ?? '')) {
    replaced.set('content-type', 'application/octet-stream').set('x-content-type-options', 'nosniff')
    advise(
      'a response has a body without a valid content-type, and is sent as application/octet-stream so that no browser runs it as a page. Set the header content-type',
    )
  }
  // Caches keep a 404 unless they are told not to.
  if (response.status === 404 && !response.headers.has('cache-control') && !response.headers.has('expires'))
    replaced.set('cache-control', 'no-store')
  const headers: string[] = []
  let length: number | undefined
  for (const [name, value] of response.headers) {
    if (hopByHop.test(name) || replaced.has(name)) continue
    if (/[^\t\x20-\x7e\x80-\xff]/.test(value))
      throw new TypeError(`the header ${name} of the response has a control character`)
    if (name === 'content-length') length = Number(value)
    headers.push(name, value)
  }
  for (const [name, value] of replaced) if (value !== null) headers.push(name, value)
  return { headers, length }
}
