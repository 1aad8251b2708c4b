// Connects a cursor to its route. The cursor runs only for the events that its reaction wants. The entries in between
// count as done at once, and reach the cursor, and so the checkpoint, only with the next event or on `recordSkipped`.
import { invariant } from '../../../core/assert.ts'
import type { LocalRows } from '../causal-order/lane-order.ts'
import type { PartitionRoute, PartitionRoutes } from '../partition/partition-routes.ts'
import type { Reaction } from '../reaction.ts'
import type { Cursor } from './cursor-types.ts'
import type { OwnerPositions } from './read-window.ts'

export class RoutedCursor {
  readonly cursor: Cursor
  /** The index at which its work ends. It is infinite except for a stand-in. */
  readonly lastIndex: number
  readonly #route: PartitionRoute

  constructor(init: {
    readonly routes: PartitionRoutes
    readonly wants: Reaction['wantsKind']
    readonly lastIndex: number
    /** Creates the cursor, which must not read beyond `dueIndex`. */
    readonly create: (dueIndex: () => number) => Cursor
  }) {
    const { lastIndex } = init
    this.lastIndex = lastIndex
    this.#route = init.routes.subscribe({
      wants: init.wants,
      deliver: range =>
        range.throughIndex <= lastIndex ? this.cursor.receive(range) : this.cursor.advance(),
    })
    this.cursor = init.create(() => Math.min(lastIndex, this.#route.dueIndex()))
  }

  /** Everything up to this index is done or unwanted. */
  get position(): number {
    return this.#skip(this.cursor.position())
  }

  get localRows(): LocalRows | undefined {
    const local = this.cursor.localRows?.()
    // A cursor that does not order its lanes keeps no other partition waiting.
    return (
      local && { ...local, readIndex: local.rows ? this.#skip(local.readIndex) : Number.MAX_SAFE_INTEGER }
    )
  }

  get instancePositions(): OwnerPositions | undefined {
    const positions = this.cursor.instancePositions?.()
    return positions && { ...positions, others: this.#skip(positions.others) }
  }

  /** Lets the cursor report the entries that it was not woken for as its progress. */
  recordSkipped(): void {
    const afterIndex = Math.min(this.lastIndex, this.#route.dueIndex())
    const throughIndex = this.#skip(afterIndex)
    if (throughIndex > afterIndex) this.cursor.receive({ afterIndex, throughIndex, events: [] })
  }

  /** Fixes the position at which a successor with another filter begins, and waits for the current work. */
  drain(): Promise<void> {
    this.recordSkipped()
    this.#route.close()
    return this.cursor.drain()
  }

  #skip(index: number): number {
    const skipped = this.#route.skip(index)
    invariant(skipped >= index, 'a skip never moves a position back')
    return Math.max(index, Math.min(skipped, this.lastIndex))
  }
}
