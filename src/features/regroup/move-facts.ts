// Translates what a checkpoint holds besides the progress of readers: pauses, renames, filter ranges, backfills and stand-ins.
// Where old and new events mix, a later backfill or a hand-over repeats events rather than skipping them.
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { Positions } from '../../core/history/position.ts'
import {
  type BackfillKey,
  entriesOfType,
  formatCheckpointKey,
  isSameFilter,
  parseCheckpointKey,
  readerOfKey,
} from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import type { Boundaries, Boundary } from './boundaries.ts'
import { cannotRegroup } from './layout.ts'
import type { NoteValue } from './move-progress.ts'
import type { PartitionState } from './partition-state.ts'

/** Notes the translated facts of one new partition, once the history is rewritten. */
type Fact = (partition: number, note: NoteValue) => void

/** Must be called before the first event. Throws INVALID_ARGUMENT for what cannot be translated. */
export function moveFacts(states: readonly PartitionState[], boundaries: Boundaries): readonly Fact[] {
  const valuesOf = (key: string): Positions =>
    new Map(
      states.flatMap(({ partition, checkpoint: { positions } }) =>
        positions[key] === undefined ? [] : [[partition, positions[key]]],
      ),
    )
  const readers = new Set<string>()
  const facts: Fact[] = []
  for (const text of new Set(states.flatMap(({ checkpoint }) => Object.keys(checkpoint.positions)))) {
    const key = parseCheckpointKey(text)
    if (key.type === 'unknown')
      throw cannotRegroup(
        `a checkpoint has the unknown key ${JSON.stringify(text)}`,
        'Use the release that made the backup, or a later one',
      )
    if (key.type === 'reading') readers.add(key.reaction)
    if (key.type === 'backfill' && isRunning(states, key)) throw backfillIsRunning(key.reaction)
    if (key.type === 'stand-in' && valuesOf(formatCheckpointKey(key.of)).size > valuesOf(text).size)
      throw cannotRegroup(
        `handler ${key.of.name} was handed over in only some partitions`,
        'Repeat the hand-over, and make a new backup',
      )
    if (key.type === 'backfill' || key.type === 'stand-in') {
      const { high } = boundaries.add(valuesOf(text))
      facts.push((partition, note) => note(partition, text, high(partition)))
    } else if (key.type === 'pause' || key.type === 'rename')
      facts.push((partition, note) => note(partition, text, Math.max(...valuesOf(text).values())))
  }
  return [...facts, ...[...readers].map(reaction => moveReadings(states, boundaries, reaction))]
}

export function backfillIsRunning(reader: string): Error {
  const { kind, name } = readerOfKey(reader)
  return cannotRegroup(
    `the backfill of ${kind} ${name} is still running`,
    'Let it finish in the old cluster, and make a new backup',
  )
}

const readingsIn = ({ checkpoint }: PartitionState, reaction: string) =>
  entriesOfType(checkpoint.positions, 'reading', `${reaction}#`).toSorted(
    ([one], [other]) => one.number - other.number,
  )

/** A backfill that ended before the last change of the filter is incomplete too, but has not moved since. */
function isRunning(states: readonly PartitionState[], key: BackfillKey): boolean {
  const text = formatCheckpointKey(key)
  const found = states.flatMap(state => {
    const [reading, from = 0] = readingsIn(state, key.reaction).at(-1) ?? []
    if (reading === undefined) return []
    const { [text]: filled = 0, [key.reaction]: position = 0 } = state.checkpoint.positions
    return {
      hasMoved: state.changedAt(text) > state.changedAt(formatCheckpointKey(reading)),
      isComplete: filled >= Math.min(from, position),
    }
  })
  return found.some(({ hasMoved }) => hasMoved) && found.some(({ isComplete }) => !isComplete)
}

/** The part of the new logs that holds the events which were read under one filter. */
interface Span {
  readonly filter: EventFilter
  readonly begin: Boundary
  /** Undefined if the filter still applies. */
  readonly end: Boundary | undefined
}

/** Where spans overlap, only the events that pass all their filters count as read. */
function moveReadings(states: readonly PartitionState[], boundaries: Boundaries, reaction: string): Fact {
  const ranges = states.flatMap(state =>
    readingsIn(state, reaction).map(([key, from], at, all) => ({
      key,
      partition: state.partition,
      from,
      isFirst: at === 0,
      through: all[at + 1]?.[1],
    })),
  )
  const boundaryOf = (some: typeof ranges, field: 'from' | 'through'): Boundary =>
    boundaries.add(new Map(some.map(one => [one.partition, one[field] ?? 0])))
  const start = boundaryOf(
    ranges.filter(({ isFirst }) => isFirst),
    'from',
  )
  const spans = [...Map.groupBy(ranges, ({ key }) => formatCheckpointKey(key)).values()].map(
    (some): Span => ({
      filter: some[0]?.key.filter ?? {},
      begin: boundaryOf(some, 'from'),
      end: some.some(({ through }) => through === undefined) ? undefined : boundaryOf(some, 'through'),
    }),
  )
  return (partition, note) => {
    const first = start.high(partition)
    const edges = spans.flatMap(({ begin, end }) => [begin.low(partition), end?.high(partition) ?? 0])
    let [number, last]: [number, EventFilter | undefined] = [0, undefined]
    for (const from of [first, ...edges.filter(index => index > first).sort((a, b) => a - b)]) {
      const covering = spans.filter(
        ({ begin, end }) => begin.low(partition) <= from && (end === undefined || end.high(partition) > from),
      )
      if (covering.length === 0) continue
      const filter = covering.map(span => span.filter).reduce(intersect)
      if (last !== undefined && isSameFilter(last, filter)) continue
      number += 1
      last = filter
      note(partition, formatCheckpointKey({ type: 'reading', reaction, number, filter }), from)
    }
  }
}

function intersect(one: EventFilter, other: EventFilter): EventFilter {
  const common = (field: keyof EventFilter): readonly string[] | undefined =>
    one[field]?.filter(name => other[field]?.includes(name) ?? true) ?? other[field]
  const [aggregateTypes, eventTypes] = [common('aggregateTypes'), common('eventTypes')]
  return { ...(aggregateTypes && { aggregateTypes }), ...(eventTypes && { eventTypes }) }
}
