// Keeps a connection to every member, redialling indefinitely. libp2p itself gives up after a few attempts. A relayed
// connection counts as a failure here, so that a direct one is tried again and again.
import type { Cancel, Clock, Random } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { backoffMs, withDeadline } from '../../time/waiting.ts'
import type { DialError, Mesh, PeerAddress } from '../mesh.ts'
import { connectPeer } from './connect-peer.ts'
import { toDialError } from './dial-error.ts'
import { secretAdvice } from './secret-advice.ts'
import { inDialOrder, isDirect, type Wiring, withoutPeerId } from './wiring.ts'

export interface RedialInit {
  /** The backoff after the first failure, which doubles with each further one. Defaults to 250. */
  readonly backoffMsMin?: number
  /** The maximum backoff in the first minute of an outage, so that a restart is noticed soon. Defaults to 2000. */
  readonly backoffMsMaxAtFirst?: number
  /** The maximum backoff after the first minute. Defaults to 10,000. */
  readonly backoffMsMax?: number
  /**
   * How long the node with the larger peer id lets the other one dial first. It is shorter at startup. Defaults to
   * 1000.
   */
  readonly politenessMs?: number
}

export interface MemberDialer extends Pick<Mesh, 'setMembers' | 'reach' | 'secretRefusedBy' | 'dialErrorOf'> {
  start(): void
  stop(): void
  member(peerId: string): PeerAddress | undefined
  members(): readonly PeerAddress[]
  /** Records the address at which a dial has reached the peer, which need not be a member yet. */
  remember(peerId: string, address: string): void
  /** The last address at which a dial has reached the peer. */
  workedAt(peerId: string): string | undefined
  /** Must be called whenever a link comes up, goes down, or changes its relay. */
  onLinkChange(peerId: string): void
}

export interface MemberDialerInit extends RedialInit {
  readonly peerId: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly wiring: Wiring
}

/** A member, or another peer that `reach` has connected through a relay. */
interface Target {
  peer: PeerAddress
  isMember: boolean
  failures: number
  /** The consecutive attempts in which the peer seemed to have another cluster secret. */
  secretRefusals: number
  /** The error of the last direct dial since the link has changed. */
  dialError?: DialError | undefined
  downSinceMs: number
  /** The relays that were asked. Each attempt continues with others, until all have refused. */
  readonly asked: Set<string>
  /** Aborts the current attempt. */
  dialling: AbortController | undefined
  timer: Cancel | undefined
}

/** How long an outage uses the shorter maximum backoff. */
const recentOutageMs = 60_000
/**
 * A starting node dials almost immediately, because the other members have backed off and their next attempt may be
 * seconds away. Only nodes that start together then risk dialling each other at once.
 */
const startingMs = 5000
const politenessWhileStartingMs = 100
/** Handshakes cost CPU time. With more of them at once, all would miss their deadlines. */
const handshakesMax = 8
/** The deadline for the hello of a connected peer, after which the connection is closed. */
const greetMsMax = 10_000
/** How long a member's addresses may stay silent before a relay is asked. */
const memberHeadStartMs = 1000
/** The same for a caller that waits. If a slow direct dial loses, the next one replaces the relayed connection. */
const callerHeadStartMs = 50
/** All members miss a dead one, and each must not ask all others on every attempt. */
const relaysPerAttemptMax = 3
/** After this many failed attempts, a host that accepts connections no longer counts as a busy member. */
const trustedFailuresMax = 3
/** A node with two secrets may try the wrong one first, so one refusal proves nothing. */
const secretRefusalsMin = 2
const rememberedMax = 1000

export function createMemberDialer(init: MemberDialerInit): MemberDialer {
  const { peerId: ownId, clock, random, log, wiring } = init
  const { backoffMsMin = 250, backoffMsMaxAtFirst = 2000, backoffMsMax = 10_000, politenessMs = 1000 } = init
  const targets = new Map<string, Target>()
  const worked = new Map<string, string>()
  let isRunning = false
  let startedAt = 0
  let handshakes = 0

  const members = (): readonly PeerAddress[] =>
    [...targets.values()].flatMap(({ peer, isMember }) => (isMember ? [peer] : []))

  function remember(peerId: string, address: string): void {
    if (worked.size >= rememberedMax)
      for (const known of worked.keys()) if (!targets.has(known)) worked.delete(known)
    worked.set(peerId, withoutPeerId(address))
  }

  /** The address that worked comes first. */
  function addressesOf({ peerId, addresses }: PeerAddress): readonly string[] {
    const announced = inDialOrder(addresses)
    const last = worked.get(peerId)
    return [...new Set(last === undefined ? announced : [last, ...announced])]
  }

  /**
   * The peers that could improve the connection to this one. A leaf relays only if no full member can. Last come the
   * other peers that this node has dialled: one may replace a lost relay, and be unable to join without a quorum.
   */
  function relaysFor(peerId: string): readonly string[] {
    const connected = members().filter(relay => relay.peerId !== peerId && isDirect(wiring, relay.peerId))
    const full = connected.filter(({ isLeaf }) => isLeaf !== true)
    const leaves = connected.filter(({ isLeaf }) => isLeaf === true)
    const isThroughLeaf = leaves.some(leaf => leaf.peerId === wiring.relayOf(peerId))
    if (wiring.hasConnection(peerId)) return isThroughLeaf ? full.map(relay => relay.peerId) : []
    const others = [...worked.keys()].filter(other => !targets.has(other) && isDirect(wiring, other))
    return [...[...full, ...leaves].map(relay => relay.peerId), ...others]
  }

  function schedule(target: Target, waitMs: number): void {
    if (!isRunning || target.timer !== undefined || target.dialling !== undefined) return
    target.timer = clock.after(waitMs, () => {
      target.timer = undefined
      void attempt(target)
    })
  }
  function courtesyMs({ peer }: Target): number {
    if (ownId < peer.peerId) return 0
    const isStarting = clock.now() - startedAt < startingMs
    return isStarting ? Math.min(politenessMs, politenessWhileStartingMs) : politenessMs
  }
  function delayMsOf(target: Target): number {
    const isRecent = clock.now() - target.downSinceMs < recentOutageMs
    const bounds = { backoffMsMin, backoffMsMax: isRecent ? backoffMsMaxAtFirst : backoffMsMax }
    return backoffMs(target.failures, bounds, random)
  }

  async function attempt(target: Target): Promise<void> {
    const { peerId, addresses } = target.peer
    const isWanted = (): boolean => isRunning && targets.get(peerId) === target && !isDirect(wiring, peerId)
    if (!isWanted()) return
    if (handshakes >= handshakesMax) return schedule(target, backoffMsMin * (0.5 + random()))
    const ending = new AbortController()
    target.dialling = ending
    try {
      await connectTarget(target, ending.signal)
      if (isWanted()) await greet(peerId)
    } catch (error) {
      const fields = { peerId, addresses, failures: target.failures + 1, err: error }
      if (isWanted()) log.debug(fields, 'mesh: a member cannot be reached directly')
    }
    target.dialling = undefined
    if (!isWanted()) return
    if (!ending.signal.aborted) target.failures += 1
    schedule(target, ending.signal.aborted ? 0 : delayMsOf(target))
  }

  async function connectTarget(target: Target, signal: AbortSignal): Promise<void> {
    const { peer, asked } = target
    const { peerId } = peer
    if (!wiring.isAllowed(peerId)) throw new Error('this peer is not allowed')
    if (wiring.hasConnection(peerId) && wiring.relayOf(peerId) === undefined) return
    if (relaysFor(peerId).every(relay => asked.has(relay))) asked.clear()
    const askedMax = asked.size + relaysPerAttemptMax
    // An attempt counts as a handshake only at first, or members behind NAT would delay the dials to all others.
    handshakes += 1
    let isCounted = true
    const release = (): void => {
      if (isCounted) handshakes -= 1
      isCounted = false
    }
    let isRefused = false
    const onSecretRefused = (): void => {
      isRefused = true
    }
    const dial: Wiring['dial'] = (to, at, options) => wiring.dial(to, at, { ...options, onSecretRefused })
    const address = await connectPeer({ dial, dialThrough: wiring.dialThrough }, clock, {
      peerId,
      addresses: addressesOf(peer),
      // The longer waits let the other side connect first.
      headStartMs: memberHeadStartMs * (1 + Number(ownId > peerId) + Number(peer.isLeaf === true)),
      distrustsAnswers: target.failures >= trustedFailuresMax,
      nextRelay() {
        release()
        const relay = asked.size < askedMax ? relaysFor(peerId).find(one => !asked.has(one)) : undefined
        if (relay !== undefined) asked.add(relay)
        return relay
      },
      onDialError(error) {
        target.dialError = toDialError(error)
      },
      signal,
    }).finally(() => {
      release()
      countSecretRefusal(target, isRefused && !isDirect(wiring, peerId))
    })
    if (address !== undefined) remember(peerId, address)
  }

  function countSecretRefusal(target: Target, isRefused: boolean): void {
    target.secretRefusals = isRefused ? target.secretRefusals + 1 : 0
    if (target.secretRefusals !== secretRefusalsMin) return
    const { peerId, addresses } = target.peer
    log.warn({ peerId, addresses }, `mesh: a member ${secretAdvice.what}; ${secretAdvice.todo}`)
  }

  const greet = (peerId: string): Promise<void> =>
    withDeadline(clock, greetMsMax, async signal => {
      try {
        await wiring.greet(peerId, signal)
      } catch (error) {
        if (signal.aborted && isRunning)
          wiring.hangUp(peerId, `the peer did not complete the handshake within ${greetMsMax} ms`)
        throw error
      }
    })

  function add(peer: PeerAddress, isMember: boolean): void {
    const idle = { failures: 0, asked: new Set<string>(), dialling: undefined, timer: undefined }
    const target: Target = { peer, isMember, secretRefusals: 0, downSinceMs: clock.now(), ...idle }
    targets.set(peer.peerId, target)
    if (!isDirect(wiring, peer.peerId)) schedule(target, courtesyMs(target))
  }

  function forget(target: Target): void {
    target.timer?.()
    target.dialling?.abort()
    targets.delete(target.peer.peerId)
  }

  function restart(target: Target, waitMs: number): void {
    target.failures = 0
    target.secretRefusals = 0
    target.dialError = undefined
    target.asked.clear()
    target.timer?.()
    target.timer = undefined
    if (!isDirect(wiring, target.peer.peerId)) schedule(target, waitMs)
  }

  async function reach(peer: PeerAddress, via: readonly string[], signal: AbortSignal): Promise<void> {
    const { peerId } = peer
    if (!wiring.hasConnection(peerId)) {
      const left = via.filter(relay => relay !== peerId && isDirect(wiring, relay))
      const address = await connectPeer(wiring, clock, {
        peerId,
        addresses: addressesOf(peer),
        headStartMs: callerHeadStartMs,
        nextRelay: () => left.shift(),
        signal,
      })
      if (address !== undefined) remember(peerId, address)
    }
    await wiring.greet(peerId, signal)
    if (!isDirect(wiring, peerId) && !targets.has(peerId)) add(peer, false)
  }

  return {
    start() {
      isRunning = true
      startedAt = clock.now()
      for (const target of targets.values()) schedule(target, courtesyMs(target))
    },
    stop() {
      isRunning = false
      for (const target of targets.values()) {
        target.timer?.()
        target.dialling?.abort()
      }
    },
    setMembers(list) {
      const listed = new Map(list.map(peer => [peer.peerId, peer]))
      listed.delete(ownId)
      for (const [peerId, target] of targets) if (target.isMember && !listed.has(peerId)) forget(target)
      for (const [peerId, peer] of listed) {
        const known = targets.get(peerId)
        if (known === undefined) {
          add(peer, true)
          continue
        }
        const isNew = peer.addresses.some(address => !known.peer.addresses.includes(address))
        known.peer = peer
        known.isMember = true
        if (!isNew || isDirect(wiring, peerId)) continue
        // Earlier failures say nothing about the new address, and a dial to an abandoned one may hang for a long time.
        known.dialling?.abort()
        restart(known, 0)
      }
    },
    async reach(peer, { via, signal }) {
      try {
        await reach(peer, via, signal)
      } catch (cause) {
        throw new GlynError('PEER_UNREACHABLE', `cannot connect to ${peer.peerId}: ${messageOf(cause)}`, {
          cause,
        })
      }
    },
    member(peerId) {
      const target = targets.get(peerId)
      return target?.isMember === true ? target.peer : undefined
    },
    members,
    remember,
    secretRefusedBy: () =>
      [...targets].flatMap(([peerId, { isMember, secretRefusals }]) =>
        isMember && secretRefusals >= secretRefusalsMin ? [peerId] : [],
      ),
    dialErrorOf: peerId => targets.get(peerId)?.dialError,
    workedAt: peerId => worked.get(peerId),
    onLinkChange(peerId) {
      const target = targets.get(peerId)
      if (target === undefined) return
      if (!target.isMember && wiring.relayOf(peerId) === undefined) return forget(target)
      target.downSinceMs = clock.now()
      // The other side of a new relayed link has failed to dial this node, which says nothing about the opposite way.
      restart(target, wiring.isUp(peerId) ? 0 : backoffMsMin * random() + courtesyMs(target))
    },
  }
}
