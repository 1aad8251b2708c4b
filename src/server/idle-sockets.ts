// Tracks idle HTTP connections, so that a closing server waits only for calls, and the idle timeout does not cut a call
// that awaits its response.
import type { Server, ServerResponse } from 'node:http'
import type { ServerHttp2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { type TLSSocket, Server as TlsServer } from 'node:tls'

/** A draining server sends GOAWAY after this pause in a connection's requests, or after the longest wait. */
const goAway = { pauseMs: 500, waitMsMax: 2000 }

interface Connection {
  /** The number of calls in flight. With pipelining, there can be several. */
  calls: number
  /** The response of the newest call, until it is closed. */
  newest: ServerResponse | undefined
}

export interface OpenSockets {
  /** Sends GOAWAY on all connections of HTTP/2, including future ones. Their calls in flight continue. */
  drain(): void
  /** Ends the connections that are idle now, and those of HTTP/2 after their calls. */
  closeIdle(): void
  /** Ends idle connections at once, and the others after their calls. */
  close(): void
  /** Ends all connections at once. */
  destroy(): void
}

/**
 * Node's `closeIdleConnections` misses connections that never had a call, and clients do open some in advance.
 *
 * A connection that reaches the idle timeout is destroyed, as in Node, unless it has a fully read request without a
 * response. That call has its own deadline, which may be later.
 */
export function watchIdleSockets(server: Server): OpenSockets {
  const connections = new Map<Socket, Connection>()
  const sessions = new Set<ServerHttp2Session>()
  let isDraining = false
  let isClosing = false
  server.on('session', (session: ServerHttp2Session) => {
    sessions.add(session)
    if (isDraining) closeInPause(session)
    session.once('close', () => sessions.delete(session))
  })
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
  function closeIdle(): void {
    for (const session of sessions) session.close()
    for (const [socket, { calls }] of connections)
      if (calls === 0 && (socket as TLSSocket).alpnProtocol !== 'h2') socket.destroy()
  }
  return {
    drain() {
      isDraining = true
      for (const session of sessions) closeInPause(session)
    },
    closeIdle,
    close() {
      isClosing = true
      for (const socket of handshaking.values()) socket.destroy()
      closeIdle()
    },
    destroy() {
      for (const socket of connections.keys()) socket.destroy()
    },
  }
}

/** Chromium can fail the requests that it is preparing when GOAWAY arrives, so a page should finish loading first. */
function closeInPause(session: ServerHttp2Session): void {
  // A browser does not read from its spare connections, and would pick a closed one.
  if (session.state.lastProcStreamID === 0) return void session.once('stream', () => closeInPause(session))
  const paused = setTimeout(() => session.close(), goAway.pauseMs).unref()
  session.on('stream', () => paused.refresh())
  setTimeout(() => session.close(), goAway.waitMsMax).unref()
}

const peerOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`
