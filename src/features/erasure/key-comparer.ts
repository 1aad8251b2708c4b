// Compares keys and erasures with each member periodically (anti-entropy), and repairs whatever either side has missed.
import type { Cancel, Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { type KeyStore, type KnownKeys, keyBuckets } from '../../store/key-store.ts'
import type { KeyCalls } from './key-calls.ts'
import { pageMax, pagesOf } from './key-pages.ts'

/** The interval between comparisons of members that agree. Each exchanges 64 fingerprints. */
const compareIntervalMs = 10_000
const roundMs = 200
const transientCodes = [
  'TIMEOUT',
  'PEER_UNREACHABLE',
  'OUTCOME_UNKNOWN',
  'UNAVAILABLE',
  'UNAUTHORIZED',
] as const

export interface KeyComparer {
  /**
   * Whether a comparison that began at or after `since` left both members equal, with no failure since. If not, one is
   * scheduled.
   */
  hasAgreedSince(peerId: string, since: number): boolean
  /** Whether the last comparison left both members equal, with no failure since. */
  hasAgreed(peerId: string): boolean
  /** Discards the last agreement, so that the member is compared again soon. */
  invalidate(peerId: string): void
  start(): void
  stop(): void
}

export interface KeyComparerInit {
  readonly store: Pick<KeyStore, 'fingerprints' | 'bucket'>
  readonly clock: Clock
  readonly log: Log
  readonly calls: Omit<KeyCalls, 'get'>
  /** Returns the peer ids of the other members. */
  readonly others: () => readonly string[]
  readonly isConnected: (peerId: string) => boolean
  /** Whether any subjects exist. Without them, members are compared only after a call of `hasAgreedSince`. */
  readonly isUsed: () => boolean
  readonly join: (known: KnownKeys) => Promise<void>
  /** Called after each round has started its comparisons. */
  readonly onRound: () => void
}

interface Peer {
  /** The start of the last successful comparison, or undefined if the member may have missed something since. */
  agreedAt: number | undefined
  comparedAt: number
  /** A caller waits for a comparison that begins at or after this time. */
  wantedSince: number
  isComparing: boolean
}

export function createKeyComparer(init: KeyComparerInit): KeyComparer {
  const { store, clock, log, calls, others, isConnected, join } = init
  const peers = new Map<string, Peer>()
  let cancel: Cancel = () => {}
  let isStopped = false
  /** True once a caller needs to know that other members have no additional keys. */
  let isAsked = false

  function peerOf(peerId: string): Peer {
    const known = peers.get(peerId)
    if (known !== undefined) return known
    const peer: Peer = {
      agreedAt: undefined,
      comparedAt: Number.NEGATIVE_INFINITY,
      wantedSince: Number.NEGATIVE_INFINITY,
      isComparing: false,
    }
    peers.set(peerId, peer)
    return peer
  }

  /** Exchanges differences until both members have the same keys. */
  async function compare(peerId: string): Promise<void> {
    const fingerprints = await calls.fingerprints(peerId)
    for (let bucket = 0; bucket < keyBuckets; bucket += 1) {
      if (fingerprints[bucket] === store.fingerprints()[bucket]) continue
      /** Whether each key or subject is erased on the other member. */
      const theirs = new Map<string, boolean>()
      for await (const page of pagesOf(after => calls.bucket(peerId, bucket, after))) {
        for (const { id, key } of page.keys) theirs.set(id, key === null)
        for (const subject of page.forgotten) theirs.set(subject, true)
        await join(page)
      }
      for await (const page of pagesOf(async after => store.bucket(bucket, { after, limit: pageMax }))) {
        const keys = page.keys.filter(({ id, key }) => theirs.get(id) !== (key === null))
        const forgotten = page.forgotten.filter(subject => !theirs.has(subject))
        if (keys.length + forgotten.length === 0) continue
        await calls.put(peerId, { keys, forgotten })
      }
    }
  }

  async function compareWith(peerId: string): Promise<void> {
    const peer = peerOf(peerId)
    peer.isComparing = true
    peer.comparedAt = clock.now()
    const { comparedAt } = peer
    try {
      await compare(peerId)
      peer.agreedAt = comparedAt
    } catch (error) {
      peer.agreedAt = undefined
      if (isStopped) return
      // A new node may be a member here before it knows that itself.
      const isExpected = hasCode(error, ...transientCodes)
      log[isExpected ? 'debug' : 'warn'](
        { peerId, error: String(error) },
        'keys: the comparison with another member failed',
      )
    } finally {
      peer.isComparing = false
    }
  }

  function round(): void {
    if (init.isUsed() || isAsked) startDueComparisons()
    init.onRound()
    cancel = clock.after(roundMs, round, 'poll')
  }

  function startDueComparisons(): void {
    const peerIds = others()
    for (const [peerId, peer] of peers) {
      // A disconnected member misses updates, so it must be compared again.
      if (!isConnected(peerId)) peer.agreedAt = undefined
      if (!peerIds.includes(peerId) && !peer.isComparing) peers.delete(peerId)
    }
    for (const peerId of peerIds) {
      const { isComparing, agreedAt, comparedAt, wantedSince } = peerOf(peerId)
      if (isComparing || !isConnected(peerId)) continue
      const isWanted = agreedAt === undefined || agreedAt < wantedSince
      if (clock.now() - comparedAt >= (isWanted ? roundMs : compareIntervalMs)) void compareWith(peerId)
    }
  }

  return {
    hasAgreedSince(peerId, since) {
      if (!isConnected(peerId)) return false
      isAsked = true
      const peer = peerOf(peerId)
      if (peer.agreedAt !== undefined && peer.agreedAt >= since) return true
      peer.wantedSince = Math.max(peer.wantedSince, since)
      return false
    },
    hasAgreed: peerId => peers.get(peerId)?.agreedAt !== undefined,
    invalidate(peerId) {
      const peer = peers.get(peerId)
      if (peer !== undefined) peer.agreedAt = undefined
    },
    start: round,
    stop() {
      isStopped = true
      cancel()
    },
  }
}
