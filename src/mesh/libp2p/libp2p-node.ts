// libp2p with the parts and the settings of this mesh. Each setting that is not a default has its reason beside it.
import { type GossipSub, gossipsub } from '@chainsafe/libp2p-gossipsub'
import { type Identify, identify } from '@libp2p/identify'
import type {
  ComponentLogger,
  ConnectionGater,
  ConnectionProtector,
  Libp2p,
  MessageStream,
  MultiaddrConnection,
  PrivateKey,
  ServiceMap,
} from '@libp2p/interface'
import { type KadDHT, type KadDHTInit, kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { mdns } from '@libp2p/mdns'
import { type Ping, ping } from '@libp2p/ping'
import { preSharedKey } from '@libp2p/pnet'
import type { Multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { InvariantError } from '../../core/assert.ts'
import { meshNames } from '../mesh.ts'
import { thriftyNoise } from './patches/noise.ts'
import { directStreams } from './patches/streams.ts'
import { tcpInWholeWrites } from './patches/tcp.ts'
import { steadyTimeouts } from './patches/timeouts.ts'
import { sturdyYamux } from './patches/yamux.ts'

export interface MeshServices extends ServiceMap {
  readonly identify: Identify
  readonly ping: Ping
  readonly pubsub: GossipSub
  readonly dht: KadDHT
}

export type Libp2pNode = Libp2p<MeshServices>

export interface Libp2pNodeInit {
  readonly privateKey: PrivateKey
  readonly scope: string
  readonly mode: 'node' | 'client'
  readonly listen: readonly string[]
  readonly announce: readonly string[]
  /** None: there is no pre-shared key. All of them are tried to connect to others, the first one lets others in. */
  readonly secrets: readonly Uint8Array[]
  readonly mdnsServiceTag: string | undefined
  readonly gater: ConnectionGater
  readonly validators: NonNullable<KadDHTInit['validators']>
  readonly selectors: NonNullable<KadDHTInit['selectors']>
}

const mebibyte = 1024 * 1024
const noBytes = new Uint8Array()

/** Not started. */
export function createLibp2pNode(init: Libp2pNodeInit): Promise<Libp2pNode> {
  const { privateKey, scope, mode, listen, announce, secrets, mdnsServiceTag, gater } = init
  steadyTimeouts()
  directStreams()
  return createLibp2p<MeshServices>({
    start: false,
    privateKey,
    addresses: { listen: mode === 'client' ? [] : [...listen], announce: [...announce] },
    transports: [tcpInWholeWrites()],
    connectionEncrypters: [thriftyNoise()],
    streamMuxers: [
      // A paused stream must be able to hold what the peer may still send.
      sturdyYamux({
        streamOptions: { maxStreamWindowSize: 4 * mebibyte, maxReadBufferLength: 8 * mebibyte },
      }),
    ],
    ...(secrets.length === 0 ? {} : { connectionProtector: privateNetwork(secrets) }),
    ...(mdnsServiceTag === undefined ? {} : { peerDiscovery: [mdns({ serviceTag: mdnsServiceTag })] }),
    connectionGater: gater,
    // By default a host may open five connections a second, and ten may be under way: a whole cluster that starts
    // on one machine, or behind one router, would be refused.
    connectionManager: {
      maxConnections: 1000,
      maxIncomingPendingConnections: 100,
      inboundConnectionThreshold: 100,
      // The dialer of a node has deadlines of its own, short ones where other addresses wait. In a client, one dial that the DHT has
      // begun, to where a member was before its restart, would hold up all later ones: they join it.
      addressDialTimeout: mode === 'client' ? 3000 : 10_000,
    },
    // Our yamux does that, at less cost.
    connectionMonitor: { enabled: false },
    services: {
      identify: identify(),
      // Members of older releases, the DHT and others ping over one protocol: with the default of one stream they clash, and
      // those members take the clash for a dead connection.
      ping: ping({ maxInboundStreams: 32, maxOutboundStreams: 64 }),
      pubsub: gossipsub({
        globalSignaturePolicy: 'StrictSign',
        // Who has checked a message's signature does not check that of each copy that others forward. A message that was
        // not found good is not remembered.
        fastMsgIdFn: ({ from, seqno }) =>
          Buffer.concat([from ?? noBytes, seqno ?? noBytes]).toString('latin1'),
        emitSelf: false,
        floodPublish: true,
        allowPublishToZeroTopicPeers: true,
        fallbackToFloodsub: false,
        doPX: false,
        D: 8,
        Dlo: 6,
        Dhi: 16,
        Dout: 2,
        Dlazy: 8,
        gossipFactor: 1,
        heartbeatInterval: 1000,
        mcacheLength: 10,
        mcacheGossip: 6,
        // To tell every peer that a message has arrived costs as much as a copy of a small one, and the copy is mostly on its way.
        idontwantMinDataSize: 16 * 1024,
        // Members may share an address (one machine, one router) and may stall: neither is a fault.
        scoreParams: { IPColocationFactorWeight: 0, behaviourPenaltyWeight: 0 },
        // One RPC may answer for several messages of the largest size.
        maxInboundDataLength: 4 * mebibyte,
        awaitRpcHandler: true,
        awaitRpcMessageHandler: true,
      }),
      dht: kadDHT({
        protocol: meshNames.dht(scope),
        clientMode: mode === 'client',
        // By default private addresses are dropped, and with them every peer of a local network.
        peerInfoMapper: passthroughMapper,
        validators: init.validators,
        selectors: init.selectors,
        // Without these a node that knows nobody yet waits for its first query of itself.
        allowQueryWithZeroPeers: true,
        initialQuerySelfInterval: 100,
        networkDialTimeout: { minTimeout: 1000, maxTimeout: 2000 },
      }),
    },
  })
}

/** What a node has that its interface does not show: the addresses that it listens on, confirmed by others or not. */
interface NodeInside {
  readonly components: {
    readonly addressManager: {
      getAddressesWithMetadata(): readonly { readonly multiaddr: Multiaddr; readonly verified: boolean }[]
      confirmObservedAddr(address: Multiaddr): void
    }
  }
}

/**
 * Where others reach the node: all that it listens on, or what it was told to announce. By itself libp2p tells of public addresses and
 * names only when AutoNAT has confirmed them, which needs strangers that dial back.
 */
export function reachableAddresses(node: Libp2pNode): readonly string[] {
  const { addressManager } = (node as unknown as NodeInside).components
  for (const { multiaddr, verified } of addressManager.getAddressesWithMetadata())
    if (!verified) addressManager.confirmObservedAddr(multiaddr)
  return node.getMultiaddrs().map(String)
}

// The pre-shared-key stream, made to last: @libp2p/pnet 3.0.27 dies under load as it stands.

/** The parts of the protected stream that the cure touches. */
interface BoxStream extends MessageStream {
  maxMessageSize?: number
  inboundXor?: { finalize(): void }
  outboundXor?: { finalize(): void }
}

/** The memory of the cipher is shared by the process and grows by whole writes: keep writes small. */
const writeBytesMax = 65_536

/** A connection that is closed sooner may have met another secret. Nobody can say so: what arrives there is noise. */
const shakingHandsMsMax = 15_000
/** One that waits for the rest of what it misread says nothing, and would be waited for until the dial is given up. */
const silenceMsMax = 2000

/**
 * A protector for `connectionProtector`. It splits writes, so that the cipher's memory stays small, and frees the
 * cipher's slots when a connection closes (https://github.com/libp2p/js-libp2p/pull/3585).
 *
 * While one secret replaces another, some nodes have only the new one. An address where the first secret fails is dialled with the
 * next one the next time.
 */
function privateNetwork(
  secrets: readonly Uint8Array[],
): (components: { readonly logger: ComponentLogger }) => ConnectionProtector {
  return () => {
    const protectors = secrets.map(psk => preSharedKey({ psk })())
    /** By address: the place of the secret that worked there, or is tried next. */
    const places = new Map<string, number>()
    return {
      async protect(connection, options) {
        const address = (connection as MultiaddrConnection).remoteAddr.toString()
        const place = connection.direction === 'outbound' ? (places.get(address) ?? 0) : 0
        const protector = protectors[place]
        if (protector === undefined) throw new InvariantError(`there is no secret ${place}`)
        const startedAt = performance.now()
        const stream = await protector.protect(connection, options)
        const box = stream as MultiaddrConnection & BoxStream
        box.maxMessageSize = writeBytesMax
        const mayBeWrong = connection.direction === 'outbound' && protectors.length > 1
        const silence = mayBeWrong
          ? setTimeout(() => stream.abort(new Error('no answer: it may have another secret')), silenceMsMax)
          : undefined
        connection.addEventListener('message', () => clearTimeout(silence), { once: true })
        stream.addEventListener('close', () => {
          clearTimeout(silence)
          finalize(box.inboundXor)
          finalize(box.outboundXor)
          if (!mayBeWrong) return
          const isShort = performance.now() - startedAt < shakingHandsMsMax
          places.set(address, isShort ? (place + 1) % protectors.length : place)
        })
        return stream
      },
    }
  }
}

function finalize(cipher: { finalize(): void } | undefined): void {
  try {
    cipher?.finalize()
  } catch {
    // The slot was freed before: nothing is left to free.
  }
}
