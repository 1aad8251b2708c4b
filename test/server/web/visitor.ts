// A client of the public listener. Unlike `fetch`, it chooses its protocol, and sends a path and a body exactly as they are.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { type ClientHttp2Session, connect } from 'node:http2'
import { Agent, request as httpsRequest } from 'node:https'
import { join } from 'node:path'
import { PassThrough, Readable, type Writable } from 'node:stream'
import type { Test } from 'tap'

const certificates = join(import.meta.dirname, '../certificates')
export const tls = { cert: join(certificates, 'server.crt'), key: join(certificates, 'server.key') }
export const ca = readFileSync(join(certificates, 'ca.crt'), 'utf8')

export const protocols = ['HTTP/1.1', 'HTTP/2'] as const
export type Protocol = (typeof protocols)[number]

export interface Call {
  /** Its length is declared only if the headers have `content-length`. */
  readonly body: Writable
  readonly response: Promise<Response>
  leave(): void
}

function toResponse(status: number, headers: IncomingHttpHeaders, body: Readable): Response {
  const pairs = Object.entries(headers)
    .filter(([name]) => !name.startsWith(':'))
    .flatMap(([name, value]) => [value].flat().map(one => [name, one]))
  const isEmpty = status === 204 || status === 304
  if (isEmpty) body.resume()
  return new Response(isEmpty ? null : ReadableStream.from(body), { status, headers: pairs })
}

/** All calls over HTTP/2 share one connection, until the server closes it. */
export function createVisitor(t: Test, url: string, protocol: Protocol = 'HTTP/1.1', own: object = {}) {
  const agent = new Agent({ ca, keepAlive: true, ...own })
  const sessions: ClientHttp2Session[] = []
  function session(): ClientHttp2Session {
    const last = sessions.at(-1)
    if (last === undefined || last.closed || last.destroyed)
      sessions.push(connect(url, { ca, ...own }).on('error', () => {}))
    return sessions.at(-1) as ClientHttp2Session
  }
  function close(): void {
    agent.destroy()
    for (const each of sessions) each.destroy()
  }
  t.teardown(close)

  function begin(method: string, path: string, headers: Record<string, string> = {}): Call {
    if (protocol === 'HTTP/1.1') {
      const sent = url.startsWith('https')
        ? httpsRequest(url, { method, path, headers, agent, servername: 'localhost' })
        : httpRequest(url, { method, path, headers, agent: false })
      const response = once(sent, 'response').then(([got]) => toResponse(got.statusCode, got.headers, got))
      response.catch(() => {})
      return { body: sent.on('error', () => {}), response, leave: () => sent.destroy() }
    }
    const { host, ...others } = headers
    const stream = session().request({
      ':method': method,
      ':path': path,
      ...(host && { ':authority': host }),
      ...others,
    })
    const received = new PassThrough().on('error', () => {})
    // Node ends a stream that was reset like a complete one.
    const end = () => (stream.rstCode ? received.destroy(new Error('the stream was reset')) : received.end())
    stream
      .on('error', error => received.destroy(error))
      .on('end', end)
      .pipe(received, { end: false })
    const response = new Promise<Response>((resolve, reject) => {
      stream.once('response', got => resolve(toResponse(got[':status'], got, received)))
      stream.once('close', () => reject(new Error('the stream has closed without a response')))
    })
    response.catch(() => {})
    return { body: stream, response, leave: () => stream.destroy(new Error('left')) }
  }

  /** The length of a string is declared, and that of a stream is not. */
  function fetch(path: string, { method = 'GET', headers = {}, body, signal }: RequestInit = {}) {
    const length = typeof body === 'string' && { 'content-length': String(Buffer.byteLength(body)) }
    const call = begin(method, path, { ...headers, ...length })
    signal?.addEventListener('abort', call.leave)
    if (body instanceof ReadableStream) {
      call.body.flushHeaders?.()
      Readable.fromWeb(body).pipe(call.body)
    } else call.body.end(body)
    return call.response
  }
  return { begin, fetch, session, close }
}

export type Visitor = ReturnType<typeof createVisitor>
