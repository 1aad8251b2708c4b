// Puts a share in front of a TCP server: every connection and request is charged before the server's own listeners see it.
import {
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
  setMaxIdleHTTPParsers,
} from 'node:http'
import type { ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import { type TLSSocket, Server as TlsServer } from 'node:tls'
import { addressGroupOf, withoutIpv4Prefix } from '../../core/access/address-group.ts'
import type { Cancel } from '../../core/clock.ts'
import { type IsProxy, readForwarded } from '../access/client-address.ts'
import { headerBytesMax } from '../http-limits.ts'
import { hasBody } from '../routes/call-routes.ts'
import { HeldConnection } from './held-connection.ts'
import { HeldRequest } from './held-request.ts'
import type { ListenerShare } from './listener-share.ts'
import { PacedStarts } from './paced-starts.ts'

/** As many as the streams of HTTP/2. On `--http`, the first of any number may turn out to be authenticated. */
const pipelinedMax = { web: 256, http: Number.POSITIVE_INFINITY }
/** Node keeps 1,000 parsers for reuse, each with the last headers that it has read. */
const idleParsersMax = 64

/** Call it after the server has all its listeners. The result closes the connections that are waiting. */
export function guardListener(server: Server, share: ListenerShare, isProxy: IsProxy): Cancel {
  const { memory } = share
  setMaxIdleHTTPParsers(idleParsersMax)
  const isTls = server instanceof TlsServer
  const accept = takeListeners<[Socket]>(server, 'connection')
  const serve = takeListeners<Parameters<RequestListener>>(server, 'request')
  const starts = new PacedStarts()
  /** By both ends, because a TLS socket does not name the TCP socket below it. */
  const byEnds = new Map<string, HeldConnection>()
  const connections = new WeakMap<Socket | ServerHttp2Session, HeldConnection>()
  /** The incomplete headers of these connections are not counted, and fit into an eighth of the share. */
  const unmetered = new Set<HeldConnection>()
  let newest: HeldConnection | undefined

  function readHttp1(connection: HeldConnection, socket: Socket): void {
    if ((unmetered.size + 1) * headerBytesMax > memory.limits.max / 8) connection.meterHeads()
    else {
      unmetered.add(connection)
      socket.once('close', () => unmetered.delete(connection))
    }
    socket.resume()
  }

  function onConnection(socket: Socket): void {
    const { remoteAddress, remotePort } = socket
    if (remoteAddress === undefined) return void socket.destroy()
    const isFromProxy = isProxy(withoutIpv4Prefix(remoteAddress))
    // The next connection of a proxy may be for anyone, so it must not wait behind the others.
    const group = isFromProxy ? `${remoteAddress} port ${remotePort}` : addressGroupOf(remoteAddress)
    const ends = endsOf(socket)
    const connection = new HeldConnection(socket, {
      share,
      starts,
      group,
      isFromProxy,
      isTls,
      serve() {
        accept(socket)
        if (!isTls) readHttp1(connection, socket)
      },
    })
    byEnds.set(ends, connection)
    connections.set(socket, connection)
    socket.once('close', () => byEnds.get(ends) === connection && byEnds.delete(ends))
    connection.open()
  }

  function onRequest(request: IncomingMessage, response: ServerResponse, handle: RequestListener): void {
    const { stream } = request as { readonly stream?: ServerHttp2Stream }
    const connection = connections.get((stream?.session as ServerHttp2Session | undefined) ?? request.socket)
    if (connection === undefined) return void request.socket.destroy()
    if (connection.isExempt) return void handle(request, response)
    const isPipelined = response.socket === null
    if (
      isPipelined &&
      (connection.requests.size >= pipelinedMax[share.name] || memory.used > memory.limits.max)
    )
      return void connection.refusePipelined()
    const named = connection.isFromProxy ? readForwarded(request, isProxy).address : undefined
    const group = named === undefined ? connection.group : addressGroupOf(named)
    const held = new HeldRequest(request, response, { connection, group, serve: handle })
    held.open(stream === undefined ? hasBody(request) : !stream.endAfterHeaders)
  }

  // Node would answer these two kinds of requests itself, and nothing would count them.
  Object.assign(server, { pauseOnConnect: true, requireHostHeader: false })
  const lacksHost: RequestListener = (_, response) => response.writeHead(400, { connection: 'close' }).end()
  const expectsTooMuch: RequestListener = (_, response) => response.writeHead(417).end()
  server.on('checkExpectation', (request, response) => onRequest(request, response, expectsTooMuch))
  server.on('request', (request, response) => {
    const hasHost = request.httpVersion !== '1.1' || request.headers.host !== undefined
    onRequest(request, response, hasHost ? serve : lacksHost)
  })
  server.on('connection', onConnection)
  // Node's own listener, which lies between these two, creates the session or the parser.
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    newest = byEnds.get(endsOf(socket))
    if (newest !== undefined) connections.set(socket, newest)
    newest?.secure(socket)
  })
  server.on('session', (session: ServerHttp2Session) => {
    if (newest !== undefined) connections.set(session, newest)
    newest?.useSession(session)
  })
  server.on('secureConnection', (socket: TLSSocket) => {
    if (newest === undefined) socket.destroy()
    else if (socket.alpnProtocol !== 'h2') readHttp1(newest, socket)
    newest = undefined
  })
  return () => {
    for (const connection of byEnds.values()) if (connection.isWaiting) connection.drop()
  }
}

/** Removes the listeners of an event, and returns a function that calls them. */
function takeListeners<Args extends unknown[]>(server: Server, event: string): (...args: Args) => void {
  const listeners = server.listeners(event)
  server.removeAllListeners(event)
  return (...args) => {
    for (const listener of listeners) Reflect.apply(listener, server, args)
  }
}

const endsOf = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`
