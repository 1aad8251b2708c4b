// Who has not handled all events of an aggregate yet, in words: before its events can be removed, each handler, process and consumer has to be
// past them. What one has put aside is not handled.

import type { AggregateKey } from '../core/command.ts'
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../core/event-filter.ts'
import { consumerKey, type StoredConsumer } from './consumer.ts'
import { type LeftBehindInit, leftPlaces, parkedOfLeft, standInsOf } from './left-behind.ts'
import { lastFilterOf } from './missed.ts'
import { ownersOf, processKeys } from './names.ts'
import { parkedCommand } from './parked-command.ts'
import { isSame, type ParkedOwner } from './parked-events.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** The last event of an aggregate. */
export interface LastEvent {
  readonly aggregate: AggregateKey
  readonly partition: number
  /** Of its entry. */
  readonly index: number
  /** The stored types of all its events, if they were loaded. A reader whose filter passes none of them blocks nothing. */
  readonly history?: { readonly eventTypes: readonly string[]; readonly renamed: RenamedTypes }
}

/** A handler or process that has loaded. */
export interface LoadedReader {
  readonly kind: 'handler' | 'process'
  readonly name: string
  /** Of its place. */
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
const lagging = (aggregate: AggregateKey): string => `has not handled all events of ${nameOf(aggregate)}`
const unfinished = ({ id }: AggregateKey): string => `has not done all that its instance ${id} has decided`

/** Whether a line from this file only says that a reader is starting or lagging, and names no failure. */
export const isOnlyLag = (line: string, aggregate: AggregateKey): boolean =>
  [starting, leftUnknown, lagging(aggregate), unfinished(aggregate)].some(end => line.endsWith(end))

/** `partition`: undefined where this node has just begun to lead it. */
export async function whoIsNotThrough(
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
  const look = async (who: string, place: number | undefined, owner: ParkedOwner | undefined) => {
    if (place === undefined || owner === undefined) lines.push(`${who} ${starting}`)
    else if (place < index) lines.push(`${who} ${lagging(aggregate)}${failureOf(owner)}`)
    else if ((await owner.parked()).some(parked => isSame(parked.aggregate, aggregate)))
      lines.push(
        `${who} has put events of ${nameOf(aggregate)} aside: ${listCommandOf(who)}, then retry or drop them`,
      )
  }
  for (const { kind, name, key, filter } of readers) {
    if (!mayRead(filter, last)) continue
    const own = partition?.cursor(key)
    await look(`${kind} ${name}`, own?.status().position, own)
    // What handlers without a file have left, it does in their place: up to where it began itself, and no further.
    for (const { key: other, through } of standInsOf(partition?.left()?.checkpointer.places() ?? {}, key)) {
      const cursor = partition?.cursor(other)
      const place = cursor?.status().position
      await look(`${kind} ${name}`, place !== undefined && place >= through ? index : place, cursor)
    }
  }
  for (const consumer of consumers) {
    if (!mayRead(consumer.filter, last)) continue
    const own = partition?.consumer(consumer)
    const { places } = (await own?.status()) ?? { places: null }
    await look(consumerKey(consumer).split('/').slice(0, 2).join(' '), places?.get(last.partition), own)
  }
  lines.push(...(await whatIsLeftBehind(last, readers, partition?.left())))
  return lines
}

/** Of an instance: only its own process reads its steps. `process`: its first name. */
export function whatIsUndone(
  { aggregate, index }: LastEvent,
  { partition, process }: { readonly partition: PartitionReactions | undefined; readonly process: string },
): readonly string[] {
  const { timers, out, unlisted } = processKeys(process)
  const isDone = [timers, out, unlisted].every(
    key => (partition?.cursor(key)?.status().position ?? 0) >= index,
  )
  return isDone ? [] : [`process ${process} ${unfinished(aggregate)}`]
}

/** A file that is gone may come back, or be on other nodes: what it had still to do waits for it. `init`: undefined until it is known. */
async function whatIsLeftBehind(
  { aggregate, index }: LastEvent,
  readers: readonly LoadedReader[],
  init: LeftBehindInit | undefined,
): Promise<readonly string[]> {
  if (init === undefined) return [leftUnknown]
  const places = init.checkpointer.places()
  const owned = new Set(readers.flatMap(({ key }) => ownersOf({ [key]: 0 })))
  const lines: string[] = []
  for (const text of new Set(ownersOf(places))) {
    if (owned.has(text)) continue
    const [kind, name = ''] = text.split(' ')
    const owner = { kind: kind === 'handler' ? kind : 'process', name } as const
    const [key = ''] = leftPlaces(init.checkpointer, owner)
    if (!readsType(lastFilterOf(places, key), aggregate)) continue
    const isBehind = [{ key, through: index }, ...standInsOf(places, key)].some(
      one => (places[one.key] ?? 0) < Math.min(one.through, index),
    )
    const isUndone =
      isBehind || (await parkedOfLeft(init, owner)).some(one => isSame(one.aggregate, aggregate))
    // Events wait in instances, and timers ask again with them. Only the code of a process can tell which instances those are.
    if (!isUndone && owner.kind === 'handler') continue
    const why = isUndone ? 'has not handled all' : 'its instances may still need'
    lines.push(
      `${text} has no file on this node, and ${why} events of ${nameOf(aggregate)}: bring its file back, or see glyn-node left-behind`,
    )
  }
  return lines
}

const nameOf = ({ type, id }: AggregateKey): string => `${type}/${id}`

function failureOf({ failing }: ParkedOwner): string {
  const [first] = failing()
  return first === undefined ? '' : `: it fails at ${first.event} (${first.message})`
}

/** The command that lists the parked events of a reader such as `handler mail`. */
function listCommandOf(reader: string): string {
  const [kind = '', name = ''] = reader.split(' ')
  return parkedCommand(kind, name)
}
