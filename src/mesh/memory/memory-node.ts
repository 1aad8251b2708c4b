// One mesh in a memory network: its connections, its dials, and the delivery to its handlers.

import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Cancel } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { noHandshakes } from '../../core/meters/handshake-counts.ts'
import type { Channel, Mesh, PeerAddress, TopicHandler } from '../mesh.ts'
import { meshLimits } from '../mesh-limits.ts'
import { createRecordRulesTable, type RecordRulesTable } from '../record-rules-table.ts'
import { checkFrameSize, checkGossipSize, checkRecordSize } from '../size-checks.ts'
import { planForwarding } from '../spare-copy.ts'
import { createMemoryConnection } from './memory-connection.ts'
import type { GossipMessage, MemoryConnection, MemoryNode, NetworkView } from './network-view.ts'

const meanRedialMs = 100

interface MemoryNodeInit {
  readonly network: NetworkView
  readonly peerId: string
  readonly scope: string
  readonly mode: 'node' | 'client'
}

export function createMemoryNode(init: MemoryNodeInit): MemoryNode {
  const { network, peerId, scope, mode } = init
  const { clock } = network
  const connections = new Map<string, MemoryConnection>()
  /** The peers that were reported to the listeners as connected. */
  const reportedConnected = new Set<string>()
  const peerListeners: ((peerId: string, connected: boolean) => void)[] = []
  const channels = new Map<Channel, (from: string, frame: Uint8Array) => void>()
  const topics = new Map<string, TopicHandler>()
  const members = new Map<string, { readonly addresses: readonly string[]; cancel: Cancel | undefined }>()
  const rules = createRecordRulesTable()
  let isAllowed: (peerId: string) => boolean = () => true
  let phase: 'new' | 'running' | 'stopped' = 'new'

  const notifyPeerChange = (peer: string, connected: boolean): void => {
    dialling?.onLinkChange(peer)
    clock.soon(() => {
      if (phase !== 'running') return
      if (connected) reportedConnected.add(peer)
      else reportedConnected.delete(peer)
      for (const listener of peerListeners) if (phase === 'running') listener(peer, connected)
    })
  }

  /** Returns why the dial failed, or undefined if the peers are now connected. */
  const dial = (target: string, relay?: string): string | undefined => {
    const node = network.find(target)
    if (phase !== 'running') return 'this mesh is not running'
    if (target === peerId) return 'it is the address of this node'
    const route = connections.get(target)?.route
    if (route !== undefined && route.relay === undefined) return undefined
    const isCut = relay === undefined && network.isCut(peerId, target)
    if (node === undefined || node.mode === 'client' || isCut) return 'no response'
    if (relay === undefined && !network.acceptsSecret(peerId, target)) return 'the peer has another secret'
    if (node.scope !== scope) return `the peer belongs to scope ${JSON.stringify(node.scope)}`
    if (!isAllowed(target) || !node.admits(peerId)) return 'one of the peers does not allow the other'
    if (relay === undefined) node.dialling?.onDialledBy(peerId)
    else if (node.dialling === undefined) return 'the peer accepts no relayed connection'
    if (route !== undefined) {
      Object.assign(route, { relay, dialler: peerId })
      dialling?.onLinkChange(target)
      node.dialling?.onLinkChange(peerId)
      return undefined
    }
    const connection = createMemoryConnection(network, { relay, dialler: peerId })
    self.take(target, connection)
    node.take(peerId, connection)
    return undefined
  }

  const dialling = network.createDialling?.({ network, peerId, self: () => self, join: dial })

  const dialLater = (target: string, waitMs: number): void => {
    const member = members.get(target)
    if (member === undefined || member.cancel !== undefined || phase !== 'running') return
    member.cancel = network.later(waitMs, () => {
      member.cancel = undefined
      if (members.get(target) !== member || connections.has(target)) return
      const reachable = member.addresses.some(address => peerOf(address) === target)
      const delayMs = network.delayOf({ from: peerId, to: target, kind: 'dial', bytes: 0 })
      if (!reachable || delayMs === undefined) return dialLater(target, redialMs())
      member.cancel = network.later(delayMs, () => {
        member.cancel = undefined
        if (members.get(target) === member && dial(target) !== undefined) dialLater(target, redialMs())
      })
    })
  }
  const redialMs = (): number => meanRedialMs * (0.5 + network.random())

  const drop = (peer: string): void => {
    const connection = connections.get(peer)
    if (connection === undefined) return
    connections.delete(peer)
    connection.close()
    notifyPeerChange(peer, false)
    dialLater(peer, redialMs())
    // The connections that this node relayed for the peer close with it.
    const node = network.find(peer)
    for (const other of node?.linkedPeers() ?? [])
      if (node?.connectionTo(other)?.route.relay === peerId) node.disconnect(other)
  }

  const halt = (): void => {
    if (phase !== 'running') return
    phase = 'stopped'
    network.leave(self)
    dialling?.stop()
    for (const member of members.values()) member.cancel?.()
    for (const peer of [...connections.keys()]) self.disconnect(peer)
  }

  const spread = (message: GossipMessage, skipped: readonly string[] = []): number => {
    let recipients = 0
    for (const [peer, connection] of connections) {
      if (skipped.includes(peer)) continue
      const node = network.find(peer)
      if (node === undefined || message.seenBy.has(peer) || !node.isSubscribed(message.topic)) continue
      recipients += 1
      const transfer = { from: peerId, to: peer, kind: 'gossip', bytes: message.data.length } as const
      connection.carry(transfer, () => node.receiveGossip(message))
    }
    return recipients
  }

  const records = createMemoryRecords({ network, peerId, rules, self: () => self })

  const mesh: Mesh = {
    peerId,
    addresses: () => (phase === 'running' && mode === 'node' ? [`/memory/${peerId}`] : []),
    start: async () => {
      if (phase !== 'new')
        throw new GlynError('INVALID_ARGUMENT', `the mesh of ${peerId} has already been started`)
      network.join(self)
      phase = 'running'
      dialling?.start()
      for (const target of members.keys()) dialLater(target, 0)
    },
    stop: async () => {
      halt()
      const peers = [...reportedConnected]
      reportedConnected.clear()
      for (const peer of peers) for (const listener of peerListeners) listener(peer, false)
    },

    connect: (address, { signal }) =>
      new Promise((resolve, reject) => {
        const fail = (reason: string): void =>
          reject(new GlynError('PEER_UNREACHABLE', `cannot connect to ${address}: ${reason}`))
        if (signal.aborted) return fail('the deadline passed')
        const target = peerOf(address)
        if (target === undefined) return fail('allowed: /memory/<peer id>')
        const abandon = (): void => fail('the deadline passed')
        signal.addEventListener('abort', abandon, { once: true })
        const delayMs = network.delayOf({ from: peerId, to: target, kind: 'dial', bytes: 0 })
        network.later(delayMs ?? 0, () => {
          if (signal.aborted || (delayMs === undefined && !network.isCut(peerId, target))) return
          signal.removeEventListener('abort', abandon)
          const obstacle = target === peerId ? undefined : dial(target)
          if (obstacle !== undefined) return fail(obstacle)
          dialling?.remember(target, address)
          resolve(target)
        })
      }),
    resolve: async address => [address],
    async reach(peer, options) {
      if (dialling !== undefined) await dialling.reach(peer, options)
      else await mesh.connect(peer.addresses[0] ?? '', options)
    },
    setMembers: list => {
      if (dialling !== undefined) return dialling.setMembers(list)
      const listed = new Map(list.map((member): [string, PeerAddress] => [member.peerId, member]))
      for (const [target, member] of members) {
        if (!listed.has(target)) {
          member.cancel?.()
          members.delete(target)
        }
      }
      for (const [target, { addresses }] of listed) {
        if (target === peerId) continue
        members.get(target)?.cancel?.()
        members.set(target, { addresses, cancel: undefined })
        if (!connections.has(target)) dialLater(target, 0)
      }
    },
    setRelayCheck: check => dialling?.setRelayCheck(check),
    setGate: gate => {
      isAllowed = gate
      for (const peer of [...connections.keys()]) if (!isAllowed(peer)) self.disconnect(peer)
    },
    isConnected: peer => connections.has(peer),
    relayOf: peer => connections.get(peer)?.route.relay,
    isDialable: peer => dialling?.isDialable(peer) ?? true,
    unannouncedAddressOf: peer => dialling?.unannouncedAddressOf(peer),
    handshakes: () => noHandshakes,
    dialErrorOf: peerId => dialling?.dialErrorOf(peerId),
    secretRefusedBy: () => dialling?.secretRefusedBy() ?? [],
    wasDialled: () => dialling?.wasDialled() ?? true,
    connectedPeers: () => [...connections.keys()],
    onPeerChange: listener => {
      peerListeners.push(listener)
    },

    send: (to, channel, frame) => {
      checkFrameSize(channel, frame)
      const connection = connections.get(to)
      if (connection === undefined) return false
      if (connection.waitingBytes(peerId, channel) + frame.length > meshLimits.queueBytesMax) return false
      const transfer = { from: peerId, to, kind: 'frame', channel, bytes: frame.length } as const
      connection.carry(transfer, () => network.find(to)?.receiveFrame(peerId, channel, frame))
      return true
    },
    queuedBytes: (to, channel) => connections.get(to)?.waitingBytes(peerId, channel) ?? 0,
    receivedBytes: from => connections.get(from)?.receivedBytes(from) ?? 0,
    hangUp: peer => self.disconnect(peer),
    handle: (channel, handler) => {
      if (channels.has(channel)) {
        throw new GlynError('INVALID_ARGUMENT', `channel ${channel} already has a handler`)
      }
      channels.set(channel, handler)
    },

    publish: async (topic, data) => {
      checkGossipSize(topic, data)
      return { recipients: spread({ author: peerId, topic, data, seenBy: new Set([peerId]) }) }
    },
    subscribe: (topic, handler) => {
      if (topics.has(topic)) {
        throw new GlynError('INVALID_ARGUMENT', `topic ${JSON.stringify(topic)} already has a handler`)
      }
      topics.set(topic, handler)
    },
    subscribers: topic =>
      [...connections.keys()].filter(peer => network.find(peer)?.isSubscribed(topic) === true),

    setRecordRules: rules.set,
    putRecord: async (key, value, { signal }) => {
      checkRecordSize(key, value)
      return { acknowledged: await records.put(key, value, signal) }
    },
    getRecord: (key, { signal }) => records.get(key, signal),

    sign: async data => signatureOf(peerId, data),
    verify: async (author, data, signature) => {
      const expected = signatureOf(author, data)
      return signature.length === expected.length && timingSafeEqual(signature, expected)
    },
  }
  const signatureOf = (author: string, data: Uint8Array): Uint8Array =>
    new Uint8Array(createHmac('sha256', network.secretOf(author)).update(data).digest())

  const self: MemoryNode = {
    peerId,
    scope,
    mode,
    mesh,
    admits: peer => isAllowed(peer),
    linkedPeers: () => [...connections.keys()],
    isSubscribed: topic => topics.has(topic),
    take: (peer, connection) => {
      connections.set(peer, connection)
      members.get(peer)?.cancel?.()
      const member = members.get(peer)
      if (member !== undefined) member.cancel = undefined
      notifyPeerChange(peer, true)
    },
    disconnect: peer => {
      const other = network.find(peer)
      drop(peer)
      if (other?.isLinked(peerId)) other.disconnect(peerId)
    },
    isLinked: peer => connections.has(peer),
    connectionTo: peer => connections.get(peer),
    dialling,
    receiveFrame: (from, channel, frame) => {
      if (phase === 'running') channels.get(channel)?.(from, frame)
    },
    receiveGossip: message => {
      const handler = topics.get(message.topic)
      if (phase !== 'running' || handler === undefined || message.seenBy.has(peerId)) return
      message.seenBy.add(peerId)
      if (handler.validate(message.author, message.data) !== 'accept') return
      handler.handle(message.author, message.data)
      const isSentTo = (peer: string): boolean => handler.isSentTo?.(message.data, peer) === true
      const { skipped, spare } = planForwarding(peerId, mesh.subscribers(message.topic), isSentTo)
      spread(
        message,
        skipped.filter(peer => peer !== spare),
      )
    },
    storeRecord: records.store,
    recordOf: records.local,
    halt,
  }
  return self
}

/** Returns the peer id of `/memory/<peer id>`, which may be followed by `/p2p/<peer id>`. */
function peerOf(address: string): string | undefined {
  const match = /^\/memory\/([^/]+)(?:\/p2p\/([^/]+))?$/.exec(address)
  if (match === null || (match[2] !== undefined && match[2] !== match[1])) return undefined
  return match[1]
}

// The records of a memory network. Every reachable node stores a copy, subject to its own rules.

interface MemoryRecords {
  /** Returns the number of other nodes that stored the record. Throws if the local rules reject it. */
  put(key: string, value: Uint8Array, signal: AbortSignal): Promise<number>
  get(key: string, signal: AbortSignal): Promise<Uint8Array | undefined>
  store(key: string, value: Uint8Array): Promise<void>
  local(key: string): Uint8Array | undefined
}

interface MemoryRecordsInit {
  readonly network: NetworkView
  readonly peerId: string
  readonly rules: RecordRulesTable
  readonly self: () => MemoryNode
}

function createMemoryRecords({ network, peerId, rules, self }: MemoryRecordsInit): MemoryRecords {
  const values = new Map<string, Uint8Array>()

  const store = async (key: string, value: Uint8Array): Promise<void> => {
    const rule = rules.of(key)
    await rule.validate(key, value)
    const known = values.get(key)
    if (known !== undefined && rule.select(key, [known, value]) === 0 && !sameBytes(known, value)) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `record ${JSON.stringify(key)}: a newer record is already stored`,
      )
    }
    values.set(key, value)
  }

  /** Returns the nodes that are transitively connected, as a DHT walk would find them. */
  const reachable = (): MemoryNode[] => {
    const found = new Set([self()])
    for (const node of found) {
      for (const peer of node.linkedPeers()) {
        const next = network.find(peer)
        if (next !== undefined && !network.isCut(peerId, peer)) found.add(next)
      }
    }
    found.delete(self())
    return [...found].filter(node => node.mode === 'node')
  }

  /** Asks every reachable node. An answer is undefined if it was lost, refused, or later than the signal. */
  const ask = <T>(bytes: number, signal: AbortSignal, question: (node: MemoryNode) => Promise<T>) =>
    Promise.all(
      reachable().map(
        node =>
          new Promise<T | undefined>(resolve => {
            const there = network.delayOf({ from: peerId, to: node.peerId, kind: 'record', bytes })
            const back = network.delayOf({ from: node.peerId, to: peerId, kind: 'record', bytes: 0 })
            signal.addEventListener('abort', () => resolve(undefined), { once: true })
            if (there === undefined || signal.aborted) return resolve(undefined)
            network.later(there, () => {
              if (network.find(node.peerId) !== node) return resolve(undefined)
              question(node).then(
                answer => network.later(back ?? 0, () => resolve(back === undefined ? undefined : answer)),
                // A refusal means that this node did not store the record.
                () => resolve(undefined),
              )
            })
          }),
      ),
    )

  return {
    store,
    local: key => values.get(key),
    put: async (key, value, signal) => {
      await store(key, value)
      const answers = await ask(value.length, signal, node => node.storeRecord(key, value).then(() => true))
      return answers.filter(answer => answer === true).length
    },
    get: async (key, signal) => {
      const rule = rules.of(key)
      const answers = await ask(0, signal, async node => node.recordOf(key))
      const candidates: Uint8Array[] = []
      for (const value of [values.get(key), ...answers]) {
        if (value === undefined) continue
        if (candidates.some(known => sameBytes(known, value))) continue
        candidates.push(value)
      }
      return candidates.length === 0 ? undefined : candidates[rule.select(key, candidates)]
    },
  }
}

const sameBytes = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0
