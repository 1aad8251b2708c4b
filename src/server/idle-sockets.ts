// Tracks idle HTTP connections, so that a closing server waits only for calls, and the idle timeout does not cut a call
// that awaits its response.
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'

/**
 * Returns `close`, which ends idle connections at once and the others after their call. Node's `closeIdleConnections`
 * misses connections that never had a call, and clients do open some in advance.
 *
 * A connection that reaches the idle timeout is destroyed, as in Node, unless it has a fully read request without a
 * response. That call has its own deadline, which may be later.
 */
export function watchIdleSockets(server: Server): { close(): void } {
  const calls = new Map<Socket, number>()
  const waiting = new Map<Socket, { readonly request: IncomingMessage; readonly response: ServerResponse }>()
  let isClosing = false
  server.on('timeout', (socket: Socket) => {
    const call = waiting.get(socket)
    if (call === undefined || !call.request.complete || call.response.headersSent) socket.destroy()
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
    calls.set(socket, 0)
    socket.once('close', () => calls.delete(socket))
    return undefined
  })
  server.on('request', (request, response) => {
    const { socket } = request
    calls.set(socket, (calls.get(socket) ?? 0) + 1)
    waiting.set(socket, { request, response })
    response.once('close', () => {
      if (waiting.get(socket)?.response === response) waiting.delete(socket)
      const rest = (calls.get(socket) ?? 1) - 1
      if (socket.destroyed) return
      calls.set(socket, rest)
      if (isClosing && rest === 0) socket.destroySoon()
    })
  })
  return {
    close() {
      isClosing = true
      for (const socket of handshaking.values()) socket.destroy()
      for (const [socket, count] of calls) if (count === 0) socket.destroy()
    },
  }
}

const peerOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`
