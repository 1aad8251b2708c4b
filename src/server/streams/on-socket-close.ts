// Reports the end of a connection to its responses. A pipelined response that waits for its turn may get no `close` event.
import type { Socket } from 'node:net'
import type { Cancel } from '../../core/clock.ts'

/** A connection has one listener for all of its responses, however many are pipelined. */
const listenersBySocket = new WeakMap<Socket, Set<() => void>>()

/** Calls the listener at once if the socket is already destroyed. */
export function onSocketClose(socket: Socket, listener: () => void): Cancel {
  if (socket.destroyed) {
    listener()
    return () => {}
  }
  const listeners = listenersBySocket.get(socket) ?? listenTo(socket)
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

function listenTo(socket: Socket): Set<() => void> {
  const listeners = new Set<() => void>()
  listenersBySocket.set(socket, listeners)
  socket.once('close', () => {
    for (const listener of listeners) listener()
  })
  return listeners
}
