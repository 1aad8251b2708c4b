// Remembers the stamps of this node's recent proposals, so that it can say where each partition that it leads ends for
// a stamp. It never reads the log.

import type { Cancel, Clock } from '../../core/clock.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'

/** The older half of the proposals is dropped when it is this old, or when there are this many. */
const keptUs = 2 * unavailableWaitMs * 1000
const proposalsMax = 65_536
/** Nobody waits for a partition that has not committed an entry for this long, so that it delays no other. */
const stuckMs = 1000
/** A round can wait for a commit that takes this long. */
const timelyMs = 1500

interface Leadership {
  /** No entry of an earlier leader has a higher stamp. */
  readonly sinceStamp: number
  lastIndex: number
  /** While an import may still propose any stamp above this one, the partition cannot be closed beyond it. */
  heldAt: number
  /** An index that was found uncommitted, when, and whether the one before it was committed in time. */
  awaited: { readonly index: number; readonly sinceMs: number; readonly wasTimely: boolean }
}

export interface Ends {
  /** For each led partition, the last index before any higher stamp. A partition is missing until that is committed. */
  readonly ends: ReadonlyMap<number, number>
  /** True if a missing partition is about to commit. */
  readonly isCommitting: boolean
  /** The missing partitions that keep committing, so that a round that waits would close them. */
  readonly slow: readonly number[]
  /** True if a partition is missing because the stamp is older than the ledger. A fresh stamp will work. */
  readonly isOutdated: boolean
}

function insert(column: number[], at: number, value: number): void {
  if (at === column.length) column.push(value)
  else column.splice(at, 0, value)
}

export class ProposalLedger {
  readonly #clock: Pick<Clock, 'now'>
  readonly #committed: (partition: number) => number
  readonly #led = new Map<number, Leadership>()
  /** Three columns in the order of the stamps. Objects would live just long enough to burden the garbage collector. */
  readonly #stamps: number[] = []
  readonly #partitions: number[] = []
  readonly #firstIndexes: number[] = []
  /** The proposals before this position are committed, or belong to a leadership that has ended. */
  #settled = 0
  #droppedStamp = 0

  constructor(clock: Pick<Clock, 'now'>, committed: (partition: number) => number) {
    this.#clock = clock
    this.#committed = committed
  }

  lead(partition: number, start: Pick<Leadership, 'sinceStamp' | 'lastIndex'>): void {
    this.#led.set(partition, {
      ...start,
      heldAt: Number.POSITIVE_INFINITY,
      awaited: { index: 0, sinceMs: Number.NEGATIVE_INFINITY, wasTimely: false },
    })
  }

  resign(partition: number): void {
    this.#led.delete(partition)
  }

  hold(partition: number, stamp: number): Cancel {
    const leadership = this.#led.get(partition)
    if (leadership === undefined) return () => {}
    leadership.heldAt = stamp
    return () => {
      leadership.heldAt = Number.POSITIVE_INFINITY
    }
  }

  proposed(partition: number, firstIndex: number, lastIndex: number, stamp: number | undefined): void {
    const leadership = this.#led.get(partition)
    if (leadership !== undefined) leadership.lastIndex = lastIndex
    if (stamp === undefined) return
    const at = this.#positionAfter(stamp)
    insert(this.#stamps, at, stamp)
    insert(this.#partitions, at, partition)
    insert(this.#firstIndexes, at, firstIndex)
    this.#settled = Math.min(this.#settled, at)
    const count = this.#stamps.length
    const half = Math.ceil(count / 2)
    const middleStamp = this.#stamps[half - 1] ?? 0
    if (count < proposalsMax && stamp - middleStamp < keptUs) return
    for (const column of [this.#stamps, this.#partitions, this.#firstIndexes]) column.splice(0, half)
    this.#settled = Math.max(0, this.#settled - half)
    this.#droppedStamp = middleStamp
  }

  lastStamp(): number {
    return this.#stamps.at(-1) ?? 0
  }

  /** The stamp clock must have reached the stamp. */
  endsAt(stamp: number): Ends {
    const limits = this.#limitsFrom(this.#positionAfter(stamp))
    const ends = new Map<number, number>()
    const slow: number[] = []
    let isCommitting = false
    let isOutdated = false
    for (const [partition, leadership] of this.#led) {
      const committed = this.#committed(partition)
      const end = limits.get(partition) ?? Math.max(committed, leadership.lastIndex)
      if (stamp < Math.max(leadership.sinceStamp, this.#droppedStamp)) isOutdated = true
      else if (stamp > leadership.heldAt) isCommitting ||= stamp - leadership.heldAt < stuckMs * 1000
      else if (end <= committed) ends.set(partition, end)
      else {
        const nowMs = this.#clock.now()
        const { index, sinceMs } = leadership.awaited
        if (index <= committed)
          leadership.awaited = { index: end, sinceMs: nowMs, wasTimely: nowMs - sinceMs < timelyMs }
        if (nowMs - leadership.awaited.sinceMs >= stuckMs) continue
        isCommitting = true
        if (leadership.awaited.wasTimely) slow.push(partition)
      }
    }
    return { ends, isCommitting, slow, isOutdated }
  }

  /**
   * Returns the ends just before the oldest uncommitted proposal. The commit indexes may be higher, because partitions
   * commit independently even on one node.
   */
  settledEnds(): ReadonlyMap<number, number> {
    while (this.#settled < this.#stamps.length && !this.#isPending(this.#settled)) this.#settled += 1
    const ends = this.#limitsFrom(this.#settled)
    for (const partition of this.#led.keys()) {
      const committed = this.#committed(partition)
      ends.set(partition, Math.min(committed, ends.get(partition) ?? committed))
    }
    return ends
  }

  #positionAfter(stamp: number): number {
    return this.#stamps.findLastIndex(one => one <= stamp) + 1
  }

  #isPending(at: number): boolean {
    return this.#isLed(at) && (this.#firstIndexes[at] ?? 0) > this.#committed(this.#partitions[at] ?? 0)
  }

  /** Whether the proposal belongs to a leadership that still lasts. */
  #isLed(at: number): boolean {
    const leadership = this.#led.get(this.#partitions[at] ?? 0)
    return leadership !== undefined && (this.#stamps[at] ?? 0) > leadership.sinceStamp
  }

  /** For each partition with a proposal from this position on, the index before the first one. */
  #limitsFrom(position: number): Map<number, number> {
    const limits = new Map<number, number>()
    for (let at = this.#stamps.length - 1; at >= position; at -= 1)
      if (this.#isLed(at)) limits.set(this.#partitions[at] ?? 0, (this.#firstIndexes[at] ?? 0) - 1)
    return limits
  }
}
