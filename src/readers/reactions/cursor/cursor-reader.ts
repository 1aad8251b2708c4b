// Reads the log for both kinds of cursors: only the events that the reaction may want, and a backlog within the node's
// read budget.

import { type EventFilter, toStoredFilter } from '../../../core/events/event-filter.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { requireProgress } from '../../../store/event-page.ts'
import { KeepPace } from '../../../time/keep-pace.ts'
import { liveEntriesMax } from '../../../time/read-budget.ts'
import type { Urgency } from '../../../time/urgency-queue.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { type RereadRow, reread } from '../backlogs/tail.ts'
import type { Reaction, ReactionEnvironment } from '../reaction.ts'
import { readFilter } from './read-filter.ts'
import { pageRows, type ReadWindow } from './read-window.ts'

/** The limits of a page on which the budget is spent: the rows that it returns, and the entries that it scans. */
const budgetedRows = 100
const entriesMax = 1000

interface CursorReaderInit {
  readonly reaction: Reaction
  readonly partition: number
  readonly environment: ReactionEnvironment
  readonly commitIndex: () => number
}

/** The cursor's side of the reader. */
interface PageTaker {
  readonly window: ReadWindow
  /** Checked after every wait. */
  readonly canRead: () => boolean
  /** Receives the rows that the window has accepted. */
  readonly take: (rows: readonly StoredEvent[]) => void
  readonly canRefill: () => boolean
  /** Receives the first rows of an owner's tail, and passes them to the window's `refill`. */
  readonly retake: (owner: string, rows: readonly RereadRow[]) => void
}

export class CursorReader {
  readonly #init: CursorReaderInit
  readonly #cursor: PageTaker
  readonly #pace: KeepPace
  /** The entries up to this index were committed while the cursor was far behind. */
  #backlogIndex = 0
  #awaitedIndex = 0
  /** The new events that arrived while the cursor was behind. To keep pace, as many rows are admitted at once. */
  #freeRows = 0

  constructor(init: CursorReaderInit, cursor: PageTaker) {
    this.#init = init
    this.#cursor = cursor
    this.#pace = new KeepPace(init.environment.clock)
  }

  /** Passes at most one page to the cursor. A loop of calls leaves turns to other work. */
  async readPage(): Promise<void> {
    const { partition, environment, commitIndex } = this.#init
    const { store, budget, clock } = environment
    const { window, canRead, take } = this.#cursor
    const afterIndex = window.readIndex
    if (commitIndex() - afterIndex > liveEntriesMax) this.#backlogIndex = commitIndex()
    const isFree = this.#pace.isFree(commitIndex())
    const isBudgeted = afterIndex < this.#backlogIndex && !isFree
    if (isBudgeted) await budget.nextPage(this.#urgency)
    if (!canRead()) return

    const limit = isBudgeted ? Math.min(window.limit, budgetedRows) : window.limit
    const range = { afterIndex, throughIndex: commitIndex(), limit }
    const filter = this.#filter()
    let page = store.readPartition(partition, filter === undefined ? range : { ...range, filter, entriesMax })
    if (page instanceof Promise) {
      const storedNames = this.#storedNames()
      page = await page
      // Code that was reloaded meanwhile may want events that this page lacks.
      if (!canRead() || storedNames !== this.#storedNames()) return
    }
    take(window.accept(requireProgress(page, { partition, afterIndex })))
    this.#pace.didRead(isBudgeted ? 0 : window.readIndex - afterIndex)
    if (!isBudgeted && canRead()) await nextTurn(clock)
  }

  /** Passes the start of one tail to the cursor again. The progress of its owner paces that, so it costs no budget. */
  async refill(): Promise<void> {
    const { partition, environment } = this.#init
    const { window, canRefill, retake } = this.#cursor
    const due = canRefill() ? window.nextRefill() : undefined
    if (due === undefined) return
    const rows = await reread(range => environment.store.readPartition(partition, range), partition, due.rows)
    if (canRefill()) retake(due.owner, rows)
    await nextTurn(environment.clock)
  }

  /** Records new events that the cursor could not take, and will find in the log. */
  declined(rows: number): void {
    this.#freeRows = Math.min(pageRows, this.#freeRows) + rows
  }

  /** Returns undefined if the row may be performed at once. See {@link BacklogCommands.admit}. */
  admit({ index }: StoredEvent): Promise<(() => void) | undefined> | undefined {
    const { reaction, environment } = this.#init
    if (index > this.#backlogIndex) return undefined
    if (this.#freeRows > 0) {
      this.#freeRows -= 1
      return undefined
    }
    if (reaction.sendsCommands === true) return environment.backlogCommands.admit(this.#urgency)
    // Node.js takes up to a thousand messages of a thread in one turn, and each reply of a handler starts its next call.
    return reaction.isAwaited === true ? undefined : nextTurn(environment.clock).then(() => undefined)
  }

  awaitedThrough(index: number): void {
    this.#awaitedIndex = Math.max(this.#awaitedIndex, index)
  }

  get #urgency(): Urgency {
    const isAwaited =
      this.#init.reaction.isAwaited === true || this.#cursor.window.position < this.#awaitedIndex
    return isAwaited ? 'awaited' : 'background'
  }

  /** Undefined if the store would return all events anyway. Cursors can share such a page. */
  #filter(): EventFilter | undefined {
    const { reaction, environment } = this.#init
    const filter = readFilter(reaction.filter(), environment)
    const isSelective = (filter.aggregateTypes ?? filter.eventTypes) !== undefined
    return isSelective ? filter : undefined
  }

  #storedNames(): string {
    return JSON.stringify(toStoredFilter(this.#filter() ?? {}, this.#init.environment.renamed))
  }
}
