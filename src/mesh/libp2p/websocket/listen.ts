// Accepts WebSocket connections from nodes and clients, directly or through a reverse proxy.
import { once } from 'node:events'
import * as http from 'node:http'
import * as https from 'node:https'
import type { AddressInfo } from 'node:net'
import type { ComponentLogger, Upgrader } from '@libp2p/interface'
import { getThinWaistAddresses, ipPortToMultiaddr } from '@libp2p/utils'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import * as ws from 'ws'
import type { Cancel } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import { keepDescriptorReserve, orLastKnown } from '../../../machine/descriptor-reserve.ts'
import { parseListenAddress, parseWebSocketAddress } from '../../listen-address.ts'
import { socketOptions, WebSocketConnection } from './connection.ts'

/** A socket that stays silent for this long before its handshake is closed. */
const handshakeMsMax = 10_000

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
    readonly upgrader: Upgrader
    readonly logger: ComponentLogger
  },
): Promise<WebSocketServer> {
  const { host, port } = parseListenAddress(address.toString())
  const { url } = parseWebSocketAddress(address.toString())
  const closing = new AbortController()
  const log = init.logger.forComponent('glyn:websocket')
  const server =
    url.protocol === 'wss:' ? https.createServer({ handshakeTimeout: handshakeMsMax }) : http.createServer()
  keepDescriptorReserve(server, 'mesh')
  server.timeout = handshakeMsMax
  // Without a path of its own, the listener accepts whichever path a proxy passes on.
  const isOwnPath = (request: http.IncomingMessage): boolean =>
    url.pathname === '/' || request.url === url.pathname
  server.on('request', (request, response) => {
    response.writeHead(isOwnPath(request) ? 426 : 404, { connection: 'close' }).end()
  })
  const sockets = new ws.WebSocketServer({
    ...socketOptions,
    noServer: true,
    // Browsers always send an origin, and nodes never do.
    verifyClient: ({ origin, req }, done) =>
      origin === undefined ? done(isOwnPath(req), 404) : done(false, 403),
  })
  server.on('upgrade', (request, stream, head) => {
    const { remoteAddress, remotePort } = request.socket
    if (remoteAddress === undefined || remotePort === undefined) return void stream.destroy()
    sockets.handleUpgrade(request, stream, head, socket => {
      const remoteAddr = ipPortToMultiaddr(remoteAddress, remotePort)
      const connection = new WebSocketConnection(socket, { remoteAddr, direction: 'inbound', log })
      init.upgrader
        .upgradeInbound(connection, { signal: closing.signal })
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
