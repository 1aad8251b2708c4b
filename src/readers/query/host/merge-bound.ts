// Finds the heads up to which a query in the causal order may read. They must be closed, and the router must have
// delivered their events, because the runner would otherwise read those a second time.
import type { Clock } from '../../../core/clock.ts'
import type { Positions } from '../../../core/history/position.ts'
import { reaches } from '../../../pubsub/closed-heads.ts'
import type { EventSource } from '../query.ts'

export interface Bound {
  readonly heads: Positions
  /** Whether the router has passed them. */
  readonly isBehind: boolean
  /** How long the router, or an unavailable partition, has delayed these heads. */
  readonly waitedMs: number
}

type Source = Pick<EventSource, 'heads' | 'closedHeads' | 'router'>

export class MergeBound {
  readonly #source: Source
  readonly #clock: Clock
  /** The heads of the node when the search began. Under load, the latest ones would never be closed. */
  #wanted: Positions | undefined
  #beganMs = 0
  /** The closed heads that wait for the router. Under load, it might never reach the latest ones. */
  #unrouted: { readonly heads: Positions; readonly sinceMs: number } | undefined
  /** The partitions that the runner cannot read. The router's reads of them are not awaited. */
  leftOut: readonly number[] = []

  constructor(source: Source, clock: Clock) {
    this.#source = source
    this.#clock = clock
  }

  /** A search ends with heads that cover all that the node knew when it began. */
  get isSearching(): boolean {
    return this.#wanted !== undefined
  }

  /** Makes the next call begin a new search. */
  restart(): void {
    this.#wanted = undefined
    this.#unrouted = undefined
  }

  /** Returns undefined while the query must wait. Call it again when the router or the closed heads have advanced. */
  find(isBuilding: boolean): Bound | undefined {
    const { closedHeads, router } = this.#source
    if (this.#wanted === undefined) {
      this.#wanted = this.#source.heads()
      this.#beganMs = this.#clock.now()
      closedHeads.request()
    }
    const latest = closedHeads.heads()
    const unclosed = closedHeads.leftOut()
    // A build would handle the whole history of the others before that of a partition of which this node knows nothing.
    if (isBuilding && unclosed.some(partition => (latest.get(partition) ?? 0) === 0)) return undefined
    const unrouted = this.#unrouted ?? { heads: latest, sinceMs: this.#clock.now() }
    const heads = [latest, unrouted.heads].find(one => this.#isRouted(one))
    this.#unrouted = heads === undefined ? unrouted : undefined
    if (heads === undefined) return undefined
    if (reaches(heads, this.#wanted)) this.#wanted = undefined
    const isBehind = heads
      .entries()
      .some(([partition, index]) => router.endOf(partition).throughIndex > index)
    const sinceMs = unclosed.length > 0 ? this.#beganMs : unrouted.sinceMs
    return { heads, isBehind, waitedMs: Math.floor(this.#clock.now() - sinceMs) }
  }

  #isRouted(heads: Positions): boolean {
    for (const [partition, index] of heads)
      if (this.#source.router.endOf(partition).throughIndex < index && !this.leftOut.includes(partition))
        return false
    return true
  }
}
