// The range of a partition that a cursor has read but not finished. It bounds how far the cursor reads ahead, and
// derives the position from the oldest unfinished row.
import { invariant } from '../../../core/assert.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { charactersOf, type EventPage, firstEntries } from '../../../store/event-page.ts'
import type { KnownMarks } from '../backlogs/known-marks.ts'
import type { OwnerShares, Refill } from '../backlogs/owner-shares.ts'
import type { Rank, RereadRow, Tail } from '../backlogs/tail.ts'
import type { RoutedRange } from '../partition/partition-routes.ts'
import type { Reaction } from '../reaction.ts'

/** The number of rows read at a time. */
export const pageRows = 200
/**
 * Reading pauses at this many unfinished rows or characters. A single larger entry is still read. With tails, the rows of
 * owners have limits of their own.
 */
const openRowsMax = 1000
const openCharactersMax = 2 * 1024 * 1024
const ownedCharactersMax = 8 * openCharactersMax
/**
 * Without tails, the limit on events finished ahead of an earlier one. They are redelivered after a crash, which matters
 * for handlers.
 */
const aheadMax = { handled: 200, repeatable: 5000 } as const

const unranked: Rank = { key: 0, rank: 0 }
const noTails: ReadonlyMap<string, Tail> = new Map()

/** The numbers of rows that were performed, and of those that were not wanted. A skipped entry counts as one row. */
export interface RowCounts {
  readonly performed: number
  readonly passed: number
}

/** How far single instances have received their events. */
export interface OwnerPositions {
  /** The owners that have unfinished rows. */
  readonly owners: readonly (readonly [owner: string, position: number])[]
  /** The position of all others. */
  readonly others: number
}

export interface WindowParts {
  /** Set if rows may have owners. */
  readonly shares?: OwnerShares | undefined
  /** Whether the cursor may leave rows in tails, and finish any number of later ones. It never becomes false again. */
  readonly mayHaveTails?: () => boolean
  /** What earlier cursors have finished beyond the position. */
  readonly marks?: KnownMarks | undefined
  /** Called for each row that leaves the window or a tail for good. */
  readonly onFinished?: (index: number) => void
}

/** Invariant: `position` <= `readIndex`, and every unfinished row lies between them. */
export class ReadWindow {
  readonly #aheadMax: number
  readonly #parts: WindowParts
  #position: number
  #readIndex: number
  #limit = pageRows
  /** The unfinished rows in memory, with their owners. They are in log order, apart from those that come from a tail. */
  readonly #open = new Map<StoredEvent, string | undefined>()
  #openCharacters = 0
  readonly #unowned = { rows: 0, characters: 0 }
  /** The counts since the position last advanced. */
  #counts = { performed: 0, passed: 0 }

  constructor(position: number, { isRepeatable }: Pick<Reaction, 'isRepeatable'>, parts: WindowParts = {}) {
    this.#position = position
    this.#readIndex = position
    this.#aheadMax = isRepeatable === true ? aheadMax.repeatable : aheadMax.handled
    this.#parts = parts
  }

  /** Everything up to this index is done. */
  get position(): number {
    return this.#position
  }

  /** Everything up to this index is read. */
  get readIndex(): number {
    return this.#readIndex
  }

  /** The size of the next page. It shrinks for large events, because rows beyond the size limit are read in vain. */
  get limit(): number {
    return this.#limit
  }

  get mayHaveTails(): boolean {
    return this.#parts.mayHaveTails?.() === true
  }

  get hasRoom(): boolean {
    const { shares } = this.#parts
    if (shares === undefined || !this.mayHaveTails)
      return (
        this.#open.size < openRowsMax &&
        this.#openCharacters < openCharactersMax &&
        this.#counts.performed < this.#aheadMax
      )
    return (
      shares.size + this.#unowned.rows < shares.windowRows &&
      this.#unowned.characters < openCharactersMax &&
      this.#openCharacters < ownedCharactersMax &&
      !shares.lacksSpace
    )
  }

  /** True if deferring the oldest lane would let the position pass many finished rows. */
  get isFarAhead(): boolean {
    return this.#counts.performed >= this.#aheadMax && !this.hasBacklog
  }

  /** True while other cursors can make room for this one, which they do not announce. */
  get lacksSpace(): boolean {
    return this.#parts.shares?.lacksSpace === true
  }

  get tails(): ReadonlyMap<string, Tail> {
    return this.#parts.shares?.tails ?? noTails
  }

  /** True until the last row of every tail is finished. */
  get hasBacklog(): boolean {
    return (this.#parts.shares?.backlogged.size ?? 0) > 0
  }

  /** The oldest unfinished row in memory. */
  get oldest(): StoredEvent | undefined {
    let [oldest] = this.#open.keys()
    for (const row of this.firstRowsOf()) if (oldest === undefined || row.index < oldest.index) oldest = row
    return oldest
  }

  /** The wall-clock time of the oldest unfinished row. */
  get waitingSinceMs(): number | null {
    return this.oldest?.timeMs ?? null
  }

  /** While it is true, only an owner with little in memory gets more. */
  get #isCrowded(): boolean {
    return (
      this.#open.size >= 2 * (this.#parts.shares?.windowRows ?? openRowsMax) ||
      this.#openCharacters >= openCharactersMax
    )
  }

  has(row: StoredEvent): boolean {
    return this.#open.has(row)
  }

  ownerOf(row: StoredEvent): string | undefined {
    return this.#open.get(row)
  }

  /** Returns the number of the owner's unfinished rows. */
  countOf(owner: string): number {
    return this.#parts.shares?.countOf(owner) ?? 0
  }

  /** Returns the first row of each owner with a backlog, and of one other owner. */
  firstRowsOf(other?: string): readonly StoredEvent[] {
    const { shares } = this.#parts
    if (shares === undefined) return []
    const owners = other === undefined ? [...shares.backlogged] : [...shares.backlogged, other]
    return owners.flatMap(owner => shares.firstOf(owner) ?? [])
  }

  /** The cursor has received all rows of this owner up to the returned index. */
  readIndexOf(owner: string | undefined): number {
    const tail = owner === undefined ? undefined : this.tails.get(owner)
    return tail === undefined ? this.#readIndex : tail.indexAt(0) - 1
  }

  /** Returns undefined if rows have no owners. A row without an owner may belong to any of them. */
  ownerPositions(): OwnerPositions | undefined {
    const owners = this.#parts.shares?.positions()
    const unowned = this.#open.entries().find(([, owner]) => owner === undefined)
    return owners && { owners, others: unowned === undefined ? this.#readIndex : unowned[0].index - 1 }
  }

  /** Returns the sorted indexes of the unfinished rows after this one. */
  unfinishedAfter(afterIndex: number): Float64Array {
    const indexes = [...this.#open.keys()].flatMap(({ index }) => (index > afterIndex ? index : []))
    for (const tail of this.tails.values())
      for (let at = tail.countThrough(afterIndex); at < tail.length; at += 1) indexes.push(tail.indexAt(at))
    return Float64Array.from(indexes).sort()
  }

  /** Returns those of the entries that have no unfinished row. */
  withoutUnfinished(indexes: readonly number[]): readonly number[] {
    const inMemory = new Set(this.#open.keys().map(({ index }) => index))
    const tails = [...this.tails.values()]
    const isInTail = (index: number): boolean =>
      tails.some(tail => index >= tail.indexAt(0) && tail.indexAt(tail.countThrough(index) - 1) === index)
    return indexes.filter(index => !inMemory.has(index) && !isInTail(index))
  }

  /** Returns the unmarked rows of the page that fit. The caller must open or leave each of them, or count it as passed. */
  accept({ events, throughIndex }: EventPage): readonly StoredEvent[] {
    const { marks } = this.#parts
    let rows = firstEntries(events, { charactersMax: openCharactersMax })
    const isCut = rows.length < events.length
    this.#limit = isCut ? rows.length : Math.min(pageRows, this.#limit * 2)
    const afterIndex = this.#readIndex
    this.#readIndex = isCut ? (rows.at(-1)?.index ?? afterIndex) : throughIndex
    if (marks !== undefined && afterIndex < marks.all.through) {
      rows = rows.filter(row => !marks.isDone(row))
      this.#readIndex = marks.skip(this.#readIndex)
    }
    this.#counts.passed += Math.max(0, this.#readIndex - afterIndex - rows.length)
    return rows
  }

  /** Whether the range continues what was read, and fits. Otherwise its events are read from the log in their turn. */
  canReceive({ afterIndex, throughIndex, events }: RoutedRange): boolean {
    const isNext = afterIndex <= this.#readIndex && this.#readIndex < throughIndex
    return isNext && this.hasRoom && events.length <= pageRows
  }

  /** Like `accept`, for a range that may overlap what was read. */
  receive(range: RoutedRange): readonly StoredEvent[] {
    invariant(this.canReceive(range), 'a routed range leaves no gap after what was read')
    const events = range.events.filter(({ index }) => index > this.#readIndex)
    return this.accept({ events, throughIndex: range.throughIndex })
  }

  /** Returns true if the row has joined its owner's tail. Otherwise the caller opens it. */
  leave(row: StoredEvent, owner: string | undefined, rank = unranked): boolean {
    if (owner === undefined || !this.mayHaveTails) return false
    return this.#parts.shares?.leave(row, owner, rank, this.#isCrowded) === true
  }

  get canRefill(): boolean {
    return this.#parts.shares?.nextDue(this.#isCrowded) !== undefined
  }

  nextRefill(): Refill | undefined {
    const { shares } = this.#parts
    const owner = shares?.nextDue(this.#isCrowded)
    return owner === undefined ? undefined : shares?.refillOf(owner)
  }

  /** Takes the rows of a refill out of their tail. `take` opens those that are still wanted, and the others are passed. */
  refill(owner: string, rows: readonly RereadRow[], take: (row: RereadRow) => void): void {
    const { shares, onFinished } = this.#parts
    shares?.shift(owner, rows.length)
    for (const one of rows) {
      take(one)
      if (one.row !== undefined && this.#open.has(one.row)) continue
      this.countPassed()
      onFinished?.(one.index)
    }
    shares?.review(owner)
  }

  open(row: StoredEvent, owner?: string): void {
    invariant(row.index > this.#position, 'the position never passes an unfinished event')
    this.#open.set(row, owner)
    this.#count(row, owner, 1)
    if (owner !== undefined) this.#parts.shares?.add(row, owner)
  }

  /** Ignores a row that was never opened, such as a released one. */
  close(row: StoredEvent): void {
    const owner = this.#open.get(row)
    if (!this.#open.delete(row)) return
    this.#count(row, owner, -1)
    if (owner !== undefined) this.#parts.shares?.remove(row, owner)
    this.#parts.onFinished?.(row.index)
  }

  /** Notes a row that a deferred lane will read from the log. A mark keeps the next leader from reading it as new. */
  handOver({ index }: StoredEvent): void {
    this.#parts.onFinished?.(index)
  }

  countPassed(rows = 1): void {
    this.#counts.passed += rows
  }

  countPerformed(): void {
    this.#counts.performed += 1
  }

  /**
   * Advances the position by whole entries, never into the middle of one. Returns and resets the counts if the position
   * has moved or `force` is set.
   */
  advance(force: boolean): RowCounts | undefined {
    const { shares } = this.#parts
    const [first] = this.#open.keys()
    let through = first === undefined ? this.#readIndex : first.index - 1
    for (const owner of shares?.backlogged ?? [])
      through = Math.min(through, (shares?.firstIndexOf(owner) ?? 0) - 1)
    if (through <= this.#position && !force) return undefined
    this.#position = Math.max(this.#position, through)
    const counts = this.#counts
    this.#counts = { performed: 0, passed: 0 }
    return counts
  }

  #count(row: StoredEvent, owner: string | undefined, change: 1 | -1): void {
    const characters = change * charactersOf(row)
    this.#openCharacters += characters
    if (owner !== undefined) return
    this.#unowned.rows += change
    this.#unowned.characters += characters
  }
}
