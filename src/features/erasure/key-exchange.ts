// Replicates all keys and erasures to every member. New keys are pushed at once, and periodic comparisons
// (anti-entropy) repair whatever a member missed.
import { LRUCache } from 'lru-cache'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Log } from '../../core/log.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import { bucketOf } from '../../store/key-fingerprints.ts'
import { type KeyStore, type KnownKeys, keyBuckets, type SubjectKey } from '../../store/key-store.ts'
import { within } from '../../time/waiting.ts'
import { formatKnownKeys, parseKnownKeys } from './known-keys-codec.ts'

const putMethod = 'keys.put'
const getMethod = 'keys.get'
const compareMethod = 'keys.compare'
const bucketMethod = 'keys.bucket'

const requestTimeoutMs = 5000
/** The interval between comparisons of members that agree. Each exchanges 64 fingerprints. */
const compareIntervalMs = 10_000
const roundMs = 200
/** The number of keys in one message, which makes about 100 KiB. */
export const pageMax = 500
/** The limit on keys queued for one member. */
const queueMax = 50_000
/** The number of keys for which this node remembers which members have them. */
const confirmedMax = 100_000
/** How long a restarted node waits for unreachable members to report the erasures that it missed. */
const firstCompareMsMax = 30_000

export interface KeyExchangeInit {
  readonly self: string
  readonly store: KeyStore
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  /** Returns the peer ids of all members, including this one. */
  readonly members: () => readonly string[]
  readonly isConnected: (peerId: string) => boolean
  /** Returns the peer ids of a partition's voters. */
  readonly votersOf: (partition: number) => readonly string[]
  /** Whether this node's code declares any subjects. */
  readonly hasSubjects: boolean
  /** Called with keys that this node has just destroyed, before it confirms that to any caller. */
  readonly onDestroyed: (keys: readonly SubjectKey[]) => void
  /** Called when more keys need a tombstone, including keys that arrived already destroyed. */
  readonly onUntold?: () => void
  /** Called with the keys that this node did not have before, once they are durable. */
  readonly onNewKeys?: (keys: readonly SubjectKey[]) => void
}

export interface KeyExchange {
  /**
   * Merges keys and erasures from another source. When it resolves, they are durable and no destroyed data remains in
   * memory.
   */
  join(known: KnownKeys): Promise<void>
  /** Whether a majority of the partition's voters has confirmed that the key is on disk. */
  isDurable(key: string, partition: number): boolean
  /** Resolves once {@link isDurable} holds or the key is destroyed. Throws UNAVAILABLE after a few seconds. */
  makeDurable(key: SubjectKey, partition: number): Promise<void>
  /** Requests the key from the reachable members, and returns whether this node has it now. */
  fetch(key: string): Promise<boolean>
  /** Whether this node has asked the other members for missed erasures since it started. */
  isReady(): boolean
  /** Resolves once this node is ready, which takes at most `firstCompareMsMax`. */
  whenReady(): Promise<void>
  /**
   * Whether a comparison that began at or after `since` left both members equal, with no failure since. If not, one is
   * scheduled.
   */
  hasAgreedSince(peerId: string, since: number): boolean
  start(): void
  stop(): void
}

interface Peer {
  agreedAt: number | undefined
  comparedAt: number
  /** A caller waits for a comparison that begins at or after this time. */
  wantedSince: number
  isComparing: boolean
  readonly queue: { readonly key: SubjectKey; resolve(): void; reject(error: unknown): void }[]
  isPutting: boolean
}

export function createKeyExchange(init: KeyExchangeInit): KeyExchange {
  const { self, store, rpc, clock, log, members, isConnected } = init
  const peers = new Map<string, Peer>()
  // With `max`, the cache would preallocate all slots, which costs milliseconds and megabytes even on nodes without
  // keys.
  const confirmed = new LRUCache<string, Set<string>>({ maxSize: confirmedMax, sizeCalculation: () => 1 })
  let cancel: Cancel = () => {}
  let isStopped = false
  let hasCompared = false
  let startedAt = 0
  const waiting: (() => void)[] = []

  const others = (): readonly string[] => members().filter(peerId => peerId !== self)
  /** True once a caller needs to know that other members have no additional keys. */
  let isAsked = false
  const isUsed = (): boolean => init.hasSubjects || !store.isEmpty()
  const isReady = (): boolean => hasCompared || !isUsed()

  function peerOf(peerId: string): Peer {
    const known = peers.get(peerId)
    if (known !== undefined) return known
    const peer: Peer = {
      agreedAt: undefined,
      comparedAt: Number.NEGATIVE_INFINITY,
      wantedSince: Number.NEGATIVE_INFINITY,
      isComparing: false,
      queue: [],
      isPutting: false,
    }
    peers.set(peerId, peer)
    return peer
  }

  async function ask<T>(peerId: string, method: string, body: unknown): Promise<T> {
    return decodeJson<T>(await rpc.request(peerId, method, encodeJson(body), { timeoutMs: requestTimeoutMs }))
  }

  async function join(known: KnownKeys): Promise<void> {
    const fresh = known.keys.filter(({ id }) => store.find(id) === undefined)
    const destroyed = await store.join(known)
    if (destroyed.length > 0) init.onDestroyed(destroyed)
    if (fresh.length > 0) init.onNewKeys?.(fresh)
    const isGone = ({ key, subject }: SubjectKey): boolean => key === null || store.isForgotten(subject)
    if (destroyed.length > 0 || fresh.some(isGone)) init.onUntold?.()
  }

  function confirm(key: string, peerId: string): void {
    const known = confirmed.get(key)
    if (known === undefined) confirmed.set(key, new Set([peerId]))
    else known.add(peerId)
  }

  /**
   * Resolves when the member has the key on disk, or reports that its subject is erased, which is then applied here
   * too.
   */
  function put(peerId: string, key: SubjectKey): Promise<void> {
    const peer = peerOf(peerId)
    if (peer.queue.length >= queueMax) {
      return Promise.reject(new GlynError('OVERLOADED', `${queueMax} keys wait for ${peerId}`))
    }
    return new Promise((resolve, reject) => {
      peer.queue.push({ key, resolve, reject })
      if (!peer.isPutting) clock.soon(() => void drainQueue(peerId, peer))
    })
  }

  async function drainQueue(peerId: string, peer: Peer): Promise<void> {
    if (peer.isPutting) return
    peer.isPutting = true
    while (peer.queue.length > 0) {
      const page = peer.queue.splice(0, pageMax)
      try {
        await putPage(
          peerId,
          page.map(({ key }) => key),
        )
        for (const { key, resolve } of page) {
          confirm(key.id, peerId)
          resolve()
        }
      } catch (error) {
        peer.agreedAt = undefined
        for (const { reject } of page) reject(error)
      }
    }
    peer.isPutting = false
  }

  async function putPage(peerId: string, keys: readonly SubjectKey[]): Promise<void> {
    // A key that was destroyed while it was queued is sent as destroyed.
    const known = { keys: keys.map(key => store.find(key.id) ?? key), forgotten: [] }
    const { forgotten } = await ask<{ readonly forgotten: readonly string[] }>(
      peerId,
      putMethod,
      formatKnownKeys(known),
    )
    if (forgotten.length > 0) await join(parseKnownKeys({ keys: [], forgotten }))
  }

  /** Exchanges differences until both members have the same keys. */
  async function compare(peerId: string): Promise<void> {
    const { fingerprints } = await ask<{ readonly fingerprints: readonly number[] }>(
      peerId,
      compareMethod,
      {},
    )
    for (let bucket = 0; bucket < keyBuckets; bucket += 1) {
      if (fingerprints[bucket] === store.fingerprints()[bucket]) continue
      const theirs = new Map<string, boolean>()
      for await (const page of pagesOf(after => askBucket(peerId, bucket, after))) {
        for (const { id, key } of page.keys) theirs.set(id, key === null)
        for (const subject of page.forgotten) theirs.set(subject, true)
        await join(page)
      }
      for await (const page of pagesOf(async after => store.bucket(bucket, { after, limit: pageMax }))) {
        const keys = page.keys.filter(({ id, key }) => theirs.get(id) !== (key === null))
        const forgotten = page.forgotten.filter(subject => !theirs.has(subject))
        if (keys.length + forgotten.length === 0) continue
        await ask(peerId, putMethod, formatKnownKeys({ keys, forgotten }))
      }
    }
  }

  const askBucket = async (peerId: string, bucket: number, after: string): Promise<KnownKeys> =>
    parseKnownKeys(await ask(peerId, bucketMethod, { bucket, after }))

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
      log[isExpected ? 'debug' : 'warn']({ peerId, error: String(error) }, 'keys: they could not be compared')
    } finally {
      peer.isComparing = false
    }
  }

  function round(): void {
    if (isUsed() || isAsked) {
      for (const peerId of peers.keys()) {
        const peer = peers.get(peerId)
        // A disconnected member misses updates, so it must be compared again.
        if (peer !== undefined && !isConnected(peerId)) peer.agreedAt = undefined
        if (!members().includes(peerId) && peer?.isComparing === false && !peer.isPutting)
          peers.delete(peerId)
      }
      for (const peerId of others()) {
        const { isComparing, agreedAt, comparedAt, wantedSince } = peerOf(peerId)
        if (isComparing || !isConnected(peerId)) continue
        const isWanted = agreedAt === undefined || agreedAt < wantedSince
        if (clock.now() - comparedAt >= (isWanted ? roundMs : compareIntervalMs)) void compareWith(peerId)
      }
    }
    maybeReady()
    cancel = clock.after(roundMs, round)
  }

  function maybeReady(): void {
    if (isReady()) {
      for (const wake of waiting.splice(0)) wake()
      return
    }
    const all = members()
    if (!all.includes(self)) return
    const agreed = others().filter(peerId => peers.get(peerId)?.agreedAt !== undefined)
    const missing = others().filter(peerId => isConnected(peerId) && !agreed.includes(peerId))
    const isMajority = 2 * (agreed.length + 1) > all.length
    const isLate = clock.now() - startedAt >= firstCompareMsMax
    if (!(isMajority && missing.length === 0) && !isLate) return
    hasCompared = true
    if (!isMajority) {
      log.warn(
        { asked: agreed.length, members: all.length },
        'keys: too few members could be asked what was forgotten while this node was away; it goes on with what it knows, and asks when they are there',
      )
    }
    for (const wake of waiting.splice(0)) wake()
  }

  const isDurable = (key: string, partition: number): boolean => {
    const voters = init.votersOf(partition)
    const have = voters.filter(peerId => peerId === self || confirmed.get(key)?.has(peerId) === true)
    return 2 * have.length > voters.length
  }

  async function makeDurable(key: SubjectKey, partition: number): Promise<void> {
    const deadline = clock.now() + requestTimeoutMs
    const isDone = (): boolean => isDurable(key.id, partition) || store.find(key.id)?.key === null
    const inFlight = new Set<string>()
    while (!isDone()) {
      if (isStopped) throw new GlynError('SHUTTING_DOWN', 'this node is stopping')
      if (clock.now() >= deadline) throw notDurable(key, partition)
      const progress = Promise.withResolvers<void>()
      for (const peerId of others()) {
        if (inFlight.has(peerId) || confirmed.get(key.id)?.has(peerId) === true || !isConnected(peerId))
          continue
        inFlight.add(peerId)
        put(peerId, key).then(
          () => {
            inFlight.delete(peerId)
            progress.resolve()
          },
          () => void inFlight.delete(peerId),
        )
      }
      await within(clock, roundMs, progress.promise)
    }
  }

  function notDurable({ aggregate }: SubjectKey, partition: number): GlynError {
    const voters = init.votersOf(partition)
    return new GlynError(
      'UNAVAILABLE',
      `the key of ${aggregate.type} ${aggregate.id} is not on a majority of the ${voters.length} voters of partition ${partition} yet`,
    )
  }

  async function fetch(key: string): Promise<boolean> {
    for (const peerId of others().filter(isConnected)) {
      try {
        const known = parseKnownKeys(await ask(peerId, getMethod, { key }))
        if (known.keys.length > 0) await join(known)
        if (store.find(key) !== undefined) return true
      } catch (error) {
        log.debug({ peerId, error: String(error) }, 'keys: one could not be fetched')
      }
    }
    return store.find(key) !== undefined
  }

  const serve = (method: string, handler: (body: never) => unknown): void =>
    rpc.serve(method, async (from, body) => {
      if (!members().includes(from)) {
        throw new GlynError('UNAUTHORIZED', `${method}: ${from} is no member of this cluster`)
      }
      return encodeJson(await handler(decodeJson<never>(body)))
    })

  serve(compareMethod, () => ({ fingerprints: store.fingerprints() }))
  serve(bucketMethod, ({ bucket, after }: { readonly bucket: number; readonly after: string }) =>
    formatKnownKeys(store.bucket(bucket, { after: String(after), limit: pageMax })),
  )
  serve(getMethod, ({ key }: { readonly key: string }) => {
    const found = store.find(String(key))
    return formatKnownKeys({ keys: found === undefined ? [] : [found], forgotten: [] })
  })
  serve(putMethod, async (body: unknown) => {
    const known = parseKnownKeys(body)
    await join(known)
    const subjects = new Set(known.keys.map(({ subject }) => subject))
    return { forgotten: [...subjects].filter(subject => store.isForgotten(subject)) }
  })

  return {
    join,
    isDurable,
    makeDurable,
    fetch,
    isReady,
    whenReady: () => (isReady() ? Promise.resolve() : new Promise(resolve => waiting.push(resolve))),
    hasAgreedSince(peerId, since) {
      if (!isConnected(peerId)) return false
      isAsked = true
      const peer = peerOf(peerId)
      if (peer.agreedAt !== undefined && peer.agreedAt >= since) return true
      peer.wantedSince = Math.max(peer.wantedSince, since)
      return false
    },
    start() {
      startedAt = clock.now()
      round()
    },
    stop() {
      isStopped = true
      cancel()
      for (const { queue } of peers.values()) {
        for (const { reject } of queue.splice(0)) {
          reject(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
        }
      }
      for (const wake of waiting.splice(0)) wake()
    },
  }
}

const transientCodes = [
  'TIMEOUT',
  'PEER_UNREACHABLE',
  'OUTCOME_UNKNOWN',
  'UNAVAILABLE',
  'UNAUTHORIZED',
] as const

/**
 * Pages through a bucket. `read` returns at most {@link pageMax} items per list. Both lists continue after the same
 * item, so some items may repeat, which is harmless.
 */
export async function* pagesOf(read: (after: string) => Promise<KnownKeys>): AsyncGenerator<KnownKeys> {
  for (let after = ''; ; ) {
    const page = await read(after)
    yield page
    const ends = [
      page.keys.length < pageMax ? undefined : page.keys.at(-1)?.id,
      page.forgotten.length < pageMax ? undefined : page.forgotten.at(-1),
    ].filter(end => end !== undefined)
    const [next] = ends.sort()
    if (next === undefined || bucketOf(next) < 0) return
    after = next
  }
}
