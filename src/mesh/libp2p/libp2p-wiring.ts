// Opens direct and relayed connections with libp2p. It bypasses libp2p's dial queue, which tries the addresses of a peer
// one after the other, and makes every dial wait for the DHT's dials to the same peer.
import type { Connection, Transport, Upgrader } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { type DialOptions, type Wiring, withoutPeerId } from '../dialling/wiring.ts'
import { type Libp2pNode, seemsToHaveOtherSecret } from './libp2p-node.ts'
import type { Links } from './links.ts'
import { internalsOf } from './patches/internals.ts'
import { createTunnels } from './tunnels.ts'

export interface Libp2pWiring extends Wiring {
  start(): Promise<void>
  /** Aborts the dials in progress. */
  stop(): void
  /** Returns a direct connection to the peer that the address names, or to whichever peer answers there. */
  open(address: string, options: DialOptions): Promise<Connection>
}

interface Components {
  readonly upgrader: Upgrader
  readonly transportManager: { dialTransportForMultiaddr(address: Multiaddr): Transport | undefined }
}

export function createLibp2pWiring(
  init: Pick<Wiring, 'isAllowed' | 'hangUp'> &
    Pick<Parameters<typeof createTunnels>[0], 'scope' | 'clock' | 'log' | 'refusalOf'> & {
      readonly libp2p: Libp2pNode
      readonly links: Links
    },
): Libp2pWiring {
  const { libp2p, links, scope, clock, log, refusalOf } = init
  const { components } = internalsOf<{ readonly components: Components }>('a node of libp2p', libp2p, {
    components: 'object',
  })
  const { upgrader, transportManager } = components
  internalsOf('the transports of libp2p', transportManager, { dialTransportForMultiaddr: 'function' })
  const directConnections = (peerId: string): readonly Connection[] =>
    links.connectionsOf(peerId).filter(({ direct }) => direct)
  const directConnection = (peerId: string): Connection | undefined => directConnections(peerId)[0]
  const tunnels = createTunnels({ libp2p, upgrader, scope, clock, log, directConnection, refusalOf })

  const dials = new Set<AbortController>()

  async function open(address: string, options: DialOptions): Promise<Connection> {
    const host = withoutPeerId(address)
    const known = libp2p.getConnections().find(({ status, direct, direction, remoteAddr, remotePeer }) => {
      const isSame =
        host === address
          ? direction === 'outbound' && withoutPeerId(remoteAddr.toString()) === host
          : address.endsWith(`/p2p/${remotePeer}`)
      return status === 'open' && direct && isSame
    })
    if (known !== undefined) return known
    // Only libp2p's queue resolves such a record to addresses.
    if (address.startsWith('/dnsaddr/'))
      return await libp2p.dial(multiaddr(address), { signal: options.signal })
    return await dial(address, options)
  }

  async function dial(
    address: string,
    { signal, onAnswer, onSecretRefused }: DialOptions,
  ): Promise<Connection> {
    signal.throwIfAborted()
    const target = multiaddr(address)
    const transport = transportManager.dialTransportForMultiaddr(target)
    if (transport === undefined) throw new Error(`no transport can dial ${address}`)
    if (libp2p.status !== 'started') throw new Error('this mesh is not running')
    const upgradeOutbound: Upgrader['upgradeOutbound'] = async (connection, options) => {
      onAnswer()
      try {
        return await upgrader.upgradeOutbound(connection, options)
      } catch (error) {
        if (seemsToHaveOtherSecret(connection)) onSecretRefused?.()
        throw error
      }
    }
    const watching: Upgrader = {
      upgradeOutbound,
      upgradeInbound: (connection, options) => upgrader.upgradeInbound(connection, options),
      createInboundAbortSignal: outer => upgrader.createInboundAbortSignal(outer),
      getConnectionEncrypters: () => upgrader.getConnectionEncrypters(),
      getStreamMuxers: () => upgrader.getStreamMuxers(),
    }
    const ending = new AbortController()
    const abort = (): void => ending.abort(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
    dials.add(ending)
    try {
      return await transport.dial(target, { signal: ending.signal, upgrader: watching })
    } finally {
      // A socket keeps its signal, which therefore must not abort once the connection is open.
      signal.removeEventListener('abort', abort)
      dials.delete(ending)
    }
  }

  return {
    start: tunnels.start,
    stop() {
      for (const ending of dials) ending.abort(new Error('this mesh has stopped'))
    },
    open,
    isUp: links.isUp,
    isAllowed: init.isAllowed,
    hasConnection: peerId => links.connectionsOf(peerId).length > 0,
    relayOf: links.relayOf,
    dialledAt: peerId =>
      directConnections(peerId).flatMap(({ direction, remoteAddr }) =>
        direction === 'outbound' ? [withoutPeerId(remoteAddr.toString())] : [],
      ),
    async dial(peerId, address, options) {
      await dial(`${address}/p2p/${peerId}`, options)
    },
    async probe(peerId, address, options) {
      const connection = await dial(`${address}/p2p/${peerId}`, options)
      // If the other connections have closed meanwhile, the link uses this one.
      if (directConnection(peerId) !== connection) await connection.close({ signal: options.signal })
    },
    dialThrough: tunnels.open,
    greet: links.whenUp,
    hangUp: init.hangUp,
  }
}
