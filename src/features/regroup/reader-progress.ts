// Says which entries each handler, process manager and consumer has finished, from the stored state of all partitions.
// The rewrite uses it for the old cluster, and the verification for the new one.
import { isSystemType, pastIdPrefix } from '../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import { parseToken } from '../../core/history/token.ts'
import {
  type Consumers,
  consumerKey,
  orderedKey,
  type StoredConsumer,
  timeOf,
} from '../../readers/consumer/consumer.ts'
import { instanceType, reactedType, unlistedType } from '../../readers/process/process-aggregate.ts'
import { runsOf } from '../../readers/reactions/backlogs/done-records.ts'
import { IndexRuns } from '../../readers/reactions/backlogs/index-runs.ts'
import type { StoredMarks } from '../../readers/reactions/backlogs/known-marks.ts'
import {
  entriesOfType,
  formatCheckpointKey,
  type HandlerKey,
  isSameFilter,
  type ProcessKey,
  parseCheckpointKey,
} from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import { beganAt, lastFilterOf } from '../../readers/reactions/missed-events.ts'
import type { PartitionState } from './partition-state.ts'

/** What decides where a consumer begins that starts at a time. */
type Timed = Pick<CommandRecord, 'timeMs' | 'commandId'>

export interface PartitionProgress {
  /** The reader's current filter. */
  readonly filter: EventFilter
  /**
   * Returns the filter whose events of this entry are finished, or undefined if none are. Equal filters of a reader are the
   * same object. The entries must be asked for in order.
   */
  finishedUnder(index: number, entry: Timed): EventFilter | undefined
}

export interface ReaderProgress {
  /** The checkpoint key of its position. */
  readonly key: string
  readonly consumer?: StoredConsumer
  /** In ascending order. */
  readonly partitions: readonly PartitionProgress[]
}

export function progressOf(
  states: readonly PartitionState[],
  { byName }: Consumers,
): readonly ReaderProgress[] {
  const keys = new Set(states.flatMap(({ checkpoint }) => Object.keys(checkpoint.positions)))
  // A handler that has recorded its filter may have no position yet.
  const readers = [...keys]
    .map(parseCheckpointKey)
    .map(key => (key.type === 'reading' ? parseCheckpointKey(key.reaction) : key))
  const reactions = new Map(
    readers.flatMap(key =>
      key.type === 'handler' || key.type === 'process' ? [[formatCheckpointKey(key), key]] : [],
    ),
  )
  return [
    ...[...reactions.values()].map(key => ofReaction(states, key)),
    ...Object.values(byName).map(consumer => ofConsumer(states, consumer)),
  ]
}

/** Returns a lookup of the readers that may want an aggregate type. Event types are ignored, because they may have been renamed. */
export function readersByType<Reader extends ReaderProgress>(
  readers: readonly Reader[],
): (type: string) => readonly Reader[] {
  const known = new Map<string, readonly Reader[]>()
  return type => {
    const wants = ({ filter }: PartitionProgress): boolean =>
      filter.aggregateTypes?.includes(type) ?? !isSystemType(type)
    if (!known.has(type))
      known.set(
        type,
        readers.filter(({ partitions }) => partitions.some(wants)),
      )
    return known.get(type) ?? []
  }
}

function ofReaction(states: readonly PartitionState[], parsed: HandlerKey | ProcessKey): ReaderProgress {
  const key = formatCheckpointKey(parsed)
  const intern = createFilterSet()
  const ownFilter = parsed.type === 'process' && parsed.part !== 'in' ? stepsFilter(parsed) : undefined
  const follows =
    parsed.type === 'process' && parsed.part === 'unlisted'
      ? formatCheckpointKey({ ...parsed, part: 'out' })
      : key
  const started =
    states.find(({ checkpoint }) => beganAt(checkpoint.positions, key) !== undefined)?.checkpoint.positions ??
    {}
  // Where a reaction with `startFrom: 'now'` has not started yet, everything is its past.
  const unstarted = (beganAt(started, key) ?? 0) > 0 ? Number.POSITIVE_INFINITY : 0
  const partitions = states.map(state => {
    const { positions } = state.checkpoint
    const began = beganAt(positions, key)
    const [, through] =
      entriesOfType(positions, 'stand-in').find(([{ of }]) => formatCheckpointKey(of) === key) ?? []
    // A stand-in reads with the filter of the handler that runs it.
    const filter =
      through === undefined ? (ownFilter ?? lastFilterOf(began === undefined ? started : positions, key)) : {}
    const position = positions[key] ?? positions[follows] ?? began ?? unstarted
    return progressIn({ filter, position, through, marks: state.marksOf(key) }, intern)
  })
  return { key, partitions }
}

const stepsFilter = ({ name, part }: ProcessKey): EventFilter => ({
  aggregateTypes: [instanceType(name)],
  eventTypes: [part === 'unlisted' ? unlistedType : reactedType],
})

function ofConsumer(states: readonly PartitionState[], consumer: StoredConsumer): ReaderProgress {
  const key = consumerKey(consumer)
  const { filter, order, from, start } = consumer
  const intern = createFilterSet()
  const partitions = states.map((own): PartitionProgress => {
    const state = order === undefined ? own : (states[cutsPartition - 1] as PartitionState)
    const keyHere = order === undefined ? key : orderedKey(consumer, own.partition)
    const { positions } = state.checkpoint
    const sinceMs = timeOf(from)
    if (positions[key] === undefined && sinceMs !== null) return fromTime(intern(filter), sinceMs)
    const position =
      (positions[key] === undefined ? parseToken(start).get(own.partition) : positions[keyHere]) ?? 0
    return progressIn({ filter, position, marks: state.marksOf(keyHere) }, intern)
  })
  return { key, consumer, partitions }
}

/** Finds the start as `positionAtTime` does. */
function fromTime(filter: EventFilter, sinceMs: number): PartitionProgress {
  let hasBegun = false
  return {
    filter,
    finishedUnder(_, { timeMs, commandId }) {
      hasBegun ||= timeMs >= sinceMs && !commandId.startsWith(pastIdPrefix)
      return hasBegun ? undefined : filter
    },
  }
}

function progressIn(
  stored: {
    readonly filter: EventFilter
    readonly position: number
    /** The end of a stand-in's range. */
    readonly through?: number | undefined
    readonly marks: StoredMarks
  },
  intern: (filter: EventFilter) => EventFilter,
): PartitionProgress {
  const { position, through = Number.POSITIVE_INFINITY } = stored
  const filter = intern(stored.filter)
  const marks = [...Map.groupBy(stored.marks, ([, record]) => intern(record.filter))]
    .map(([under, records]) => ({
      under,
      runs: new IndexRuns(records.flatMap(([, record]) => runsOf(record))),
    }))
    .sort((one, other) => Number(other.under === filter) - Number(one.under === filter))
  return {
    filter,
    finishedUnder: index =>
      index <= position || index > through ? filter : marks.find(({ runs }) => runs.has(index))?.under,
  }
}

function createFilterSet(): (filter: EventFilter) => EventFilter {
  const known: EventFilter[] = []
  return filter =>
    known.find(one => isSameFilter(one, filter)) ?? (known[known.push(filter) - 1] as EventFilter)
}
