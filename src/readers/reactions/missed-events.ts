// Tracks which ranges a reaction read under which filter, and so which events it missed: types added to its filter
// later, and events from before it started. `backfill` delivers those. The ranges are stored among the checkpoint
// positions, whose keys earlier releases preserve.

import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../../core/events/event-filter.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import {
  type Backfill,
  type CheckpointPositions,
  entriesOfType,
  formatCheckpointKey,
  isSameFilter,
} from './checkpoint/checkpoint-keys.ts'

export interface Reads {
  readonly filter: EventFilter
  readonly backfill: Backfill
}

/** From position `from` on, events were read under this filter. */
interface Reading {
  readonly number: number
  readonly from: number
  readonly filter: EventFilter
}

/** A rolling upgrade adds several readings as leaderships move back and forth. */
const readingsMax = 20

/** A range of earlier events that is being backfilled. */
export interface BackfillRange {
  /** The checkpoint key of the backfill's progress. */
  readonly key: string
  /** Everything up to this index has been backfilled. */
  readonly from: number
  /** The reaction's position. After it, the reaction gets all events that it wants. */
  readonly through: number
  isMissed(row: StoredEvent): boolean
}

export interface Missed {
  /** The checkpoint entries to record before reading. */
  readonly notes: Readonly<Record<string, number>>
  /** The keys of surplus readings, which must not be written again. */
  readonly outdated: ReadonlySet<string>
  /** The index after which the current filter applies to all entries. */
  readonly filterFrom: number
  /** Undefined if nothing was missed or no backfill is requested. */
  readonly fill: BackfillRange | undefined
}

const readingKey = (reaction: string, { number, filter }: Reading): string =>
  formatCheckpointKey({ type: 'reading', reaction, number, filter })

const readingsOf = (positions: CheckpointPositions, reaction: string): readonly Reading[] =>
  entriesOfType(positions, 'reading', `${reaction}#`)
    .map(([{ number, filter }, from]) => ({ number, from, filter }))
    .sort((a, b) => a.number - b.number)

/** Returns the position at which the reaction began to read, if it was recorded. */
export const beganAt = (positions: CheckpointPositions, reaction: string): number | undefined =>
  readingsOf(positions, reaction)[0]?.from

/** Returns the last recorded filter, or one that matches everything. */
export const lastFilterOf = (positions: CheckpointPositions, reaction: string): EventFilter =>
  readingsOf(positions, reaction).at(-1)?.filter ?? {}

/** Whether an earlier release started the reaction without recording where. */
export const isStartUnrecorded = (positions: CheckpointPositions, reaction: string): boolean =>
  positions[reaction] !== undefined && beganAt(positions, reaction) === undefined

/**
 * Everything up to `position` was read, or is skipped by a reaction that starts there. `began` is the start of a
 * reaction that has a checkpoint but no recorded filter. `marked` is the last entry that was finished beyond the position.
 */
export function findMissed({
  reaction,
  reads,
  positions,
  position,
  marked = 0,
  began = 0,
  renamed,
}: {
  readonly reaction: string
  readonly reads: Reads
  readonly positions: CheckpointPositions
  readonly position: number
  readonly marked?: number
  readonly began?: number
  readonly renamed: RenamedTypes
}): Missed {
  const { filter, backfill } = reads
  const passes = (one: EventFilter, row: StoredEvent): boolean => passesSinceRenamed(one, row, renamed)
  const before = readingsOf(positions, reaction)
  const last = before.at(-1)
  const isKnown = positions[reaction] !== undefined
  const readings = [...before]
  // If the first recorded filter comes with a backfill list, the listed types were not read before.
  const { eventTypes: wantedNow } = filter
  if (
    isKnown &&
    last === undefined &&
    backfill !== true &&
    wantedNow?.some(type => backfill.includes(type))
  ) {
    const eventTypes = wantedNow.filter(type => !backfill.includes(type))
    readings.push({ number: 1, from: began, filter: { ...filter, eventTypes } })
  }
  const latest = readings.at(-1)
  if (latest === undefined || !isSameFilter(latest.filter, filter)) {
    // A backlog may have held the position for months. What was finished since is the past, unless a backfill asks for it.
    const isBackfilled =
      backfill === true || backfill.some(type => !latest?.filter.eventTypes?.includes(type))
    const now = latest === undefined || isBackfilled ? position : Math.max(position, marked)
    const from = isKnown && readings.length === 0 ? began : now
    readings.push({ number: (latest?.number ?? 0) + 1, from, filter })
  }
  const outdated = new Set<string>()
  // Forgetting a reading in the middle errs towards delivering events twice rather than never.
  while (readings.length > readingsMax)
    for (const one of readings.splice(1, 1)) outdated.add(readingKey(reaction, one))
  const added = readings.filter(one => !before.includes(one))
  const notes = Object.fromEntries(added.map(one => [readingKey(reaction, one), one.from]))

  const fill = backfill === true || backfill.length > 0 ? findFill(backfill) : undefined
  return { notes, outdated, filterFrom: readings.at(-1)?.from ?? 0, fill }

  function findFill(wanted: Backfill): BackfillRange | undefined {
    const key = formatCheckpointKey({ type: 'backfill', reaction, backfill: wanted })
    const from = positions[key] ?? 0
    const ranges = readings.map((one, at) => ({
      from: one.from,
      through: readings[at + 1]?.from ?? position,
      filter: one.filter,
    }))
    const isGap = (range: (typeof ranges)[number]): boolean =>
      !isSameFilter(range.filter, filter) && range.from < range.through && range.through > from
    if ((readings[0]?.from ?? position) <= from && !ranges.some(isGap)) return undefined
    if (from >= position) return undefined
    const others = entriesOfType(positions, 'backfill')
      .filter(([other]) => other.reaction === reaction && formatCheckpointKey(other) !== key)
      .map(([other, through]) => ({ through, backfill: other.backfill }))
    const isOf = (one: Backfill, row: StoredEvent): boolean =>
      one === true || passes({ eventTypes: one }, row)
    return {
      key,
      from,
      through: position,
      isMissed: row =>
        isOf(wanted, row) &&
        !ranges.some(one => row.index > one.from && row.index <= one.through && passes(one.filter, row)) &&
        !others.some(one => row.index <= one.through && isOf(one.backfill, row)),
    }
  }
}
