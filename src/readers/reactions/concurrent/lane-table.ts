// Holds the lanes of the concurrent cursor, and moves them from the read window to the list of parked events.
import { aggregateNameOfRow } from '../../../core/aggregate/aggregate-name.ts'
import { eventIdOf, isBefore, type StoredEvent } from '../../../core/events/record.ts'
import { hash32 } from '../../../core/partitions/hash.ts'
import { keyOf, nextOf, parkedMax } from '../../dead-letters/parked-events.ts'
import { tenantOf } from '../backlogs/owner-shares.ts'
import { type CursorInit, isLate } from '../cursor/cursor-types.ts'
import type { ReadWindow } from '../cursor/read-window.ts'
import { AggregateLane } from './aggregate-lane.ts'
import type { ConcurrentState } from './concurrent-state.ts'
import type { DeferredEvent, DeferredList } from './deferred-list.ts'

interface LaneTableParts {
  readonly state: ConcurrentState
  readonly window: ReadWindow
  readonly list: DeferredList
  /** Called when rows have left the read window. */
  readonly onClosed: () => void
  /** Asks for another check for slow lanes, in case a lane cannot be deferred now. */
  readonly checkLater: () => void
}

export class LaneTable {
  readonly #init: CursorInit
  readonly #parts: LaneTableParts
  /** An aggregate is in both indexes if a backfilled event, or one for a new version, precedes the one on the list. */
  readonly #inWindow = new Map<string, AggregateLane>()
  readonly #onList = new Map<string, AggregateLane>()
  /** The number of new entries that are being written. */
  #writes = 0
  readonly #reader: number

  constructor(init: CursorInit, parts: LaneTableParts) {
    this.#init = init
    this.#parts = parts
    this.#reader = hash32(JSON.stringify([init.reaction.key, init.reaction.filter()]))
  }

  get all(): readonly AggregateLane[] {
    return [...this.#onList.values(), ...this.#inWindow.values()]
  }

  get inWindow(): readonly AggregateLane[] {
    return [...this.#inWindow.values()]
  }

  get isWriting(): boolean {
    return this.#writes > 0
  }

  /** Returns the lanes of one aggregate, by its name. */
  of(name: string): readonly AggregateLane[] {
    return [this.#onList.get(name), this.#inWindow.get(name)].filter(lane => lane !== undefined)
  }

  has(lane: AggregateLane): boolean {
    return this.#indexOf(lane).get(lane.name) === lane
  }

  /** Adds a lane that an earlier leader deferred. */
  resume(entry: DeferredEvent): AggregateLane {
    const lane = new AggregateLane(this.#init.environment, entry.aggregate, entry)
    this.#onList.set(lane.name, lane)
    return lane
  }

  /** Returns the lane to which the row was added, or undefined if a deferred lane has finished it or will find it in the log. */
  add(row: StoredEvent): AggregateLane | undefined {
    const name = aggregateNameOfRow(row)
    const deferred = this.#onList.get(name)
    if (deferred?.entry !== undefined && !isBefore(row, nextOf(deferred.entry))) {
      deferred.heldBack += 1
      return undefined
    }
    // The list can be ahead of the checkpoint. A repeated event would then overtake the later ones of its aggregate.
    if (deferred?.entry?.reader === this.#reader && !isLate(this.#init, row)) return undefined
    const lane = this.#inWindow.get(name) ?? new AggregateLane(this.#init.environment, keyOf(row))
    this.#inWindow.set(name, lane)
    lane.rows.push(row)
    this.#parts.window.open(row, tenantOf(row.aggregateId))
    return lane
  }

  /** Ends a running lane that has no events left. */
  remove(lane: AggregateLane): void {
    this.#indexOf(lane).delete(lane.name)
    if (lane.entry !== undefined) void this.#parts.list.save(lane.aggregate, null)
    lane.send({ type: 'yield' })
  }

  /** Writes the lane's state to the list, which defers a lane that is still in the read window. */
  store(lane: AggregateLane): void {
    const { storage } = lane
    if (storage.type === 'window') this.#defer(lane)
    if (storage.type === 'deferred') void this.#parts.list.save(lane.aggregate, lane.stored(storage.entry))
  }

  /** Resolves when the state of these lanes is durable, or the leadership has ended. */
  async whenStored(lanes: readonly AggregateLane[]): Promise<void> {
    await Promise.all(lanes.map(({ storage }) => storage.type === 'deferring' && storage.written))
    await this.#parts.list.whenSaved()
  }

  #indexOf({ storage }: AggregateLane): Map<string, AggregateLane> {
    return storage.type === 'deferred' ? this.#onList : this.#inWindow
  }

  /** The rows stay in the read window until the entry is durable. The lane's call continues meanwhile. */
  #defer(lane: AggregateLane): void {
    const { state, window, list, onClosed, checkLater } = this.#parts
    const [row] = lane.rows
    if (row === undefined || state.isOver) return
    checkLater()
    // The list holds one entry per aggregate.
    if (this.#onList.has(lane.name)) return
    if (this.#onList.size + this.#writes >= parkedMax) {
      state.moveList({ type: 'full' })
      return
    }
    lane.send({ type: 'select', event: eventIdOf(row) })
    const entry = { ...lane.entryAt(row), reader: this.#reader }
    const before = lane.stored(entry)
    this.#writes += 1
    const written = list.save(lane.aggregate, before).then(() => {
      this.#writes -= 1
      if (this.#init.signal.aborted) return
      lane.moveTo({ type: 'deferred', entry })
      this.#inWindow.delete(lane.name)
      this.#onList.set(lane.name, lane)
      for (const one of lane.rows) window.close(one)
      lane.rows = lane.phase === 'running' ? [row] : []
      // An operator may have parked, released or dropped the event during the write.
      const now = lane.stored(entry)
      if (now.state !== before.state || now.isDropped !== before.isDropped) this.store(lane)
      onClosed()
    })
    lane.moveTo({ type: 'deferring', written })
  }
}
