// Patches TCP so that each send of libp2p becomes a single socket write, and so that listeners bound their handshakes
// and keep the descriptor reserve.
import type { Server, Socket } from 'node:net'
import type { MultiaddrConnection, Upgrader } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { keepDescriptorReserve, orLastKnown } from '../../../machine/descriptor-reserve.ts'
import type { Handshakes } from '../handshakes.ts'
import { internalsOf } from './internals.ts'

/** The internals of a TCP connection. */
interface ConnectionInternals {
  readonly socket: Socket
  sendData(data: { readonly byteLength: number; subarray(): Uint8Array }): {
    readonly sentBytes: number
    readonly canSendMore: boolean
  }
}

/**
 * `@libp2p/tcp` 11.0.30 writes each chunk of a list separately, and an encrypted frame has three or four chunks. One
 * frame would cost that many system calls, packets and reads on the other side.
 */
export function tcpInWholeWrites(handshakes: Handshakes): ReturnType<typeof tcp> {
  const create = tcp()
  return components => {
    const transport = create(components)
    const dial = transport.dial.bind(transport)
    const createListener = transport.createListener.bind(transport)
    transport.dial = (address, options) =>
      dial(address, { ...options, upgrader: patched(options.upgrader, handshakes) })
    transport.createListener = options => {
      const listener = createListener({ ...options, upgrader: patched(options.upgrader, handshakes) })
      const { server } = internalsOf<{ server: Server }>('a listener of @libp2p/tcp', listener, {
        server: 'object',
      })
      keepDescriptorReserve(server, 'mesh')
      listener.getAddrs = orLastKnown(listener.getAddrs.bind(listener))
      return listener
    }
    return transport
  }
}

/** Patches each connection in the upgrader, which receives it before anything is written. */
const patched = (upgrader: Upgrader, handshakes: Handshakes): Upgrader => ({
  createInboundAbortSignal: signal => upgrader.createInboundAbortSignal(signal),
  async upgradeInbound(connection, options) {
    const socket = writeWhole(connection)
    const handshake = handshakes.begin(socket)
    if (handshake === undefined) throw new Error('the connection was closed before its handshake')
    handshake.meter(socket)
    await handshake.upgrade(upgrader, connection, options)
  },
  async upgradeOutbound(connection, options) {
    writeWhole(connection)
    return await upgrader.upgradeOutbound(connection, options)
  },
  getConnectionEncrypters: () => upgrader.getConnectionEncrypters(),
  getStreamMuxers: () => upgrader.getStreamMuxers(),
})

function writeWhole(connection: MultiaddrConnection): Socket {
  const internals = internalsOf<ConnectionInternals>('a connection of @libp2p/tcp', connection, {
    socket: 'object',
    sendData: 'function',
  })
  internals.sendData = data => ({
    sentBytes: data.byteLength,
    canSendMore: internals.socket.write(data.subarray()),
  })
  return internals.socket
}
