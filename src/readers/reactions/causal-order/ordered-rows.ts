// Decides when the rows of one cursor are due in the causal order (`lane-order.ts`). A lane that waits holds no slot, or it
// could starve the row that it waits for.
//
// Waiting for the earlier row costs a commit for each event. The rows of a busy instance are therefore sent ahead, and each
// waits on the instance's leader for its predecessor. If that fails, the row still takes the ordinary path.
import type { StoredEvent } from '../../../core/events/record.ts'
import type { Rank } from '../backlogs/tail.ts'
import { sumWaits, type WaitReason, type Waits } from '../lane/waits.ts'
import type { ReactionOrder } from '../reaction.ts'
import type { Restores } from '../restores.ts'
import type { LaneOrder, Search } from './lane-order.ts'
import { type Earlier, type OpenRow, OpenRows, type OpenRowsInit } from './open-rows.ts'

/** An instance is busy if a row has this many unfinished rows before it. */
const busyRows = 8
/** The number of rows that are sent ahead at once. */
const aheadMax = { lane: 8, cursor: 32 } as const

interface Turn {
  readonly open: OpenRow
  isDue: boolean
  /** It ends with its signal, and is then replaced. */
  search?: (Search & { readonly signal: AbortSignal }) | undefined
  /** Settles when the attempt to send the row ahead is over. */
  ahead?: Promise<void> | undefined
}

/** An attempt to send a row ahead. `turns` are the first rows of its lane. */
interface Attempt {
  readonly turn: Turn
  readonly turns: readonly (Turn | undefined)[]
  readonly signal: AbortSignal
}

export class OrderedRows {
  readonly rows: OpenRows
  readonly #init: OrderedRowsInit
  readonly #turns = new Map<StoredEvent, Turn>()
  readonly #waiting = new Map<Turn, 'other-partitions' | 'earlier-event'>()
  /** The last results of `#hasMoved`, which runs the application's code. */
  readonly #moved = new WeakSet<OpenRow>()
  #aheadCount = 0

  constructor(init: OrderedRowsInit) {
    this.#init = init
    const { partition, tails } = init
    this.rows = new OpenRows({ partition, tails, commandIdOf: open => this.#commandIdOf(open) })
  }

  get waits(): Waits {
    return sumWaits(this.#waiting.values().map(reason => ({ [reason]: 1 })))
  }

  waitOf(row: StoredEvent | undefined): WaitReason | undefined {
    const turn = row && this.#turns.get(row)
    return turn && this.#waiting.get(turn)
  }

  open(row: StoredEvent, lane: string, rank: Rank): void {
    const turn = { open: this.rows.open(row, lane, rank), isDue: false }
    this.#turns.set(row, turn)
    if (!this.#init.halt().aborted) this.#search(turn)
  }

  close(row: StoredEvent): void {
    const turn = this.#turns.get(row)
    if (turn !== undefined) this.rows.close(turn.open)
    this.#turns.delete(row)
  }

  /** Whether the first of a lane's rows may run. It also sends the next rows of a busy instance ahead. */
  isDue(rows: readonly StoredEvent[]): boolean {
    const turns = rows.slice(0, aheadMax.lane).map(row => this.#turns.get(row))
    for (const turn of turns) {
      // A row without an instance may be parked, which holds back the rows after it.
      if (turn === undefined) break
      if (turn.isDue) continue
      const search = this.#search(turn)
      if (search === undefined) {
        // The row needs no search, but one that began earlier still runs to its end.
        if (turn !== turns[0] && turns[0]?.isDue === false) return false
        if (turn === turns[0] && this.#earlierInPartition(turn) !== null) return false
        if (rows.length >= busyRows) this.#chain(turns)
        return turn !== turns[0] || turn.ahead === undefined
      }
      turn.ahead ??= search.first.then(earlier =>
        this.#sendAhead({ turn, turns, signal: search.signal }, earlier),
      )
    }
    return turns[0]?.isDue !== false
  }

  /** Resolves when a row that was not due may have become so. A halt ends a search, but not a wait within the partition. */
  async whenDue(row: StoredEvent): Promise<void> {
    const turn = this.#turns.get(row) as Turn
    const { search } = turn
    if (search === undefined) return await this.#whenDueInPartition(turn)
    this.#waiting.set(turn, 'other-partitions')
    let earlier = await search.first
    if (earlier !== null) this.#waiting.set(turn, 'earlier-event')
    await turn.ahead
    while (earlier !== null && !turn.isDue && !search.signal.aborted) earlier = await search.next(earlier)
    this.#waiting.delete(turn)
    turn.isDue ||= !search.signal.aborted
  }

  async #whenDueInPartition(turn: Turn): Promise<void> {
    await turn.ahead
    const earlier = turn.isDue ? null : this.#earlierInPartition(turn)
    if (earlier === null) return
    this.#waiting.set(turn, 'earlier-event')
    await this.rows.whenFinished(turn.open.lane, earlier.place)
    this.#waiting.delete(turn)
  }

  /** It can be in another lane, because an aggregate's rows stay behind one whose instance is unknown. */
  #earlierInPartition({ open }: Turn): Earlier | null {
    const { laneOrder, order } = this.#init
    return laneOrder.isLocal(order.id) ? this.rows.lastBefore(open.lane, open.place) : null
  }

  #search(turn: Turn): Turn['search'] {
    if (turn.search?.signal.aborted === false) return turn.search
    const signal = this.#init.halt()
    const search = this.#begin(turn.open, signal)
    if (search === undefined) {
      if (turn.search !== undefined) [turn.search, turn.ahead] = [undefined, undefined]
      return undefined
    }
    turn.search = { ...search, signal }
    turn.ahead = undefined
    void search.first.then(earlier => (turn.isDue ||= earlier === null && !signal.aborted))
    return turn.search
  }

  #begin({ lane, place }: OpenRow, signal: AbortSignal): Search | undefined {
    return this.#init.laneOrder.ofEvent({ ...this.#init.order.id, lane }, place, signal)
  }

  /** Within one partition, each row follows the one before it in its lane, unless another lane has a row between them. */
  #chain(turns: readonly (Turn | undefined)[]): void {
    for (const [at, turn] of turns.entries()) {
      // The lane behind an event without an instance can have rows of several instances.
      if (turn === undefined || turn.open.lane !== turns[0]?.open.lane) return
      const before = turns[at - 1]
      if (before === undefined || turn.isDue || turn.ahead !== undefined) continue
      const earlier = this.#earlierInPartition(turn)
      if (earlier?.place !== before.open.place || earlier.count < 0) return
      turn.ahead = this.#send({ turn, turns, signal: this.#init.halt() }, earlier.commandId).then(() => {
        turn.ahead = undefined
      })
    }
  }

  async #sendAhead(attempt: Attempt, found: Earlier | null): Promise<void> {
    const { turn, signal } = attempt
    if (found === null || (found.count >= 0 && found.count < busyRows)) return
    // The predecessor may have been in a tail when this row was read, and has probably left it since.
    const earlier = found.count > 0 ? found : await this.#begin(turn.open, signal)?.first
    if (earlier === null) turn.isDue ||= !signal.aborted
    else if (earlier !== undefined && earlier.count > 0) await this.#send(attempt, earlier.commandId)
    // The row gets another attempt when its lane has advanced.
    turn.ahead = undefined
  }

  async #send({ turn, turns, signal }: Attempt, follows: string): Promise<void> {
    if (this.#aheadCount >= aheadMax.cursor || signal.aborted || this.#hasMoved(turn.open)) return
    const { row, lane } = turn.open
    const { order, restores, isLate } = this.#init
    // An earlier leader may have delivered the predecessor out of turn, after a failure or a change of `correlate`.
    const alsoFollows = (turns.slice(0, turns.indexOf(turn)) as Turn[])
      .filter(({ open }) => this.#turns.has(open.row) && open.lane === lane && !this.#moved.has(open))
      .map(({ open }) => order.commandIdOf(open.row, restores.before(open.row.index)))
      .filter(commandId => commandId !== follows)
    const context = { signal, restore: restores.before(row.index), isLate: isLate(row) }
    this.#aheadCount += 1
    const isDelivered = await order.sendAhead(row, { follows, alsoFollows }, context)
    this.#aheadCount -= 1
    turn.isDue ||= isDelivered
  }

  #commandIdOf(open: OpenRow): string | undefined {
    const { order, restores } = this.#init
    return this.#hasMoved(open) ? undefined : order.commandIdOf(open.row, restores.before(open.row.index))
  }

  /** After a change of `correlate`, a row stays in its lane, but reaches another instance or none. A chain would wait for it in vain. */
  #hasMoved(open: OpenRow): boolean {
    const hasMoved = this.#init.laneOf(open.row) !== open.lane
    if (hasMoved) this.#moved.add(open)
    else this.#moved.delete(open)
    return hasMoved
  }
}

interface OrderedRowsInit extends Omit<OpenRowsInit, 'commandIdOf'> {
  readonly order: ReactionOrder
  readonly laneOrder: LaneOrder
  readonly restores: Restores
  readonly laneOf: (row: StoredEvent) => string | null | undefined
  /** Whether the row is being backfilled. */
  readonly isLate: (row: StoredEvent) => boolean
  /** Returns a signal that is aborted while no row may be performed. */
  readonly halt: () => AbortSignal
}
