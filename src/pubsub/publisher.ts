// Publishes the commits of the partitions led here on the gossip topic, together with messages to queries.
//
// It sends few, large messages, because a signed message costs every node about a millisecond of CPU time. It sends
// even fewer while many other nodes publish, or while all subscribers are replicas, which learn of commits through
// Raft. Beyond the byte budget, a message carries only the heads.

import type { Cancel, Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { hash32 } from '../core/partitions/hash.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Entry } from '../raft/entry.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { encodeTopicMessage, type PartitionEntries, type WireMessage } from './topic-message.ts'

/** An idle node publishes almost immediately, and a busy one at most once per `flushGapMs`. */
const flushMsMin = 4
const flushGapMs = 100
/**
 * The interval while all direct subscribers already know the commits. Publishing must continue, because subscribers of
 * other nodes are not visible here.
 */
const knownGapMs = 500
/** Another node counts as publishing for this long after its last message. */
const publishingMs = 1000
/**
 * A token bucket for entries: the most bytes per message, and the refill rate, which covers a few hundred small events.
 * A full bucket holds an event of 256 KiB with its names and metadata, as the manual promises.
 */
const budgetBytesMax = (256 + 16) * 1024
const budgetBytesPerSecond = 64 * 1024
/** With less budget than this, no entry is read to check whether it fits. */
const entryBytesMin = 1024
/** The size limits for messages to queries: per flush, and for the queue, which holds about a second's worth. */
const messagesBytesMax = 256 * 1024
const waitingBytesMax = 2 * 1024 * 1024
/** The overhead of a message apart from its data and names. */
const messageBytesMin = 64

export interface PublisherInit {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly topic: string
  readonly clusterId: () => string
  /**
   * Returns entries from..to of a local partition within `bytesMax`, but at least one. Empty if the partition is no
   * longer stored here.
   */
  readonly entries: (
    partition: number,
    range: { readonly from: number; readonly to: number; readonly bytesMax: number },
  ) => readonly Entry[]
  readonly isMember: (peerId: string) => boolean
  /** Whether the peer learns of this partition's commits through Raft. The partition is led here. */
  readonly learnsThroughRaft: (partition: number, peerId: string) => boolean
}

export interface Publisher {
  /**
   * Reports that entries from..to of a partition led here were committed. It must never be called before the commit.
   */
  committed(
    partition: number,
    range: { readonly from: number; readonly to: number; readonly term: number },
  ): void
  /**
   * Sends a message to queries with the next flush. Resolves with the number of direct recipients, which forward it.
   * Throws OVERLOADED if the queue is full, SHUTTING_DOWN, and the mesh's errors.
   */
  publish(message: WireMessage): Promise<number>
  /** Reports that a message of another node has arrived on the topic. */
  received(peerId: string): void
  stop(): void
}

interface Waiting {
  readonly message: WireMessage
  readonly bytes: number
  resolve(recipients: number): void
  reject(error: unknown): void
}

export function createPublisher(init: PublisherInit): Publisher {
  const { clock, mesh, log } = init
  let waiting = new Map<number, { from: number; to: number; term: number }>()
  let cancel: Cancel | undefined
  let lastFlushAt = Number.NEGATIVE_INFINITY
  let budgetBytes = budgetBytesMax
  let isStopped = false
  let messages: Waiting[] = []
  let waitingBytes = 0
  /** When each other node last published, the earliest first. */
  const publishedAt = new Map<string, number>()

  function countPublishers(): number {
    for (const [peerId, atMs] of publishedAt) {
      if (clock.now() - atMs < publishingMs) break
      publishedAt.delete(peerId)
    }
    return publishedAt.size
  }

  /** Takes the oldest messages that fit in one flush, and at least one if any is waiting. */
  function takeMessages(): readonly Waiting[] {
    let bytes = 0
    const end = messages.findIndex(queued => {
      bytes += queued.bytes
      return bytes > messagesBytesMax
    })
    const taken = messages.splice(0, end === -1 ? messages.length : Math.max(1, end))
    for (const queued of taken) waitingBytes -= queued.bytes
    return taken
  }

  function schedule(): void {
    cancel ??= clock.after(Math.max(flushMsMin, lastFlushAt + flushGapMs - clock.now()), flush)
  }

  const isKnownToAll = (): boolean =>
    mesh
      .subscribers(init.topic)
      .every(peerId => [...waiting.keys()].every(partition => init.learnsThroughRaft(partition, peerId)))

  /** Each node verifies the messages of all others, so every publisher beyond the third adds `flushGapMs`. */
  const commitGapMs = (): number => {
    if (isKnownToAll()) return knownGapMs
    const others = countPublishers()
    return others <= 2 ? 0 : Math.min(knownGapMs, flushGapMs * (others - 1))
  }

  /**
   * Returns no entries if the history is damaged. The head is still published, and readers fetch from another replica.
   */
  const readable: PublisherInit['entries'] = (partition, range) => {
    try {
      return init.entries(partition, range)
    } catch (error) {
      if (hasCode(error, 'STORE_CORRUPT')) return []
      throw error
    }
  }

  function flush(): void {
    cancel = undefined
    const now = clock.now()
    if (messages.length === 0 && now < lastFlushAt + commitGapMs()) {
      cancel = clock.after(flushGapMs, flush)
      return
    }
    const earned = Math.max(0, now - lastFlushAt) * (budgetBytesPerSecond / 1000)
    budgetBytes = Math.min(budgetBytesMax, budgetBytes + earned)
    lastFlushAt = now
    const ranges = waiting
    waiting = new Map()
    // A later subscriber asks for the heads and fetches the entries.
    if (messages.length === 0 && mesh.subscribers(init.topic).length === 0) return
    const heads = [...ranges].map(([partition, { to, term }]) => ({ partition, term, index: to }))
    const groups: PartitionEntries[] = []
    for (const [partition, { from, to }] of ranges) {
      if (budgetBytes < entryBytesMin) break
      const entries = readable(partition, { from, to, bytesMax: budgetBytes })
      const bytes = entries.reduce((sum, entry) => sum + entry.payload.length + 64, 0)
      // The read returns at least one entry, which may exceed the remaining budget.
      if (entries.length === 0 || bytes > budgetBytes) continue
      budgetBytes -= bytes
      groups.push({ partition, entries })
    }
    const taken = takeMessages()
    // A lost message to queries cannot be fetched, so it keeps every spare path.
    const sentTo = taken.length === 0 ? mesh.subscribers(init.topic).filter(init.isMember).map(hash32) : []
    const message = encodeTopicMessage({
      clusterId: init.clusterId(),
      heads,
      groups,
      messages: taken.map(queued => queued.message),
      sentTo,
    })
    mesh.publish(init.topic, message).then(
      ({ recipients }) => {
        for (const queued of taken) queued.resolve(recipients)
      },
      (error: unknown) => {
        // Gossip only wakes readers. They also find new entries through their watchdog, and fetch them.
        throttledLog(log, clock, 'pubsub: publish').warn(
          { topic: init.topic, bytes: message.length, error: String(error), fault: faultOf(error) },
          'pubsub: a message could not be published',
        )
        for (const queued of taken) queued.reject(error)
      },
    )
    if (messages.length > 0) schedule()
  }

  return {
    committed(partition, { from, to, term }) {
      if (isStopped) return
      // A node without subscribers sets no timer. A later subscriber asks for the heads.
      if (cancel === undefined && mesh.subscribers(init.topic).length === 0) return
      const known = waiting.get(partition)
      if (known !== undefined && known.to + 1 === from) {
        known.to = to
        known.term = term
      } else {
        waiting.set(partition, { from, to, term })
      }
      schedule()
    },
    publish(message) {
      if (isStopped) return Promise.reject(stopping())
      const { data, type, aggregate } = message
      const names = type.length + (aggregate === null ? 0 : aggregate.type.length + aggregate.id.length)
      // UTF-8 needs at most three bytes per UTF-16 code unit.
      const bytes = 3 * (data.length + names) + messageBytesMin
      if (waitingBytes + bytes > waitingBytesMax) {
        const text = `${messages.length} messages with ${waitingBytes} bytes are waiting to be published; allowed: ${waitingBytesMax}`
        return Promise.reject(new GlynError('OVERLOADED', text))
      }
      waitingBytes += bytes
      const sent = new Promise<number>((resolve, reject) =>
        messages.push({ message, bytes, resolve, reject }),
      )
      schedule()
      return sent
    },
    received(peerId) {
      publishedAt.delete(peerId)
      // Counting also drops the nodes that have left, on a node that never publishes.
      countPublishers()
      publishedAt.set(peerId, clock.now())
    },
    stop() {
      isStopped = true
      cancel?.()
      for (const queued of messages) queued.reject(stopping())
      messages = []
    },
  }
}

const stopping = (): GlynError => new GlynError('SHUTTING_DOWN', 'this node is stopping')
