// Reads the next events of a deferred lane from the log.

import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import { invariant } from '../../../core/assert.ts'
import { eventIdOf, isBefore, parseEventId, type StoredEvent } from '../../../core/events/record.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { parkedCommand } from '../../dead-letters/parked-command.ts'
import { movedTo, nextOf } from '../../dead-letters/parked-events.ts'
import { unknownAfterErasure } from '../../dead-letters/reasons.ts'
import { readerOfKey } from '../checkpoint/checkpoint-keys.ts'
import { type CursorInit, laneOf } from '../cursor/cursor-types.ts'
import type { AggregateLane } from './aggregate-lane.ts'
import type { DeferredEvent } from './deferred-list.ts'
import type { LaneTable } from './lane-table.ts'

/** The number of rows read at a time. */
const refillRows = 32

/** Returns false if the lane has left the list or was parked. */
export async function refillLane(
  init: CursorInit,
  lanes: LaneTable,
  lane: AggregateLane,
  readIndex: number,
): Promise<boolean> {
  const { environment, partition, reaction, fill } = init
  const { entry, heldBack } = lane
  invariant(entry !== undefined, 'only a deferred lane reads its own events')
  const next = nextOf(entry)
  // After a leader change, the reader may not have reached the event yet. A backfill skips the events that the
  // checkpoint has passed, so a resumed lane must find all of those in the log.
  const isResumed = lane.resumedEvent !== undefined
  const throughIndex = Math.max(readIndex, entry.index ?? 0, isResumed ? (fill?.through ?? 0) : 0)
  // The reader skips marked entries, which include the events that an earlier leader had left to this lane.
  const marked = isResumed ? init.marks?.known?.all : undefined
  const end = Math.max(throughIndex, marked?.through ?? 0)
  const range = { partition, fromSequence: next.sequence, throughIndex: end, limit: refillRows }
  const found = await environment.store.readAggregate(lane.aggregate, range)
  const unread = found.findIndex(({ index }) => index > throughIndex && marked?.has(index) !== true)
  const rows = unread === -1 ? found : found.slice(0, unread)
  if (parkIfForgotten(entry, rows[0])) return false
  const isWanted = (row: StoredEvent): boolean =>
    (isResumed ? reaction.laneOf(row) : laneOf(init, row)) !== null
  lane.rows = rows.filter(row => !isBefore(row, next) && isWanted(row))
  const [first] = lane.rows
  const last = rows.at(-1)
  if (first !== undefined) {
    if (lane.attempts.event === eventIdOf(first)) return true
    lane.begin(first)
    lane.setEntry(lane.entryAt(first))
    lanes.store(lane)
  } else if (last !== undefined) {
    lane.setEntry(movedTo(entry, { sequence: last.sequence + 1 }))
    await nextTurn(environment.clock)
  } else if (lane.heldBack === heldBack) {
    lanes.remove(lane)
    return false
  }
  return true

  /** An event without `personal` no longer passes the filter once it is erased. An activity may have called for it. */
  function parkIfForgotten({ sealed: _, ...listed }: DeferredEvent, row: StoredEvent | undefined): boolean {
    if (row?.type !== forgottenEventType || row.sequence !== parseEventId(listed.event)?.sequence)
      return false
    if (reaction.isActivity !== true || reaction.laneOf(row) !== null || lane.isDropped) return false
    const message = unknownAfterErasure
    lane.setEntry({ ...listed, message })
    lane.send({ type: 'park' })
    lanes.store(lane)
    const { kind, name } = readerOfKey(reaction.key)
    const text = `${reaction.key}: event ${listed.event}: ${message}; parked: ${parkedCommand(kind, name)}`
    environment.log.error({ reaction: reaction.key, partition, index: row.index }, text)
    return true
  }
}
