// Keeps a connection to every member, redialling indefinitely. libp2p itself gives up after a few attempts.
import { multiaddr } from '@multiformats/multiaddr'
import type { Cancel, Clock, Random } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { backoffMs, withDeadline } from '../../time/waiting.ts'
import type { PeerAddress } from '../mesh.ts'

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
  /** The dial deadline for each address but the last, which gets `greetTimeoutMs`. Defaults to 3000. */
  readonly addressTimeoutMs?: number
  /** The deadline for the hello of a connected peer, after which the connection is closed. Defaults to 10,000. */
  readonly greetTimeoutMs?: number
}

export interface MemberDialer {
  start(): void
  stop(): void
  setMembers(members: readonly PeerAddress[]): void
  isMember(peerId: string): boolean
  members(): readonly string[]
  /** The members with the addresses that are dialled. */
  listed(): readonly PeerAddress[]
  /** Must be called whenever a peer connects or disconnects. */
  onPeerChange(peerId: string, connected: boolean): void
}

export interface MemberDialerInit extends RedialInit {
  readonly peerId: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly isUp: (peerId: string) => boolean
  readonly isAllowed: (peerId: string) => boolean
  readonly hasConnection: (peerId: string) => boolean
  /** Connects to one address. */
  readonly dial: (address: string, signal: AbortSignal) => Promise<void>
  /** Waits for the hello of a connected peer. */
  readonly greet: (peerId: string, signal: AbortSignal) => Promise<void>
  readonly hangUp: (peerId: string, reason: string) => void
}

interface Member {
  addresses: readonly string[]
  failures: number
  downSinceMs: number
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
const diallingMax = 8

export function createMemberDialer(init: MemberDialerInit): MemberDialer {
  const { peerId: ownId, clock, random, log, isUp, isAllowed } = init
  const { backoffMsMin = 250, backoffMsMaxAtFirst = 2000, backoffMsMax = 10_000 } = init
  const { politenessMs = 1000, addressTimeoutMs = 3000, greetTimeoutMs = 10_000 } = init
  const members = new Map<string, Member>()
  let isRunning = false
  let startedAt = 0
  let dialling = 0

  const schedule = (peerId: string, member: Member, waitMs: number): void => {
    if (!isRunning || member.timer !== undefined || member.dialling !== undefined) return
    member.timer = clock.after(waitMs, () => {
      member.timer = undefined
      void attempt(peerId, member)
    })
  }
  const courtesyMs = (peerId: string): number => {
    if (ownId < peerId) return 0
    const isStarting = clock.now() - startedAt < startingMs
    return isStarting ? Math.min(politenessMs, politenessWhileStartingMs) : politenessMs
  }

  const delayMsOf = (member: Member): number => {
    const isRecent = clock.now() - member.downSinceMs < recentOutageMs
    const bounds = { backoffMsMin, backoffMsMax: isRecent ? backoffMsMaxAtFirst : backoffMsMax }
    return backoffMs(member.failures, bounds, random)
  }

  const attempt = async (peerId: string, member: Member): Promise<void> => {
    const isWanted = (): boolean => isRunning && members.get(peerId) === member && !isUp(peerId)
    if (!isWanted()) return
    if (dialling >= diallingMax) {
      schedule(peerId, member, backoffMsMin * (0.5 + random()))
      return
    }
    dialling += 1
    const ending = new AbortController()
    member.dialling = ending
    try {
      await reach(peerId, member, { isWanted, signal: ending.signal })
    } catch (error) {
      if (isWanted()) {
        const fields = { peerId, addresses: member.addresses, failures: member.failures + 1, err: error }
        log.debug(fields, 'mesh: a member cannot be reached')
      }
    }
    dialling -= 1
    member.dialling = undefined
    if (!isWanted()) return
    if (!ending.signal.aborted) member.failures += 1
    schedule(peerId, member, ending.signal.aborted ? 0 : delayMsOf(member))
  }

  const reach = async (
    peerId: string,
    member: Member,
    { isWanted, signal: ending }: { readonly isWanted: () => boolean; readonly signal: AbortSignal },
  ): Promise<void> => {
    if (!isAllowed(peerId)) throw new Error('this peer is not allowed')
    let obstacle: unknown = new Error('the member has no known address')
    for (const [index, address] of member.addresses.entries()) {
      if (!isWanted() || ending.aborted || init.hasConnection(peerId)) break
      const timeoutMs = index === member.addresses.length - 1 ? greetTimeoutMs : addressTimeoutMs
      try {
        const dial = (signal: AbortSignal): Promise<void> => init.dial(withPeerId(address, peerId), signal)
        await withDeadline(clock, timeoutMs, dial, ending)
        break
      } catch (error) {
        obstacle = error
      }
    }
    if (!isWanted()) return
    if (!init.hasConnection(peerId)) throw obstacle
    await withDeadline(clock, greetTimeoutMs, async signal => {
      try {
        await init.greet(peerId, signal)
      } catch (error) {
        if (signal.aborted && isWanted())
          init.hangUp(peerId, `the peer did not complete the handshake within ${greetTimeoutMs} ms`)
        throw error
      }
    })
  }

  const forget = (peerId: string, member: Member): void => {
    member.timer?.()
    members.delete(peerId)
  }

  return {
    start: () => {
      isRunning = true
      startedAt = clock.now()
      for (const [peerId, member] of members) schedule(peerId, member, courtesyMs(peerId))
    },
    stop: () => {
      isRunning = false
      for (const member of members.values()) member.timer?.()
    },
    setMembers: list => {
      const listed = new Map(list.map(({ peerId, addresses }) => [peerId, addresses]))
      listed.delete(ownId)
      for (const [peerId, member] of members) if (!listed.has(peerId)) forget(peerId, member)
      for (const [peerId, addresses] of listed) {
        const known = members.get(peerId)
        if (known !== undefined) {
          const isNew = addresses.some(address => !known.addresses.includes(address))
          known.addresses = addresses
          if (!isNew || isUp(peerId)) continue
          // Earlier failures say nothing about the new address, and a dial to an abandoned one may hang for a long
          // time.
          known.failures = 0
          known.dialling?.abort()
          known.timer?.()
          known.timer = undefined
          schedule(peerId, known, 0)
          continue
        }
        const member = {
          addresses,
          failures: 0,
          downSinceMs: clock.now(),
          dialling: undefined,
          timer: undefined,
        }
        members.set(peerId, member)
        if (!isUp(peerId)) schedule(peerId, member, courtesyMs(peerId))
      }
    },
    isMember: peerId => members.has(peerId),
    members: () => [...members.keys()],
    listed: () => [...members].map(([peerId, { addresses }]) => ({ peerId, addresses })),
    onPeerChange: (peerId, connected) => {
      const member = members.get(peerId)
      if (member === undefined) return
      member.timer?.()
      member.timer = undefined
      member.failures = 0
      if (connected) return
      member.downSinceMs = clock.now()
      schedule(peerId, member, backoffMsMin * random() + courtesyMs(peerId))
    },
  }
}

/** Appends `/p2p/<peer id>` to the address, so that no other peer can answer for the member. */
export function withPeerId(address: string, peerId: string): string {
  return address.includes('/p2p/') ? address : `${address.replace(/\/$/, '')}/p2p/${peerId}`
}

/** Returns the peer id in an address, if any. Throws the library's INVALID_MULTIADDR errors. */
export function peerIdOfAddress(address: string): string | undefined {
  return multiaddr(address)
    .getComponents()
    .findLast(component => component.name === 'p2p')?.value
}
