// The range of a partition that a cursor has read but not finished. It bounds how far the cursor reads ahead, and
// derives the position from the oldest unfinished row.
import { invariant } from '../../core/assert.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { charactersOf, type EventPage, firstEntries } from '../../store/event-page.ts'
import type { RoutedRange } from './partition-routes.ts'
import type { Reaction } from './reaction.ts'

/** The number of rows read at a time. */
export const pageRows = 200
/** Reading pauses at this many unfinished rows or characters. A single larger entry is still read. */
const openRowsMax = 1000
const openCharactersMax = 2 * 1024 * 1024
/**
 * The limit on events finished ahead of an earlier one. They are redelivered after a crash, which matters for handlers.
 */
const aheadMax = { handled: 200, repeatable: 5000 } as const

/** The numbers of rows that were performed, and of those that were not wanted. A skipped entry counts as one row. */
export interface RowCounts {
  readonly performed: number
  readonly passed: number
}

/** Invariant: `position` <= `readIndex`, and every open row lies between them. */
export class ReadWindow {
  readonly #aheadMax: number
  #position: number
  #readIndex: number
  #limit = pageRows
  /** The rows that are read but unfinished, in log order. */
  readonly #open = new Set<StoredEvent>()
  #openCharacters = 0
  /** The counts since the position last advanced. */
  #counts = { performed: 0, passed: 0 }

  constructor(
    position: number,
    { isRepeatable, readsPastWaits }: Pick<Reaction, 'isRepeatable' | 'readsPastWaits'>,
  ) {
    this.#position = position
    this.#readIndex = position
    this.#aheadMax = isRepeatable === true ? aheadMax.repeatable : aheadMax.handled
    if (readsPastWaits === true) this.#aheadMax = Number.POSITIVE_INFINITY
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

  get hasRoom(): boolean {
    return (
      this.#open.size < openRowsMax &&
      this.#openCharacters < openCharactersMax &&
      this.#counts.performed < this.#aheadMax
    )
  }

  /** The wall-clock time of the oldest unfinished row. */
  get waitingSinceMs(): number | null {
    return this.#open.values().next().value?.timeMs ?? null
  }

  /** Returns the rows of the page that fit. The caller must open each of them, or count it as passed. */
  accept({ events, throughIndex }: EventPage): readonly StoredEvent[] {
    const rows = firstEntries(events, { charactersMax: openCharactersMax })
    const isCut = rows.length < events.length
    this.#limit = isCut ? rows.length : Math.min(pageRows, this.#limit * 2)
    const afterIndex = this.#readIndex
    this.#readIndex = isCut ? (rows.at(-1)?.index ?? afterIndex) : throughIndex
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

  open(row: StoredEvent): void {
    invariant(row.index > this.#position, 'the position never passes an unfinished event')
    this.#open.add(row)
    this.#openCharacters += charactersOf(row)
  }

  /** Ignores a row that was never opened, such as a released one. */
  close(row: StoredEvent): void {
    if (this.#open.delete(row)) this.#openCharacters -= charactersOf(row)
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
    const [first] = this.#open
    const through = first === undefined ? this.#readIndex : first.index - 1
    if (through <= this.#position && !force) return undefined
    this.#position = Math.max(this.#position, through)
    const counts = this.#counts
    this.#counts = { performed: 0, passed: 0 }
    return counts
  }
}
