// Creates the server of the public listener. With TLS it also speaks HTTP/2, whose requests and responses it makes behave like
// those of HTTP/1.1, so that no check elsewhere has to know the protocol.
import http, { type IncomingMessage, type RequestListener, type Server } from 'node:http'
import http2, { type Http2ServerRequest, type ServerHttp2Stream } from 'node:http2'
import type { Writable } from 'node:stream'
import type { SecureContextOptions } from 'node:tls'
import { headerBytesMax, headersMsMax, idleMsMax } from '../http-limits.ts'
import { hasBody } from '../routes/call-routes.ts'
import { watchSessions } from './http2-sessions.ts'
import { toOriginForm } from './request-target.ts'

/** A tab needs one stream for its watches. Clients queue the requests beyond this number. */
const streamsMax = 256
/** Over HTTP/2, a browser sends each cookie as a header of its own. Node's default is 128. */
const headersMax = 1000
/** How long the rest of a refused body is discarded. A client that is cut while it sends may never read the response. */
const lingerMs = 2000
/** A lost connection ends hundreds of streams at once, and a stack trace for each would stall the node. */
const aborted = new Error('aborted')

export function createWebServer(
  handle: RequestListener,
  keepAliveMs: number,
  tls?: SecureContextOptions,
): Server {
  const settings = { maxConcurrentStreams: streamsMax, maxHeaderListSize: headerBytesMax }
  const both = {
    allowHTTP1: true,
    settings,
    maxHeaderListPairs: headersMax,
    Http2ServerResponse: AdaptedResponse,
  }
  const server = (tls ? http2.createSecureServer({ ...tls, ...both }) : http.createServer()) as Server
  Object.assign(server, {
    headersTimeout: headersMsMax,
    requestTimeout: 0,
    keepAliveTimeout: keepAliveMs,
    maxHeaderSize: headerBytesMax,
    timeout: idleMsMax,
  })
  watchSessions(server, keepAliveMs)
  return server.on('request', (request, response) => {
    toOriginForm(request)
    const stream =
      request.httpVersionMajor === 2 ? adapt(request as unknown as Http2ServerRequest) : undefined
    if (hasBody(request)) (stream ?? (response as Writable)).once('finish', () => discardRest(request))
    handle(request, response)
  })
}

function discardRest(request: IncomingMessage): void {
  if (request.complete) return
  request.unpipe().removeAllListeners('readable').removeAllListeners('data').resume()
  // A request whose client has left is no longer counted, so the timer must not keep it in memory.
  setTimeout(cutUnlessComplete, lingerMs, new WeakRef(request)).unref()
}

function cutUnlessComplete(reference: WeakRef<IncomingMessage>): void {
  const request = reference.deref()
  if (request?.complete === false) request.socket.destroy()
}

function adapt(request: Http2ServerRequest): ServerHttp2Stream {
  const { headers, stream } = request
  headers.host = request.authority
  // Fastify, like our own checks, takes a request without either header for empty.
  if (!stream.endAfterHeaders && headers['content-length'] === undefined)
    headers['transfer-encoding'] = 'chunked'
  // Node would end the body of a reset stream as if it were complete. The reader of the body has a listener of its own.
  request.on('error', () => {}).once('aborted', () => request.destroy(aborted))
  cutWhenIdle(stream)
  return stream
}

/** As in `watchIdleSockets`, a call that awaits its response has a deadline of its own. */
function cutWhenIdle(stream: ServerHttp2Stream): void {
  stream.setTimeout(idleMsMax)
  stream.on('timeout', () => {
    if (stream.headersSent || stream.state.remoteClose !== 1) stream.destroy(new Error('the stream is idle'))
  })
  // Node cannot clear the timer once the stream is destroyed. It would keep the request in memory, where no share counts it.
  const { destroy } = stream
  stream.destroy = (...args) => {
    stream.setTimeout(0)
    return destroy.apply(stream, args)
  }
}

class AdaptedResponse extends http2.Http2ServerResponse {
  constructor(stream: ServerHttp2Stream) {
    super(stream)
    stream.prependOnceListener('close', () => {
      // Node has no `closed` here, and its `writableFinished` is true after a reset too.
      Object.defineProperties(this, {
        closed: { value: true },
        writableFinished: { value: this.writableEnded },
      })
      // Otherwise the response to HEAD would emit no `close`.
      if (this.req.method === 'HEAD') this.end()
    })
  }

  /** HTTP/2 has no `connection` header, and Node would print a warning. */
  override writeHead(status: number, headers?: unknown): this {
    const { connection: _, ...others } = (headers ?? {}) as http.OutgoingHttpHeaders
    return super.writeHead(status, others)
  }
}
