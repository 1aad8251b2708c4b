// Says which entries each handler, process manager and consumer has finished, from the stored state of all partitions.
// Where a reader continues is decided by its own rule, in `plan-start.ts` and `consumer-start.ts`.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { type Consumers, consumerKey, type StoredConsumer } from '../../readers/consumer/consumer.ts'
import { checkpointOf, isSince, startOf } from '../../readers/consumer/consumer-start.ts'
import { instanceType, reactedType, unlistedType } from '../../readers/process/process-aggregate.ts'
import { runsOf } from '../../readers/reactions/backlogs/done-records.ts'
import { IndexRuns } from '../../readers/reactions/backlogs/index-runs.ts'
import type { StoredMarks } from '../../readers/reactions/backlogs/known-marks.ts'
import {
  formatCheckpointKey,
  type HandlerKey,
  isSameFilter,
  type ProcessKey,
  parseCheckpointKey,
  standInEnd,
} from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import { beganAt, lastFilterOf } from '../../readers/reactions/missed-events.ts'
import { hasUnloadedFile } from '../../readers/reactions/partition/first-seen.ts'
import { storedPosition } from '../../readers/reactions/partition/plan-start.ts'
import { cannotRegroup } from './layout.ts'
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
  const started =
    states.find(({ checkpoint }) => beganAt(checkpoint.positions, key) !== undefined)?.checkpoint.positions ??
    {}
  // Where a reaction with `startFrom: 'now'` has not started yet, everything is its past.
  const unstarted = (beganAt(started, key) ?? 0) > 0 ? Number.POSITIVE_INFINITY : 0
  const partitions = states.map(state => {
    const { positions } = state.checkpoint
    const began = beganAt(positions, key)
    const through = standInEnd(positions, key)
    // A stand-in reads with the filter of the handler that runs it.
    const filter =
      through === undefined ? (ownFilter ?? lastFilterOf(began === undefined ? started : positions, key)) : {}
    const stored = storedPosition(positions, key) ?? began
    // It would start where its file was first seen, but a checkpoint does not say which file that is.
    if (stored === undefined && unstarted > 0 && hasUnloadedFile(positions))
      throw cannotRegroup(
        `${parsed.type} ${parsed.name} has not started in partition ${state.partition}, where a file has failed to load`,
        'In the old cluster, make its file load on every node. Then make a new backup',
      )
    const position = stored ?? unstarted
    return progressIn({ filter, position, through, marks: state.marksOf(key) }, intern)
  })
  return { key, partitions }
}

const stepsFilter = ({ name, part }: ProcessKey): EventFilter => ({
  aggregateTypes: [instanceType(name)],
  eventTypes: [part === 'unlisted' ? unlistedType : reactedType],
})

function ofConsumer(states: readonly PartitionState[], consumer: StoredConsumer): ReaderProgress {
  const { filter } = consumer
  const intern = createFilterSet()
  const partitions = states.map(({ partition }): PartitionProgress => {
    const { home, key } = checkpointOf(consumer, partition)
    const state = states[home - 1] as PartitionState
    const start = startOf(consumer, partition, state.checkpoint.positions)
    return 'sinceMs' in start
      ? fromTime(intern(filter), start.sinceMs)
      : progressIn({ filter, position: start.position, marks: state.marksOf(key) }, intern)
  })
  return { key: consumerKey(consumer), consumer, partitions }
}

function fromTime(filter: EventFilter, sinceMs: number): PartitionProgress {
  let hasBegun = false
  return {
    filter,
    finishedUnder(_, entry) {
      hasBegun ||= isSince(sinceMs, entry)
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
