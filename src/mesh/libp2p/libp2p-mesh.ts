// Implements the mesh on libp2p. It provides channels, members, topics and records on top of TCP, noise and yamux.
import { lookup } from 'node:dns/promises'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { Cancel, Clock, Random } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { hasDependencyText, readDependencyText } from '../../core/foreign-texts/dependencies.ts'
import { type Log, silentLog } from '../../core/log.ts'
import { assembleDialling } from '../dialling/assemble-dialling.ts'
import type { RedialInit } from '../dialling/member-dialer.ts'
import { raceAddresses } from '../dialling/race-addresses.ts'
import { isWebSocketAddress, parseListenAddress } from '../listen-address.ts'
import type { Channel, Mesh } from '../mesh.ts'
import { createRecordRulesTable } from '../record-rules-table.ts'
import { checkFrameSize } from '../size-checks.ts'
import { stoppableMesh } from '../stoppable-mesh.ts'
import { createDhtRecords } from './dht-records.ts'
import { explainDialFailure } from './dial-failure.ts'
import { forgetStrangers } from './forget-strangers.ts'
import { createGate } from './gate.ts'
import { createGossip, createGossipWatchdog } from './gossip.ts'
import { createHandshakes } from './handshakes.ts'
import { createLibp2pNode, type Libp2pNode, reachableAddresses } from './libp2p-node.ts'
import { createLibp2pWiring, type Libp2pWiring } from './libp2p-wiring.ts'
import { createLinks } from './links.ts'
import { putWithoutSearch } from './patches/dht.ts'
import { preparePatches } from './patches/prepare-patches.ts'
import { countReceivedBytes } from './received-bytes.ts'
import { parseSwarmKey } from './swarm-key.ts'
import type { WebSocketsInit } from './websocket/transport.ts'

export interface Libp2pMeshInit {
  /** A key from `loadOrCreateIdentity` or `createEphemeralIdentity`. */
  readonly privateKey: PrivateKey
  readonly scope: string
  /** Multiaddrs to listen on, such as `/ip4/127.0.0.1/tcp/0`. Clients ignore them. */
  readonly listen: readonly string[]
  /** Multiaddrs to announce instead of the listen addresses. */
  readonly announce?: readonly string[]
  /** The contents of a cluster secret file. If omitted, there is no pre-shared key. */
  readonly secret?: Uint8Array
  /** A second secret for a rotation. This node dials with either, but accepts only `secret`. */
  readonly nextSecret?: Uint8Array
  /** Needed to listen on a wss:// address. */
  readonly provideCertificate?: WebSocketsInit['provideCertificate']
  /** Discovers peers on the local network, and dials each once. Off by default. */
  readonly mdns?: boolean
  readonly clock: Clock
  /** The source of jitter for redials. Defaults to `Math.random`. */
  readonly random?: Random
  readonly log?: Log
  /** A client does not listen, stores no records, and subscribes to no topic automatically. Defaults to `node`. */
  readonly mode?: 'node' | 'client'
  readonly redial?: RedialInit
}

/** A mesh with counters for metrics. */
export interface Libp2pMesh extends Mesh {
  counters(): { readonly framesDropped: number; readonly hangUps: number }
  /** Exposed for `duplicate-identity.ts`, and for tests that inject faults below the mesh. */
  readonly libp2p: Libp2pNode
  /** Whether the gossip streams to and from the peer are open. */
  isGossipHealthy(peerId: string): boolean
  /** Opens a connection without waiting for a link, so only `libp2p` must have started. */
  readonly open: Libp2pWiring['open']
}

/**
 * Creates the mesh without starting it. Throws INVALID_CONFIGURATION for an invalid address or secret, or if our patches
 * do not fit the installed libp2p.
 */
export async function createLibp2pMesh(init: Libp2pMeshInit): Promise<Libp2pMesh> {
  await preparePatches(assembleMesh, init.clock, init.log ?? silentLog)
  return stoppableMesh(await assembleMesh(init))
}

async function assembleMesh(init: Libp2pMeshInit): Promise<Libp2pMesh> {
  const { privateKey, scope, listen, announce = [], clock, mode = 'node', log = silentLog } = init
  for (const address of [...listen, ...announce]) parseListenAddress(address)
  const peerId = peerIdFromPrivateKey(privateKey).toString()
  const gate = createGate()
  const rules = createRecordRulesTable()
  const records = createDhtRecords(rules, log)
  const handshakes = createHandshakes(clock, log)
  const libp2p = await createLibp2pNode({
    privateKey,
    scope,
    mode,
    listen,
    announce,
    secrets: [
      ...(init.secret === undefined ? [] : [parseSwarmKey(init.secret, 'the secret')]),
      ...(init.nextSecret === undefined ? [] : [parseSwarmKey(init.nextSecret, 'the next secret')]),
    ],
    handshakes,
    webSockets: { log, hasSecret: init.secret !== undefined, provideCertificate: init.provideCertificate },
    mdnsServiceTag: init.mdns === true ? '_glyn._udp.local' : undefined,
    gater: gate.gater,
    validators: records.validators,
    selectors: records.selectors,
  })

  const channels = new Map<Channel, (from: string, frame: Uint8Array) => void>()
  const peerListeners: ((peerId: string, connected: boolean) => void)[] = []
  let phase: 'new' | 'running' | 'stopped' = 'new'
  let framesDropped = 0
  let hangUps = 0
  let stopForgetting: Cancel | undefined

  const links = createLinks({
    libp2p,
    scope,
    clock,
    log,
    isAllowed: gate.isAllowed,
    isLeaf: (peer): boolean => dialling.member(peer)?.isLeaf === true,
    deliver: (from, channel, frame) => channels.get(channel)?.(from, frame),
    onPeerChange: (peer, connected) => {
      log.debug({ peerId: peer, connected }, connected ? 'mesh: connected' : 'mesh: disconnected')
      if (connected) gossip.addPeer(peer)
      else gossip.removePeer(peer)
      dialling.onLinkChange(peer)
      for (const listener of peerListeners) listener(peer, connected)
    },
    onRelayChange: (peer): void => dialling.onLinkChange(peer),
    onDropped: frames => {
      framesDropped += frames
    },
  })
  const hangUp = (peer: string, reason: string): void => {
    hangUps += 1
    links.hangUp(peer, reason)
  }

  const wiring = createLibp2pWiring({
    libp2p,
    links,
    scope,
    clock,
    log,
    isAllowed: gate.isAllowed,
    hangUp,
    refusalOf: (from, request): Promise<string | undefined> => dialling.refusalOf(from, request),
  })
  const dialling = assembleDialling({
    ...init.redial,
    peerId,
    clock,
    random: init.random ?? Math.random,
    log,
    wiring,
  })
  libp2p.addEventListener('connection:open', ({ detail: { direct, direction, remotePeer } }) => {
    if (direct && direction === 'inbound') dialling.onDialledBy(remotePeer.toString())
  })

  async function connect(address: string, signal: AbortSignal): Promise<string> {
    if (address.endsWith(`/p2p/${peerId}`)) return peerId
    let peer = ''
    const race = raceAddresses({
      clock,
      signal,
      addresses: [address],
      async dial(_, options) {
        const connection = await wiring.open(address, options)
        peer = connection.remotePeer.toString()
        if (connection.direction === 'outbound') dialling.remember(peer, connection.remoteAddr.toString())
      },
    })
    try {
      await race.winner
      await links.whenUp(peer, signal)
      return peer
    } catch (cause) {
      if (hasDependencyText(cause, 'dialledSelf')) return peerId
      const isAnswered = race.isAnswered() && (peer === '' || signal.aborted)
      const reason = explainDialFailure(address, cause, { isLate: signal.aborted, isAnswered })
      throw new GlynError('PEER_UNREACHABLE', `cannot connect to ${address}: ${reason}`, { cause })
    }
  }

  const connectedMembers = (): readonly string[] =>
    dialling.members().flatMap(member => (links.isUp(member.peerId) ? [member.peerId] : []))
  putWithoutSearch(libp2p.services.dht, connectedMembers)
  const gossip = createGossip({ libp2p, scope, mode, isAllowed: gate.isAllowed })
  const watchdog = createGossipWatchdog({
    clock,
    peers: () => (mode === 'client' ? [] : connectedMembers()),
    isHealthy: gossip.isHealthy,
    repair: gossip.addPeer,
    reopenStreams: gossip.reopenStreams,
    hangUp,
  })

  if (init.mdns === true) {
    libp2p.addEventListener('peer:discovery', ({ detail: { id, multiaddrs } }) => {
      const found = { peerId: id.toString(), addresses: multiaddrs.map(String) }
      if (phase === 'running') {
        libp2p.dial(multiaddrs).catch((error: unknown) => {
          log.debug({ ...found, err: error }, 'mesh: a peer that mdns found cannot be reached')
        })
      }
    })
  }

  return {
    peerId,
    libp2p,
    isGossipHealthy: gossip.isHealthy,
    open: wiring.open,
    counters: () => ({ framesDropped, hangUps }),
    addresses: () => (phase === 'running' ? reachableAddresses(libp2p) : []),
    start: async () => {
      if (phase !== 'new')
        throw new GlynError('INVALID_ARGUMENT', `the mesh of ${peerId} has already been started`)
      await links.start()
      await wiring.start()
      try {
        await libp2p.start()
      } catch (cause) {
        const reason = readDependencyText(cause, 'listenError') ?? messageOf(cause)
        const text = `cannot listen on ${listen.join(', ')}: ${reason}`
        throw new GlynError('INVALID_CONFIGURATION', text, { cause })
      }
      phase = 'running'
      gossip.start()
      dialling.start()
      watchdog.start()
      // A client has no list of members here, and no stranger can dial it.
      if (mode === 'node')
        stopForgetting = forgetStrangers({
          libp2p,
          clock,
          log,
          isMember: peer => dialling.member(peer) !== undefined,
        })
    },
    stop: async () => {
      if (phase === 'stopped') return
      phase = 'stopped'
      watchdog.stop()
      stopForgetting?.()
      dialling.stop()
      links.stop()
      wiring.stop()
      handshakes.closeAll()
      await libp2p.stop()
    },

    connect: (address, { signal }) => connect(address, signal),
    resolve: resolveHosts,
    reach: dialling.reach,
    setMembers: dialling.setMembers,
    setRelayCheck: dialling.setRelayCheck,
    setGate: isAllowed => {
      gate.set(isAllowed)
      for (const peer of new Set(libp2p.getPeers().map(String))) {
        if (!isAllowed(peer)) hangUp(peer, 'this peer is no longer allowed')
      }
    },
    isConnected: links.isUp,
    relayOf: links.relayOf,
    isDialable: dialling.isDialable,
    unannouncedAddressOf: dialling.unannouncedAddressOf,
    secretRefusedBy: dialling.secretRefusedBy,
    dialErrorOf: dialling.dialErrorOf,
    handshakes: handshakes.counts,
    wasDialled: dialling.wasDialled,
    connectedPeers: links.upPeers,
    onPeerChange: listener => {
      peerListeners.push(listener)
    },

    queuedBytes: (peer, channel) => links.queuedBytes(peer, channel),
    receivedBytes: countReceivedBytes(libp2p),
    hangUp,
    send: (peer, channel, frame) => {
      checkFrameSize(channel, frame)
      return links.send(peer, channel, frame)
    },
    handle: (channel, handler) => {
      if (channels.has(channel)) {
        throw new GlynError('INVALID_ARGUMENT', `channel ${channel} already has a handler`)
      }
      channels.set(channel, handler)
    },

    publish: gossip.publish,
    subscribe: gossip.subscribe,
    subscribers: gossip.subscribers,

    setRecordRules: rules.set,
    putRecord: async (key, value, { signal }) => ({
      acknowledged: await records.put(libp2p.services.dht, key, value, signal),
    }),
    getRecord: (key, { signal }) => records.get(libp2p.services.dht, key, signal),

    sign: async data => privateKey.sign(data),
    verify: async (author, data, signature) => {
      try {
        const { publicKey } = peerIdFromString(author)
        return publicKey !== undefined && (await publicKey.verify(data, signature))
      } catch {
        // The peer id or the signature is malformed. Both come from other peers, so this is not an error here.
        return false
      }
    },
  }
}

const familyOf: Readonly<Record<string, 0 | 4 | 6>> = { dns: 0, dns4: 4, dns6: 6 }

/** Resolves a name with the system resolver, including the hosts file. libp2p would use only the first host. */
async function resolveHosts(address: string): Promise<readonly string[]> {
  const [host, ...rest] = multiaddr(address).getComponents()
  const family = familyOf[host?.name ?? '']
  // The certificate and the proxy of a WebSocket need the name.
  if (family === undefined || host?.value === undefined || isWebSocketAddress(address)) return [address]
  try {
    const hosts = await lookup(host.value, { all: true, family })
    const tail = rest.map(({ name, value }) => `/${name}/${value}`).join('')
    return hosts.map(found => `/ip${found.family}/${found.address}${tail}`)
  } catch (cause) {
    throw new GlynError('PEER_UNREACHABLE', `cannot resolve ${host.value}: ${messageOf(cause)}`, { cause })
  }
}
