// Divides a read window among the owners of its rows, which are instances or tenants. An owner keeps its share in memory
// and the rest in a tail, so that the cursor can read on for the others.
import type { StoredEvent } from '../../../core/events/record.ts'
import { charactersOf } from '../../../store/event-page.ts'
import type { BacklogSpace } from './backlog-limits.ts'
import { type Rank, slotOf, Tail, type TailRow } from './tail.ts'

/** However many tails there are, an instance keeps enough rows to send a chain of events ahead. */
const shareRowsMin = 8
/** The number of rows read again at a time. New events wait meanwhile. */
const refillRowsMax = 100
/** A tenant may always have this much in memory, so that one failing aggregate does not stop its others. */
const tenantFloor = { rows: 32, characters: 32 * 1024 } as const

/** Returns the tenant of an aggregate, which is the start of its id up to the first slash. */
export function tenantOf(aggregateId: string): string | undefined {
  const end = aggregateId.indexOf('/')
  return end === -1 ? undefined : aggregateId.slice(0, end)
}

/** The first rows of a tail, which are due to be read again. */
export interface Refill {
  readonly owner: string
  readonly rows: readonly TailRow[]
}

/** An owner's rows in memory. They are in log order, and precede its tail. */
interface Share {
  readonly rows: Set<StoredEvent>
  characters: number
  lastIndex: number
}

export class OwnerShares {
  readonly #space: BacklogSpace
  readonly #shareMax: number
  readonly #kind: 'instance' | 'tenant'
  readonly #shares = new Map<string, Share>()
  /** In the order of their turns. A tail is never empty. */
  readonly #tails = new Map<string, Tail>()
  /** The owners that have a tail, or rows from one. */
  readonly #backlogged = new Set<string>()
  #isReleased = false

  constructor(space: BacklogSpace, kind: 'instance' | 'tenant') {
    this.#space = space
    this.#kind = kind
    this.#shareMax = space.limits.shareRows[kind]
  }

  /** The number of owners with rows in memory. */
  get size(): number {
    return this.#shares.size
  }

  get windowRows(): number {
    return this.#space.limits.windowRows
  }

  get tails(): ReadonlyMap<string, Tail> {
    return this.#tails
  }

  get backlogged(): ReadonlySet<string> {
    return this.#backlogged
  }

  /** Cursors without a tail do not stop for the backlogs of others. */
  get lacksSpace(): boolean {
    return this.#tails.size > 0 && this.#space.tailRows >= this.#space.limits.nodeTailRows
  }

  get #share(): number {
    return Math.min(this.#shareMax, Math.max(shareRowsMin, Math.floor(this.windowRows / this.#tails.size)))
  }

  /** Returns the owner's first row in memory. */
  firstOf(owner: string): StoredEvent | undefined {
    return this.#shares.get(owner)?.rows.values().next().value
  }

  /** Returns the index of the owner's first unfinished row, or infinity if it has none. */
  firstIndexOf(owner: string): number {
    return this.firstOf(owner)?.index ?? this.#tails.get(owner)?.indexAt(0) ?? Number.POSITIVE_INFINITY
  }

  /** Returns the number of the owner's unfinished rows. */
  countOf(owner: string): number {
    return (this.#shares.get(owner)?.rows.size ?? 0) + (this.#tails.get(owner)?.length ?? 0)
  }

  /** Returns the index up to which each owner with unfinished rows is done. */
  positions(): [owner: string, position: number][] {
    const owners = new Set([...this.#shares.keys(), ...this.#tails.keys()])
    return [...owners].map(owner => [owner, this.firstIndexOf(owner) - 1])
  }

  add(row: StoredEvent, owner: string): void {
    const share = this.#shares.get(owner) ?? { rows: new Set(), characters: 0, lastIndex: 0 }
    share.rows.add(row)
    share.characters += charactersOf(row)
    share.lastIndex = row.index
    this.#shares.set(owner, share)
  }

  remove(row: StoredEvent, owner: string): void {
    const share = this.#shares.get(owner) as Share
    share.rows.delete(row)
    share.characters -= charactersOf(row)
    if (share.rows.size > 0) return
    this.#shares.delete(owner)
    this.review(owner)
  }

  /**
   * Returns true if the row has joined its owner's tail. In a crowded window, only an owner below its floor gets more. An
   * entry is never divided between memory and the tail.
   */
  leave(row: StoredEvent, owner: string, { key, rank }: Rank, isCrowded: boolean): boolean {
    let tail = this.#tails.get(owner)
    if (tail === undefined) {
      const share = this.#shares.get(owner)
      if (share === undefined || share.lastIndex === row.index) return false
      if (share.rows.size < this.#share && (!isCrowded || this.#isBelowFloor(share))) return false
      tail = new Tail()
      this.#tails.set(owner, tail)
      this.#backlogged.add(owner)
    }
    tail.push({ index: row.index, slot: slotOf(row), key, rank })
    if (!this.#isReleased) this.#space.tailRows += 1
    return true
  }

  /** An owner without rows is always due. Otherwise the lowest row in the causal order might never run. */
  nextDue(isCrowded: boolean): string | undefined {
    const isDue = (share: Share | undefined): boolean =>
      share === undefined || (share.rows.size <= this.#share / 2 && (!isCrowded || this.#isBelowFloor(share)))
    for (const owner of this.#tails.keys()) if (isDue(this.#shares.get(owner))) return owner
    return undefined
  }

  /** An instance has no floor, because its rows run in order. */
  #isBelowFloor({ rows, characters }: Share): boolean {
    return this.#kind === 'tenant' && rows.size < tenantFloor.rows && characters < tenantFloor.characters
  }

  refillOf(owner: string): Refill {
    const missing = this.#share - (this.#shares.get(owner)?.rows.size ?? 0)
    return { owner, rows: (this.#tails.get(owner) as Tail).first(Math.min(refillRowsMax, missing)) }
  }

  /** Removes the first rows of a tail. In the same turn, the caller adds those that it wants, and calls `review`. */
  shift(owner: string, rows: number): void {
    const tail = this.#tails.get(owner) as Tail
    tail.shift(rows)
    if (!this.#isReleased) this.#space.tailRows -= rows
    this.#tails.delete(owner)
    if (tail.length > 0) this.#tails.set(owner, tail)
  }

  review(owner: string): void {
    if (this.countOf(owner) === 0) this.#backlogged.delete(owner)
  }

  /** Returns the space of the tails to the node, when their cursor has ended. */
  release(): void {
    if (!this.#isReleased) for (const { length } of this.#tails.values()) this.#space.tailRows -= length
    this.#isReleased = true
  }
}
