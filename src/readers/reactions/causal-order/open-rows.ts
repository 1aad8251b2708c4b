// The unfinished rows of one cursor, by lane. Other partitions ask about them, so that each lane runs in the causal order.

import type { StoredEvent } from '../../../core/events/record.ts'
import { mergeKeyOf } from '../../../core/history/causal-order.ts'
import { countWhile, type Rank, type Tail, type TailRow } from '../backlogs/tail.ts'

/** A point in the causal order. `rank` counts the rows of one lane within an entry. */
export type Place = readonly [key: number, partition: number, index: number, rank: number]

export const beyond = Number.MAX_SAFE_INTEGER

export const comparePlaces = (one: Place, other: Place): number =>
  one[0] - other[0] || one[1] - other[1] || one[2] - other[2] || one[3] - other[3]

/** The last of a lane's unfinished rows before some place. */
export interface Earlier {
  readonly place: Place
  /** The id of the command that delivers it. */
  readonly commandId: string
  /** The number of unfinished rows up to this one. It is negative if no row may be sent ahead behind them, as in a tail. */
  readonly count: number
}

/** For a row whose command id is unknown, as in a tail. This count also keeps release 0.11.0 from sending a row ahead behind it. */
const noCommand = { commandId: '', count: -(2 ** 40) } as const

/** Combines what two partitions know about one lane. */
export function lastOf(one: Earlier | null, other: Earlier | null | undefined): Earlier | null {
  if (!one || !other) return one ?? other ?? null
  return { ...(comparePlaces(one.place, other.place) < 0 ? other : one), count: one.count + other.count }
}

export interface OpenRow {
  readonly row: StoredEvent
  readonly lane: string
  readonly place: Place
  finished?: PromiseWithResolvers<true>
}

export interface OpenRowsInit {
  readonly partition: number
  /** The unfinished rows that are not in memory, by lane. */
  readonly tails: ReadonlyMap<string, Tail>
  /** Returns undefined if no row can follow this one. */
  readonly commandIdOf: (open: OpenRow) => string | undefined
}

const waitName = (lane: string, { index, rank }: TailRow): string => `${index}.${rank}.${lane}`

export class OpenRows {
  /** No unread row has a lower key. It is a running maximum, because the times of unstamped rows can decrease. */
  readKey = -beyond
  readonly #byLane = new Map<string, OpenRow[]>()
  readonly #init: OpenRowsInit
  /** The number of rows that each lane has in the entry that is being read. */
  readonly #entry = { index: 0, ranks: new Map<string, number>() }
  /** The waits for rows that are still in a tail. */
  readonly #awaited = new Map<string, PromiseWithResolvers<void>>()

  constructor(init: OpenRowsInit) {
    this.#init = init
  }

  /** Must be called for each row that is read, in log order. */
  read(row: StoredEvent): void {
    this.readKey = Math.max(this.readKey, mergeKeyOf(row))
  }

  /** Must be called once for each wanted row, after `read`. */
  rank({ index }: StoredEvent, lane: string): Rank {
    if (this.#entry.index !== index) this.#entry.ranks.clear()
    this.#entry.index = index
    const rank = this.#entry.ranks.get(lane) ?? 0
    this.#entry.ranks.set(lane, rank + 1)
    return { key: this.readKey, rank }
  }

  /** Must be called for each row that leaves a tail, after `open` if it is still wanted. */
  leftTail(lane: string, row: TailRow): void {
    if (this.#awaited.size === 0) return
    this.#awaited.get(waitName(lane, row))?.resolve()
    this.#awaited.delete(waitName(lane, row))
  }

  open(row: StoredEvent, lane: string, { key, rank }: Rank): OpenRow {
    const rows = this.#byLane.get(lane) ?? []
    const place = [key, row.partition, row.index, rank] as const
    const open = { row, lane, place }
    // A row behind an event without an instance has bypassed the tail.
    rows.splice(rows.findLastIndex(one => comparePlaces(one.place, place) < 0) + 1, 0, open)
    this.#byLane.set(lane, rows)
    return open
  }

  close(open: OpenRow): void {
    const rows = this.#byLane.get(open.lane) ?? []
    rows.splice(rows.indexOf(open), 1)
    if (rows.length === 0) this.#byLane.delete(open.lane)
    open.finished?.resolve(true)
  }

  lastBefore(lane: string, place: Place): Earlier | null {
    const { partition, tails, commandIdOf } = this.#init
    const rows = this.#byLane.get(lane) ?? []
    const count = countWhile(rows.length, at => comparePlaces((rows[at] as OpenRow).place, place) < 0)
    const last = rows[count - 1]
    const commandId = last && commandIdOf(last)
    const inMemory =
      last === undefined
        ? null
        : { place: last.place, ...(commandId === undefined ? noCommand : { commandId, count }) }
    const placeOf = ({ key, index, rank }: TailRow): Place => [key, partition, index, rank]
    const left = lastWhile(tails.get(lane), row => comparePlaces(placeOf(row), place) < 0)
    return lastOf(inMemory, left && { place: placeOf(left), ...noCommand })
  }

  /** Returns undefined if the lane has no unfinished row up to this one. Its key does not count, because leaders can disagree on that. */
  whenFinished(lane: string, wanted: Place): Promise<true> | undefined {
    const [, , index, rank] = wanted
    const left = lastWhile(this.#init.tails.get(lane), row => (row.index - index || row.rank - rank) <= 0)
    if (left !== undefined) {
      const awaited = this.#awaited.get(waitName(lane, left)) ?? Promise.withResolvers<void>()
      this.#awaited.set(waitName(lane, left), awaited)
      return awaited.promise.then(() => this.whenFinished(lane, wanted) ?? true)
    }
    const open = this.#byLane.get(lane)?.findLast(({ place }) => (place[2] - index || place[3] - rank) <= 0)
    if (open === undefined) return undefined
    open.finished ??= Promise.withResolvers()
    return open.finished.promise
  }
}

function lastWhile(tail: Tail | undefined, holds: (row: TailRow) => boolean): TailRow | undefined {
  const count = tail === undefined ? 0 : countWhile(tail.length, at => holds(tail.at(at)))
  return count === 0 ? undefined : tail?.at(count - 1)
}
