// Tracks which ranges a reaction read under which filter, and so which events it missed: types added to its filter
// later, and events from before it started. `backfill` delivers those. The ranges are stored among the checkpoint
// positions, whose keys earlier releases preserve.
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../../core/event-filter.ts'
import type { StoredEvent } from '../../core/record.ts'

/** The missed events to deliver: a list of event types, or `true` for all that match the filter. */
export type Backfill = true | readonly string[]

export interface Reads {
  readonly filter: EventFilter
  readonly backfill: Backfill
}

/** From position `from` on, events were read under this filter. */
interface Reading {
  readonly number: number
  readonly from: number
  /** The filter as JSON. */
  readonly text: string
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
  /** Undefined if nothing was missed or no backfill is requested. */
  readonly fill: BackfillRange | undefined
}

type Positions = Readonly<Record<string, number>>

const textOf = ({ aggregateTypes, eventTypes }: EventFilter): string =>
  JSON.stringify([aggregateTypes?.toSorted() ?? null, eventTypes?.toSorted() ?? null])

function filterOf(text: string): EventFilter {
  const [aggregateTypes, eventTypes] = JSON.parse(text) as readonly (readonly string[] | null)[]
  return { ...(aggregateTypes ? { aggregateTypes } : {}), ...(eventTypes ? { eventTypes } : {}) }
}

const readingKey = (reaction: string, { number, text }: Pick<Reading, 'number' | 'text'>): string =>
  `reads/${reaction}#${number}#${text}`

function readingsOf(positions: Positions, reaction: string): readonly Reading[] {
  const prefix = `reads/${reaction}#`
  const found = Object.entries(positions).flatMap(([key, from]) => {
    if (!key.startsWith(prefix)) return []
    const rest = key.slice(prefix.length)
    const at = rest.indexOf('#')
    return [{ number: Number(rest.slice(0, at)), from, text: rest.slice(at + 1) }]
  })
  return found.sort((a, b) => a.number - b.number)
}

/** Returns the position at which the reaction began to read, if it was recorded. */
export const beganAt = (positions: Positions, reaction: string): number | undefined =>
  readingsOf(positions, reaction)[0]?.from

/** Returns the last recorded filter, or one that matches everything. */
export const lastFilterOf = (positions: Positions, reaction: string): EventFilter =>
  filterOf(readingsOf(positions, reaction).at(-1)?.text ?? '[null,null]')

/** Whether an earlier release started the reaction without recording where. */
export const isStartUnrecorded = (positions: Positions, reaction: string): boolean =>
  positions[reaction] !== undefined && beganAt(positions, reaction) === undefined

/**
 * Everything up to `position` was read, or is skipped by a reaction that starts there. `began` is the start of a
 * reaction that has a checkpoint but no recorded filter.
 */
export function findMissed({
  reaction,
  reads,
  positions,
  position,
  began = 0,
  renamed,
}: {
  readonly reaction: string
  readonly reads: Reads
  readonly positions: Positions
  readonly position: number
  readonly began?: number
  readonly renamed: RenamedTypes
}): Missed {
  const { filter, backfill } = reads
  const passes = (one: EventFilter, row: StoredEvent): boolean => passesSinceRenamed(one, row, renamed)
  const text = textOf(filter)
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
    readings.push({ number: 1, from: began, text: textOf({ ...filter, eventTypes }) })
  }
  if (readings.at(-1)?.text !== text) {
    const from = isKnown && readings.length === 0 ? began : position
    readings.push({ number: (readings.at(-1)?.number ?? 0) + 1, from, text })
  }
  const outdated = new Set<string>()
  // Forgetting a reading in the middle errs towards delivering events twice rather than never.
  while (readings.length > readingsMax)
    for (const one of readings.splice(1, 1)) outdated.add(readingKey(reaction, one))
  const added = readings.filter(one => !before.includes(one))
  const notes = Object.fromEntries(added.map(one => [readingKey(reaction, one), one.from]))

  const fill = backfill === true || backfill.length > 0 ? findFill(backfill) : undefined
  return { notes, outdated, fill }

  function findFill(wanted: Backfill): BackfillRange | undefined {
    const key = `${filledPrefix(reaction)}${textOfBackfill(wanted)}`
    const from = positions[key] ?? 0
    const ranges = readings.map((one, at) => ({
      from: one.from,
      through: readings[at + 1]?.from ?? position,
      text: one.text,
      filter: filterOf(one.text),
    }))
    const isGap = (range: {
      readonly from: number
      readonly through: number
      readonly text: string
    }): boolean => range.text !== text && range.from < range.through && range.through > from
    if ((readings[0]?.from ?? position) <= from && !ranges.some(isGap)) return undefined
    if (from >= position) return undefined
    const others = Object.entries(positions).flatMap(([other, through]) =>
      other.startsWith(filledPrefix(reaction)) && other !== key
        ? [{ through, backfill: backfillOf(other.slice(filledPrefix(reaction).length)) }]
        : [],
    )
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

const filledPrefix = (reaction: string): string => `filled/${reaction}#`
const textOfBackfill = (backfill: Backfill): string =>
  JSON.stringify(backfill === true ? true : backfill.toSorted())
const backfillOf = (text: string): Backfill => JSON.parse(text) as Backfill
