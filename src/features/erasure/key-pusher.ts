// Pushes a new key to the other members, and tracks when a majority of its partition's voters has it on disk.
import { LRUCache } from 'lru-cache'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { KeyStore, KnownKeys, SubjectKey } from '../../store/key-store.ts'
import { within } from '../../time/waiting.ts'
import { type KeyCalls, requestTimeoutMs } from './key-calls.ts'
import { pageMax } from './key-pages.ts'
import { parseKnownKeys } from './known-keys-codec.ts'

/** The delay before a key is pushed again to the members that have not confirmed it. */
const retryDelayMs = 200
/** The limit on keys queued for one member. */
const queueMax = 50_000
/** The number of keys for which this node remembers which members have them. */
const confirmedMax = 100_000

export interface KeyPusher {
  /** Whether a majority of the partition's voters has confirmed that the key is on disk. */
  isDurable(key: string, partition: number): boolean
  /** Resolves once {@link isDurable} holds or the key is destroyed. Throws UNAVAILABLE after a few seconds. */
  makeDurable(key: SubjectKey, partition: number): Promise<void>
  stop(): void
}

export interface KeyPusherInit {
  readonly self: string
  readonly store: Pick<KeyStore, 'find'>
  readonly clock: Clock
  readonly calls: Pick<KeyCalls, 'put'>
  /** Returns the peer ids of the other members. */
  readonly others: () => readonly string[]
  readonly isConnected: (peerId: string) => boolean
  readonly votersOf: (partition: number) => readonly string[]
  readonly join: (known: KnownKeys) => Promise<void>
  /** Called when a member may have missed keys. */
  readonly onFailure: (peerId: string) => void
}

/** The keys that wait to be sent to one member. At most one page is in flight. */
interface Outbox {
  readonly queue: { readonly key: SubjectKey; resolve(): void; reject(error: unknown): void }[]
  isSending: boolean
}

export function createKeyPusher(init: KeyPusherInit): KeyPusher {
  const { self, store, clock, calls, others, isConnected, join } = init
  /** A member has an outbox only while keys wait for it. */
  const outboxes = new Map<string, Outbox>()
  // With `max`, the cache would preallocate all slots, which costs milliseconds and megabytes even on nodes without
  // keys.
  const confirmed = new LRUCache<string, Set<string>>({ maxSize: confirmedMax, sizeCalculation: () => 1 })
  let isStopped = false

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
    const outbox = outboxes.get(peerId) ?? { queue: [], isSending: false }
    if (outbox.queue.length >= queueMax) {
      return Promise.reject(
        new GlynError('OVERLOADED', `${queueMax} keys are waiting to be sent to ${peerId}`),
      )
    }
    outboxes.set(peerId, outbox)
    return new Promise((resolve, reject) => {
      outbox.queue.push({ key, resolve, reject })
      if (!outbox.isSending) clock.soon(() => void drain(peerId))
    })
  }

  async function drain(peerId: string): Promise<void> {
    const outbox = outboxes.get(peerId)
    if (outbox === undefined || outbox.isSending) return
    outbox.isSending = true
    while (outbox.queue.length > 0) {
      const page = outbox.queue.splice(0, pageMax)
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
        init.onFailure(peerId)
        for (const { reject } of page) reject(error)
      }
    }
    outboxes.delete(peerId)
  }

  async function putPage(peerId: string, keys: readonly SubjectKey[]): Promise<void> {
    // A key that was destroyed while it was queued is sent as destroyed.
    const known = { keys: keys.map(key => store.find(key.id) ?? key), forgotten: [] }
    const forgotten = await calls.put(peerId, known)
    if (forgotten.length > 0) await join(parseKnownKeys({ keys: [], forgotten }))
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
      await within(clock, retryDelayMs, progress.promise)
    }
  }

  function notDurable({ aggregate }: SubjectKey, partition: number): GlynError {
    const voters = init.votersOf(partition)
    return new GlynError(
      'UNAVAILABLE',
      `the key of ${aggregate.type} ${aggregate.id} is not on a majority of the ${voters.length} voters of partition ${partition} yet`,
    )
  }

  return {
    isDurable,
    makeDurable,
    stop() {
      isStopped = true
      for (const { queue } of outboxes.values()) {
        for (const { reject } of queue.splice(0)) {
          reject(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
        }
      }
    },
  }
}
