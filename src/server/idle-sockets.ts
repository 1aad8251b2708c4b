// Tracks idle HTTP connections, so that a closing server waits only for calls, and the idle timeout does not cut a call
// that awaits its response.
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'

interface Connection {
  /** The number of calls in flight. With pipelining, there can be several. */
  calls: number
  /** The response of the newest call, until it is closed. */
  newest: ServerResponse | undefined
}

/**
 * Returns `close`, which ends idle connections at once and the others after their call. Node's `closeIdleConnections`
 * misses connections that never had a call, and clients do open some in advance.
 *
 * A connection that reaches the idle timeout is destroyed, as in Node, unless it has a fully read request without a
 * response. That call has its own deadline, which may be later.
 */
export function watchIdleSockets(server: Server): { close(): void } {
  const connections = new Map<Socket, Connection>()
  let isClosing = false
  server.on('timeout', (socket: Socket) => {
    const response = connections.get(socket)?.newest
    if (response === undefined || !response.req.complete || response.headersSent) socket.destroy()
  })
  // With TLS, calls use a second socket that exists only after the handshake. Until then, track the TCP socket so that
  // it can be closed.
  const handshaking = new Map<string, Socket>()
  const isTls = server instanceof TlsServer
  if (isTls)
    server.on('connection', (socket: Socket) => {
      if (isClosing) return socket.destroy()
      const peer = peerOf(socket)
      handshaking.set(peer, socket)
      socket.once('close', () => {
        if (handshaking.get(peer) === socket) handshaking.delete(peer)
      })
      return undefined
    })
  server.on(isTls ? 'secureConnection' : 'connection', (socket: Socket) => {
    handshaking.delete(peerOf(socket))
    if (isClosing) return socket.destroy()
    connections.set(socket, { calls: 0, newest: undefined })
    socket.once('close', () => connections.delete(socket))
    return undefined
  })
  server.on('request', ({ socket }, response) => {
    const connection = connections.get(socket)
    if (connection === undefined) return
    connection.calls += 1
    connection.newest = response
    response.on('close', () => {
      connection.calls -= 1
      if (connection.newest === response) connection.newest = undefined
      if (isClosing && connection.calls === 0 && !socket.destroyed) socket.destroySoon()
    })
  })
  return {
    close() {
      isClosing = true
      for (const socket of handshaking.values()) socket.destroy()
      for (const [socket, { calls }] of connections) if (calls === 0) socket.destroy()
    },
  }
}

const peerOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`
