// Describes the readers that block the removal of an aggregate's events. Every handler, process manager and consumer
// must have handled them first. A parked event does not count as handled.

import { aggregateName } from '../../core/aggregate-name.ts'
import type { AggregateKey } from '../../core/command.ts'
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../../core/event-filter.ts'
import { consumerKey, type StoredConsumer } from '../consumer/consumer.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import { isSameAggregateKey, type ParkedOwner } from '../dead-letters/parked-events.ts'
import { type LeftBehindInit, leftCheckpointKeys, parkedOfLeft, standInsOf } from './left-behind.ts'
import { lastFilterOf } from './missed-events.ts'
import { ownersOf, processKeys } from './names.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** The last event of an aggregate. */
export interface LastEvent {
  readonly aggregate: AggregateKey
  readonly partition: number
  /** The log index of the event. */
  readonly index: number
  /** The stored types of all its events, if they were loaded. A reader whose filter passes none of them blocks nothing. */
  readonly history?: { readonly eventTypes: readonly string[]; readonly renamed: RenamedTypes }
}

/** A handler or process that has loaded. */
export interface LoadedReader {
  readonly kind: 'handler' | 'process'
  readonly name: string
  /** The key of its checkpoint. */
  readonly key: string
  readonly filter: EventFilter
}

export const readsType = ({ aggregateTypes }: EventFilter, { type }: AggregateKey): boolean =>
  aggregateTypes === undefined || aggregateTypes.includes(type)

export function mayRead(filter: EventFilter, { aggregate, history }: LastEvent): boolean {
  if (history === undefined) return readsType(filter, aggregate)
  const { eventTypes, renamed } = history
  return eventTypes.some(type => passesSinceRenamed(filter, { aggregateType: aggregate.type, type }, renamed))
}

const starting = 'begins on this partition just now: where it was is not known yet'
const leftUnknown = 'it is not known yet where handlers and processes were that have no file on this node'
const lagging = (aggregate: AggregateKey): string =>
  `has not handled all events of ${aggregateName(aggregate)}`
const unfinished = ({ id }: AggregateKey): string => `has not done all that its instance ${id} has decided`

/** Whether a line from this file only says that a reader is starting or lagging, and names no failure. */
export const isOnlyLag = (line: string, aggregate: AggregateKey): boolean =>
  [starting, leftUnknown, lagging(aggregate), unfinished(aggregate)].some(end => line.endsWith(end))

/** Returns one line per blocking reader. `partition` is undefined if this node has only just become its leader. */
export async function describePendingReaders(
  last: LastEvent,
  {
    partition,
    readers,
    consumers,
  }: {
    readonly partition: PartitionReactions | undefined
    readonly readers: readonly LoadedReader[]
    readonly consumers: readonly StoredConsumer[]
  },
): Promise<readonly string[]> {
  const { aggregate, index } = last
  const lines: string[] = []
  const check = async (reader: string, position: number | undefined, owner: ParkedOwner | undefined) => {
    if (position === undefined || owner === undefined) lines.push(`${reader} ${starting}`)
    else if (position < index) lines.push(`${reader} ${lagging(aggregate)}${failureOf(owner)}`)
    else if ((await owner.parked()).some(parked => isSameAggregateKey(parked.aggregate, aggregate)))
      lines.push(
        `${reader} has put events of ${aggregateName(aggregate)} aside: ${listCommandOf(reader)}, then retry or drop them`,
      )
  }
  for (const { kind, name, key, filter } of readers) {
    if (!mayRead(filter, last)) continue
    const own = partition?.cursor(key)
    await check(`${kind} ${name}`, own?.status().position, own)
    // A stand-in handles a removed handler's events only up to where it began itself.
    for (const { key: other, through } of standInsOf(
      partition?.left()?.checkpointer.positions() ?? {},
      key,
    )) {
      const cursor = partition?.cursor(other)
      const position = cursor?.status().position
      await check(`${kind} ${name}`, position !== undefined && position >= through ? index : position, cursor)
    }
  }
  for (const consumer of consumers) {
    if (!mayRead(consumer.filter, last)) continue
    const own = partition?.consumer(consumer)
    const { places: positions } = (await own?.status()) ?? { places: null }
    await check(consumerKey(consumer).split('/').slice(0, 2).join(' '), positions?.get(last.partition), own)
  }
  lines.push(...(await describeOrphans(last, readers, partition?.left())))
  return lines
}

/** Describes an instance's unfinished work. Only its own process reads its steps. `process` is the original name. */
export function describePendingSteps(
  { aggregate, index }: LastEvent,
  { partition, process }: { readonly partition: PartitionReactions | undefined; readonly process: string },
): readonly string[] {
  const { timers, out, unlisted } = processKeys(process)
  const isDone = [timers, out, unlisted].every(
    key => (partition?.cursor(key)?.status().position ?? 0) >= index,
  )
  return isDone ? [] : [`process ${process} ${unfinished(aggregate)}`]
}

/**
 * A missing file may come back or exist on other nodes, so its unfinished work blocks too. `init` is undefined until
 * the checkpoint is loaded.
 */
async function describeOrphans(
  { aggregate, index }: LastEvent,
  readers: readonly LoadedReader[],
  init: LeftBehindInit | undefined,
): Promise<readonly string[]> {
  if (init === undefined) return [leftUnknown]
  const positions = init.checkpointer.positions()
  const owned = new Set(readers.flatMap(({ key }) => ownersOf({ [key]: 0 })))
  const lines: string[] = []
  for (const text of new Set(ownersOf(positions))) {
    if (owned.has(text)) continue
    const [kind, name = ''] = text.split(' ')
    const owner = { kind: kind === 'handler' ? kind : 'process', name } as const
    const [key = ''] = leftCheckpointKeys(init.checkpointer, owner)
    if (!readsType(lastFilterOf(positions, key), aggregate)) continue
    const isBehind = [{ key, through: index }, ...standInsOf(positions, key)].some(
      one => (positions[one.key] ?? 0) < Math.min(one.through, index),
    )
    const isUndone =
      isBehind || (await parkedOfLeft(init, owner)).some(one => isSameAggregateKey(one.aggregate, aggregate))
    // Instances may still need events that are parked or that timers refer to. Only the process's code can identify
    // those instances.
    if (!isUndone && owner.kind === 'handler') continue
    const why = isUndone ? 'has not handled all' : 'its instances may still need'
    lines.push(
      `${text} has no file on this node, and ${why} events of ${aggregateName(aggregate)}: bring its file back, or see glyn-node left-behind`,
    )
  }
  return lines
}

function failureOf({ failing }: ParkedOwner): string {
  const [first] = failing()
  return first === undefined ? '' : `: it fails at ${first.event} (${first.message})`
}

/** The command that lists the parked events of a reader such as `handler mail`. */
function listCommandOf(reader: string): string {
  const [kind = '', name = ''] = reader.split(' ')
  return parkedCommand(kind, name)
}
