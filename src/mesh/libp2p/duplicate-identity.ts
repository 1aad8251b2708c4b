// Finds another process that has this node's identity. A mesh cannot do that itself, because libp2p takes every peer with
// its own id for itself. So a probe with a temporary identity dials the addresses, and counts the handshakes with that id.
// Those that this node's own listener has not accepted were made by another process, whatever proxy or NAT lies between.
import type { Connection, Libp2pEvents } from '@libp2p/interface'
import type { Clock } from '../../core/clock.ts'
import { pause } from '../../time/waiting.ts'
import { withoutPeerId } from '../dialling/wiring.ts'
import { createEphemeralIdentity } from './identity.ts'
import { createLibp2pMesh, type Libp2pMesh, type Libp2pMeshInit } from './libp2p-mesh.ts'

/** Waits are counted in ticks, so that a stall of this process uses up only one. */
const tickMs = 20
/** This node's listener completes a handshake a moment after the probe does. */
const acceptMsMax = 5000

export interface DuplicateSearch extends Pick<Libp2pMeshInit, 'scope' | 'secret' | 'nextSecret'> {
  readonly peerId: string
  readonly addresses: readonly string[]
  /** The hosts that have answered as no copy before. They are not dialled again. */
  readonly cleared?: ReadonlySet<string>
  /** The mesh of this node. Undefined before it listens. */
  readonly own: Libp2pMesh | undefined
  /** How long a host may take to accept the connection, and how long to complete the handshake as well. */
  readonly limits: { readonly answerMs: number; readonly handshakeMs: number }
  readonly clock: Clock
  readonly signal: AbortSignal
}

export interface SearchResult {
  /** The addresses at which another process has answered with this node's identity. */
  readonly duplicates: readonly string[]
  /** The addresses with a host that did not complete a handshake. */
  readonly unanswered: readonly string[]
  /** The hosts that have answered as this node or as another peer. */
  readonly cleared: readonly string[]
}

interface Round extends Omit<SearchResult, 'duplicates'> {
  /** The hosts of which at least one is a copy, each with the address that names it. */
  readonly suspects: ReadonlyMap<string, string>
}

export async function findDuplicates(search: DuplicateSearch): Promise<SearchResult> {
  const { suspects, ...found } = await probeAll(search)
  const cleared = [...found.cleared]
  const duplicates = new Set<string>()
  const unanswered = new Set(found.unanswered)
  // The count does not show which of several hosts lead to this node.
  const isCertain = search.own === undefined || suspects.size === 1
  for (const [host, address] of suspects) {
    const alone = isCertain ? undefined : await probeAll({ ...search, addresses: [host] })
    if (alone === undefined || alone.suspects.size > 0) duplicates.add(address)
    else if (alone.cleared.length > 0) cleared.push(host)
    else unanswered.add(address)
  }
  return { duplicates: [...duplicates], unanswered: [...unanswered], cleared }
}

async function probeAll(search: DuplicateSearch): Promise<Round> {
  const { peerId, addresses, cleared, own, limits, clock, signal, ...network } = search
  const { privateKey } = await createEphemeralIdentity()
  const probe = await createLibp2pMesh({ ...network, privateKey, clock, listen: [], mode: 'client' })
  const unanswered = new Set(addresses)
  /** The connections to a peer with this node's identity. Two addresses can share one. */
  const matches = new Set<Connection>()
  /** The hosts of those connections, and their addresses. */
  const matchingHosts = new Map<string, string>()
  const answeredHosts = new Set<string>()
  let handshakes = 0
  let accepted = 0

  const countAccepted = ({ detail }: Libp2pEvents['connection:open']): void => {
    if (detail.remotePeer.toString() === probe.peerId) accepted += 1
  }

  async function open(host: string, attempts: number): Promise<Connection> {
    let isAnswered = false
    const onAnswer = (): void => {
      isAnswered = true
      handshakes += 1
    }
    try {
      return await probe.open(host, { signal, onAnswer })
    } catch (error) {
      if (!isAnswered || attempts === 1) throw error
      // After a failed handshake, the next dial uses the other secret.
      return await open(host, attempts - 1)
    } finally {
      if (isAnswered) handshakes -= 1
    }
  }

  async function check(address: string): Promise<void> {
    const hosts = await probe.resolve(withoutPeerId(address))
    const checkHost = async (host: string): Promise<void> => {
      if (cleared?.has(host) === true) return
      const connection = await open(host, network.nextSecret === undefined ? 1 : 2)
      answeredHosts.add(host)
      if (connection.remotePeer.toString() !== peerId) return
      matches.add(connection)
      matchingHosts.set(host, address)
    }
    const results = await Promise.allSettled(hosts.map(checkHost))
    if (results.every(({ status }) => status === 'fulfilled')) unanswered.delete(address)
  }

  async function waitWhile(isWaiting: (waitedMs: number) => boolean): Promise<void> {
    for (let ms = 0; !signal.aborted && isWaiting(ms); ms += tickMs) await pause(clock, tickMs, signal)
  }

  own?.libp2p.addEventListener('connection:open', countAccepted)
  try {
    await probe.libp2p.start()
    let isDone = false
    void Promise.allSettled(addresses.map(check)).then(() => {
      isDone = true
    })
    await waitWhile(ms => !isDone && ms < (handshakes > 0 ? limits.handshakeMs : limits.answerMs))
    if (own !== undefined) await waitWhile(ms => accepted < matches.size && ms < acceptMsMax)
    signal.throwIfAborted()
    const suspects = new Map(accepted < matches.size ? matchingHosts : [])
    return {
      suspects,
      unanswered: [...unanswered],
      cleared: [...answeredHosts].filter(host => !suspects.has(host)),
    }
  } finally {
    own?.libp2p.removeEventListener('connection:open', countAccepted)
    await probe.stop()
  }
}
