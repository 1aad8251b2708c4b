// Replicates all keys and erasures to every member. New keys are pushed at once, and periodic comparisons
// (anti-entropy) repair whatever a member missed.
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { KnownKeys } from '../../store/key-store.ts'
import { serveKeyCalls } from './key-calls.ts'
import { createKeyComparer, type KeyComparer } from './key-comparer.ts'
import { createKeyPusher, type KeyPusher } from './key-pusher.ts'
import type { MemberMethodNeeds } from './member-methods.ts'
import { type MergeKeysInit, mergeKeys } from './merge-keys.ts'

/** How long a restarted node waits for unreachable members to report the erasures that it missed. */
const firstCompareMsMax = 30_000

export interface KeyExchangeInit extends MemberMethodNeeds, MergeKeysInit {
  readonly self: string
  readonly clock: Clock
  readonly log: Log
  readonly isConnected: (peerId: string) => boolean
  /** Returns the peer ids of a partition's voters. */
  readonly votersOf: (partition: number) => readonly string[]
  /** Whether this node's code declares any subjects. */
  readonly hasSubjects: boolean
}

/** How keys and erasures become durable and reach every member. `database/database-exchange.ts` is the other implementation. */
export interface KeyExchange
  extends Pick<KeyPusher, 'isDurable' | 'makeDurable'>,
    Pick<KeyComparer, 'hasAgreedSince'> {
  /**
   * Merges keys and erasures from another source. When it resolves, they are durable and no destroyed data remains in
   * memory.
   */
  join(known: KnownKeys): Promise<void>
  /** Requests the key from the reachable members, and returns whether this node has it now. */
  fetch(key: string): Promise<boolean>
  /**
   * Loads all durable keys and erasures, if one location has them all. Returns false if the caller must ask a majority of
   * the members instead.
   */
  loadAll(): Promise<boolean>
  /** Why the location of the keys cannot be read or written, or null. */
  problem(): string | null
  /** Why keys can reach the log of a database server, if they can. */
  exposure(): string | undefined
  /** Lists where destroyed keys may remain outside the members. */
  remainingCopies(): readonly string[]
  /** Whether this node has asked the other members for missed erasures since it started. */
  isReady(): boolean
  /** Resolves once this node is ready, which takes at most `firstCompareMsMax`. */
  whenReady(): Promise<void>
  start(): void
  stop(): void
}

export function createKeyExchange(init: KeyExchangeInit): KeyExchange {
  const { self, store, clock, log, isConnected } = init
  const members = (): readonly string[] => init.listMembers().map(({ peerId }) => peerId)
  const others = (): readonly string[] => members().filter(peerId => peerId !== self)
  const isUsed = (): boolean => init.hasSubjects || !store.isEmpty()
  const join = (known: KnownKeys): Promise<void> => mergeKeys(init, known)
  const calls = serveKeyCalls(init, join)
  const comparer = createKeyComparer({ ...init, calls, others, isUsed, join, onRound: maybeReady })
  const pusher = createKeyPusher({ ...init, calls, others, join, onFailure: comparer.invalidate })

  let startedAt = 0
  let hasCompared = false
  const waiting: (() => void)[] = []
  const isReady = (): boolean => hasCompared || !isUsed()

  /** A node is ready once it has compared with a majority and with every connected member, or after a timeout. */
  function maybeReady(): void {
    if (isReady()) {
      for (const wake of waiting.splice(0)) wake()
      return
    }
    const all = members()
    if (!all.includes(self)) return
    const agreed = others().filter(comparer.hasAgreed)
    const missing = others().filter(peerId => isConnected(peerId) && !agreed.includes(peerId))
    const isMajority = 2 * (agreed.length + 1) > all.length
    const isLate = clock.now() - startedAt >= firstCompareMsMax
    if (!(isMajority && missing.length === 0) && !isLate) return
    hasCompared = true
    if (!isMajority) {
      log.warn(
        { asked: agreed.length, members: all.length },
        'keys: too few members could be asked which subjects were erased while this node was down. It continues with its own list, and asks again when they are reachable',
      )
    }
    for (const wake of waiting.splice(0)) wake()
  }

  async function fetch(key: string): Promise<boolean> {
    for (const peerId of others().filter(isConnected)) {
      try {
        const known = await calls.get(peerId, key)
        if (known.keys.length > 0) await join(known)
        if (store.find(key) !== undefined) return true
      } catch (error) {
        log.debug({ peerId, error: String(error) }, 'keys: a key could not be fetched')
      }
    }
    return store.find(key) !== undefined
  }

  return {
    join,
    isDurable: pusher.isDurable,
    makeDurable: pusher.makeDurable,
    fetch,
    loadAll: async () => false,
    problem: () => null,
    exposure: () => undefined,
    remainingCopies: () => [],
    isReady,
    whenReady: () => (isReady() ? Promise.resolve() : new Promise(resolve => waiting.push(resolve))),
    hasAgreedSince: comparer.hasAgreedSince,
    start() {
      startedAt = clock.now()
      comparer.start()
    },
    stop() {
      comparer.stop()
      pusher.stop()
      for (const wake of waiting.splice(0)) wake()
    },
  }
}
