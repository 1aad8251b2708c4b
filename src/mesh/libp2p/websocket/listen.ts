// Accepts WebSocket connections from nodes and clients, directly or through a reverse proxy.
import { once } from 'node:events'
import * as http from 'node:http'
import * as https from 'node:https'
import { type AddressInfo, isIP, type Socket } from 'node:net'
import type { ComponentLogger, Upgrader } from '@libp2p/interface'
import { getThinWaistAddresses, ipPortToMultiaddr } from '@libp2p/utils'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import * as ws from 'ws'
import type { Cancel } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import { keepDescriptorReserve, orLastKnown } from '../../../machine/descriptor-reserve.ts'
import { parseListenAddress, parseWebSocketAddress } from '../../listen-address.ts'
import { type Handshakes, handshakeLimits } from '../handshakes.ts'
import { socketOptions, WebSocketConnection } from './connection.ts'

/** Gives the server of a wss:// listener its certificate, and renews it until cancelled. */
export type ProvideCertificate = (server: https.Server) => Cancel

export interface WebSocketServer {
  addresses(): Multiaddr[]
  close(): Promise<void>
}

export async function listen(
  address: Multiaddr,
  init: {
    readonly log: Log
    readonly provideCertificate: ProvideCertificate | undefined
    readonly handshakes: Handshakes
    readonly upgrader: Upgrader
    readonly logger: ComponentLogger
  },
): Promise<WebSocketServer> {
  const { host, port } = parseListenAddress(address.toString())
  const { url } = parseWebSocketAddress(address.toString())
  const closing = new AbortController()
  const log = init.logger.forComponent('glyn:websocket')
  const { handshakes } = init
  const isSecure = url.protocol === 'wss:'
  // Node.js would answer a request without a host itself, and then parse the next one.
  const options = { requireHostHeader: false }
  const server = isSecure ? https.createServer(options) : http.createServer(options)
  keepDescriptorReserve(server, 'mesh')
  server.on('connection', handshakes.begin)
  server.on(isSecure ? 'secureConnection' : 'connection', (socket: Socket) => {
    handshakes.of(socket)?.allow(http.maxHeaderSize)
    handshakes.of(socket)?.meter(socket)
    // Without a listener, the HTTP parser takes the bytes before they reach the socket.
    socket.once('data', () => {})
  })
  // Without a path of its own, the listener accepts whichever path a proxy passes on.
  const isOwnPath = (request: http.IncomingMessage): boolean =>
    url.pathname === '/' || request.url === url.pathname
  const refuse: http.RequestListener = (request, response) => {
    // Pipelined requests would all be parsed and queued.
    handshakes.of(request.socket)?.allow(0)
    response.writeHead(isOwnPath(request) ? 426 : 404, { connection: 'close' }).end()
  }
  server.on('request', refuse).on('checkExpectation', refuse)
  const sockets = new ws.WebSocketServer({
    ...socketOptions,
    noServer: true,
    // Browsers always send an origin, and nodes never do.
    verifyClient: ({ origin, req }, done) =>
      origin === undefined ? done(isOwnPath(req), 404) : done(false, 403),
  })
  server.on('upgrade', (request, stream, head) => {
    const { remoteAddress, remotePort } = request.socket
    const handshake = handshakes.of(request.socket)
    if (handshake === undefined || remoteAddress === undefined || remotePort === undefined)
      return void stream.destroy()
    handshake.allow(handshakeLimits.strangerBytesMax)
    const client = String(request.headers['x-forwarded-for']).split(',').at(-1)?.trim() ?? ''
    if (isIP(client) !== 0) handshake.forwardedFor(client)
    sockets.handleUpgrade(request, stream, head, socket => {
      const remoteAddr = ipPortToMultiaddr(remoteAddress, remotePort)
      const connection = new WebSocketConnection(socket, { remoteAddr, direction: 'inbound', log })
      handshake
        .upgrade(init.upgrader, connection, { signal: closing.signal })
        .catch((error: Error) => connection.abort(error))
    })
  })
  const stopRenewing = server instanceof https.Server ? init.provideCertificate?.(server) : undefined
  try {
    await once(server.listen({ host, port, ipv6Only: host.includes(':') }), 'listening')
  } catch (error) {
    stopRenewing?.()
    throw error
  }
  server.on('error', error => init.log.warn({ err: error }, `mesh: ${url} cannot accept a connection`))
  const { port: chosenPort } = server.address() as AddressInfo
  const suffix = multiaddr(address.getComponents().slice(2))
  return {
    addresses: orLastKnown(() =>
      getThinWaistAddresses(address, chosenPort).map(one => one.encapsulate(suffix)),
    ),
    async close() {
      stopRenewing?.()
      closing.abort()
      server.close()
      server.closeAllConnections()
      for (const socket of sockets.clients) socket.terminate()
    },
  }
}
