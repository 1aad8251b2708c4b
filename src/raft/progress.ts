// Tracks one follower's progress and limits the appends in flight to it, like etcd's `tracker.Progress` and
// `Inflights`.
import type { ReplicaId } from '../core/partitions/replica-id.ts'

interface FlowBounds {
  readonly inflightAppendsMax: number
  readonly inflightBytesMax: number
}

interface InflightAppend {
  readonly lastIndex: number
  readonly bytes: number
}

/**
 * In `probe`, the point at which the logs agree is unknown. One append is sent at a time, and the next follows an
 * append or heartbeat response. In `replicate`, appends are pipelined until the window is full.
 */
export class Progress {
  readonly id: ReplicaId
  readonly #bounds: FlowBounds
  #state: 'probe' | 'replicate' = 'probe'
  /** The last index known to be durable on the follower and to match the leader's log. */
  #match = 0
  /** Invariant: `next` > `match`. */
  #next: number
  #inflight: InflightAppend[] = []
  #inflightBytes = 0
  /** True while a probe is in flight. */
  isProbeSent = false
  /** True if a heartbeat response arrived without progress. An append may be lost, so another is sent to find out. */
  isResendDue = false
  /** True if `match` advanced since the last heartbeat. */
  hasMoved = false
  /** The highest commit index sent to the follower. */
  sentCommit = 0
  /** The last read round that the follower acknowledged. */
  readRound = 0
  /** True if the follower reported quiescence and nothing was sent since. */
  isQuiescent = false
  /**
   * The current catch-up round: the leader's last index and tick count at its start. The time that the follower needs
   * to reach that index measures its lag (Ongaro's dissertation, 4.2.1). The first round starts with the first
   * response.
   */
  #round = { target: 0, since: Number.NEGATIVE_INFINITY }
  /** The duration of the last round, in ticks. */
  #roundTicks = Number.POSITIVE_INFINITY
  /** The leader's tick count at the follower's last response. */
  lastSeenAt = Number.NEGATIVE_INFINITY

  constructor(init: { readonly id: ReplicaId; readonly next: number; readonly bounds: FlowBounds }) {
    this.id = init.id
    this.#next = init.next
    this.#bounds = init.bounds
  }

  get state(): 'probe' | 'replicate' {
    return this.#state
  }

  get match(): number {
    return this.#match
  }

  get next(): number {
    return this.#next
  }

  /** True if the follower is replicating and has acknowledged every append. */
  get isIdle(): boolean {
    return this.#state === 'replicate' && this.#inflight.length === 0
  }

  get isWindowFull(): boolean {
    const { inflightAppendsMax, inflightBytesMax } = this.#bounds
    return this.#inflight.length >= inflightAppendsMax || this.#inflightBytes >= inflightBytesMax
  }

  /** Records a sent append. While replicating, the next append starts after it. */
  sent(append: InflightAppend): void {
    if (this.#state === 'probe') {
      this.isProbeSent = true
      return
    }
    if (append.lastIndex < this.#next) return
    this.#next = append.lastIndex + 1
    this.#inflight.push(append)
    this.#inflightBytes += append.bytes
  }

  /** Records that the follower has all entries up to `index`. */
  accepted(index: number): void {
    if (index > this.#match) {
      this.#match = index
      this.hasMoved = true
    }
    if (this.#state === 'probe' && index >= this.#match) this.#become('replicate')
    this.#next = Math.max(this.#next, index + 1)
    while ((this.#inflight[0]?.lastIndex ?? Number.POSITIVE_INFINITY) <= index) {
      this.#inflightBytes -= this.#inflight.shift()?.bytes ?? 0
    }
  }

  /** Call this whenever `match` may have advanced. `ticks` is the leader's tick count. */
  measureRound(now: { readonly lastIndex: number; readonly ticks: number }): void {
    if (this.#match < this.#round.target) return
    this.#roundTicks = this.#match === now.lastIndex ? 0 : now.ticks - this.#round.since
    this.#round = { target: now.lastIndex, since: now.ticks }
  }

  /** Returns true if the follower has every entry, or at least those that the leader had `ticksMax` ticks ago. */
  isWithin(ticksMax: number, now: { readonly lastIndex: number; readonly ticks: number }): boolean {
    if (this.#match === now.lastIndex) return true
    return Math.max(this.#roundTicks, now.ticks - this.#round.since) <= ticksMax
  }

  /**
   * Records that an append after `index` was refused, and that the logs may agree at `agreement`. Returns false for a
   * stale response.
   */
  refused(index: number, agreement: number): boolean {
    if (this.#state === 'replicate') {
      if (index <= this.#match) return false
      this.#become('probe')
      return true
    }
    if (index !== this.#next - 1) return false
    this.#next = Math.max(Math.min(index, agreement + 1), this.#match + 1)
    this.isProbeSent = false
    return true
  }

  #become(state: 'probe' | 'replicate'): void {
    this.#state = state
    this.#next = this.#match + 1
    this.#inflight = []
    this.#inflightBytes = 0
    this.isProbeSent = false
    this.isResendDue = false
  }
}
