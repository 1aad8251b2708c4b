// The unfinished rows of one cursor, by lane. Other partitions ask about them, so that each lane runs in the causal order.

import type { StoredEvent } from '../../core/events/record.ts'
import { mergeKeyOf } from '../../core/history/causal-order.ts'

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
  /** The number of unfinished rows up to this one. */
  readonly count: number
}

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

export class OpenRows {
  /** No unread row has a lower key. It is a running maximum, because the times of unstamped rows can decrease. */
  readKey = -beyond
  readonly #byLane = new Map<string, OpenRow[]>()
  readonly #commandIdOf: (row: StoredEvent) => string

  constructor(commandIdOf: (row: StoredEvent) => string) {
    this.#commandIdOf = commandIdOf
  }

  /** Must be called for each row that is read, in log order. */
  read(row: StoredEvent): void {
    this.readKey = Math.max(this.readKey, mergeKeyOf(row))
  }

  open(row: StoredEvent, lane: string): OpenRow {
    const rows = this.#byLane.get(lane) ?? []
    const [, , index, rank = 0] = rows.at(-1)?.place ?? []
    const place = [this.readKey, row.partition, row.index, index === row.index ? rank + 1 : 0] as const
    const open = { row, lane, place }
    rows.push(open)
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
    const rows = this.#byLane.get(lane)
    if (rows === undefined) return null
    let count = 0
    for (let high = rows.length; count < high; ) {
      const middle = (count + high) >> 1
      if (comparePlaces((rows[middle] as OpenRow).place, place) < 0) count = middle + 1
      else high = middle
    }
    const last = rows[count - 1]
    return last === undefined ? null : { place: last.place, commandId: this.#commandIdOf(last.row), count }
  }

  /** Returns undefined if the lane has no unfinished row up to this one. Its key does not count, because leaders can disagree on that. */
  whenFinished(lane: string, [, , index, rank]: Place): Promise<true> | undefined {
    const open = this.#byLane.get(lane)?.findLast(({ place }) => (place[2] - index || place[3] - rank) <= 0)
    if (open === undefined) return undefined
    open.finished ??= Promise.withResolvers()
    return open.finished.promise
  }
}
