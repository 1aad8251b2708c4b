// The codec for the keys of a checkpoint's `positions`. Besides the positions of readers, that record holds facts whose
// data is in the key, because every release preserves keys that it does not know. The strings are a stored format.
import type { EventFilter } from '../../../core/events/event-filter.ts'

/** The numbers of a checkpoint, by formatted {@link CheckpointKey}. */
export type CheckpointPositions = Readonly<Record<string, number>>

/** The missed events to deliver: a list of event types, or `true` for all that match the filter. */
export type Backfill = true | readonly string[]

const processParts = ['in', 'timers', 'out', 'unlisted'] as const

/** One of the four reactions of a process manager. */
export type ProcessPart = (typeof processParts)[number]

/** `handler/mail`, or `handler/mail@2` from version 2 on. The value is the handler's position. */
export interface HandlerKey {
  readonly type: 'handler'
  /** The original name, which a rename does not change. */
  readonly name: string
  readonly version: number
}

/** `process/payment/in`. The value is the position of that part of the process manager. */
export interface ProcessKey {
  readonly type: 'process'
  /** The original name, which a rename does not change. */
  readonly name: string
  readonly part: ProcessPart
}

/** `consumer/mail/3`, or `consumer/mail/3/7` with a partition. The value is the consumer's position. */
export interface ConsumerKey {
  readonly type: 'consumer'
  readonly name: string
  readonly generation: number
  /** Set if the position is in another partition than the checkpoint, as for a globally ordered consumer. */
  readonly partition?: number
}

/** `formerly/handler/<name>/<original name>` records a rename. The value has no meaning, except in `first-seen.ts`. */
export interface RenameKey {
  readonly type: 'rename'
  readonly kind: 'handler' | 'process'
  readonly name: string
  readonly formerly: string
}

/** `instead/handler/<by>#handler/old@2` records a hand-over. The value is the index at which the stand-in stops. */
export interface StandInKey {
  readonly type: 'stand-in'
  /** The original name of the handler that took over. All its versions share the stand-in. */
  readonly by: string
  /** The removed handler, under whose key the stand-in stores its position. */
  readonly of: HandlerKey
}

/** `reads/handler/mail#1#[["order"],null]`. The value is the index after which events were read with this filter. */
export interface ReadingKey {
  readonly type: 'reading'
  /** The formatted key of the reaction's position. */
  readonly reaction: string
  /** Orders the readings of one reaction, counted from 1. */
  readonly number: number
  readonly filter: EventFilter
}

/** `filled/handler/mail#["Paid"]`. The value is the index up to which this backfill is done. */
export interface BackfillKey {
  readonly type: 'backfill'
  /** The formatted key of the reaction's position. */
  readonly reaction: string
  readonly backfill: Backfill
}

/**
 * `pause/mail/state` records the pause of a handler, and `pause/mail/restore` the last restore that it accounts for.
 * `pause/mail/process` records the pause of a process manager, which may have the same name. See `pauses.ts`.
 */
export interface PauseKey {
  readonly type: 'pause'
  /** The original name. */
  readonly name: string
  readonly part: 'state' | 'restore' | 'process'
}

/** `done/handler/mail`. The value is the sequence of the last record of marks that no longer counts. See `done-records.ts`. */
export interface MarksKey {
  readonly type: 'marks'
  /** The formatted key of the reaction's position. */
  readonly reaction: string
}

/** A key of another release. It must be written back unchanged. */
export interface UnknownKey {
  readonly type: 'unknown'
  readonly text: string
}

type KnownKey =
  | HandlerKey
  | ProcessKey
  | ConsumerKey
  | RenameKey
  | StandInKey
  | ReadingKey
  | BackfillKey
  | PauseKey
  | MarksKey

export type CheckpointKey = KnownKey | UnknownKey

type KeyOfType<Type extends KnownKey['type']> = Extract<KnownKey, { readonly type: Type }>

const prefixes = {
  handler: 'handler/',
  process: 'process/',
  consumer: 'consumer/',
  rename: 'formerly/',
  'stand-in': 'instead/',
  reading: 'reads/',
  backfill: 'filled/',
  pause: 'pause/',
  marks: 'done/',
} as const satisfies Record<KnownKey['type'], string>

const knownTypes = Object.keys(prefixes) as readonly KnownKey['type'][]

/** Returns the stored form. Lists of types are sorted, so that their order in a definition does not matter. */
export const formatCheckpointKey = (key: CheckpointKey): string =>
  key.type === 'unknown' ? key.text : `${prefixes[key.type]}${formatBody(key)}`

/** Never throws. A string that {@link formatCheckpointKey} would not reproduce exactly is an unknown key. */
export function parseCheckpointKey(text: string): CheckpointKey {
  const type = knownTypes.find(one => text.startsWith(prefixes[one]))
  const key = type === undefined ? undefined : parseBody(type, text.slice(prefixes[type].length))
  return key !== undefined && formatCheckpointKey(key) === text ? key : { type: 'unknown', text }
}

/** Whether the text is a key of this type. Keys of other types are not parsed. */
export const isKeyOfType = (text: string, type: KnownKey['type']): boolean =>
  text.startsWith(prefixes[type]) && parseCheckpointKey(text).type === type

/** Returns the keys of one type with their values, or only those whose body begins with `start`. No others are parsed. */
export function entriesOfType<Type extends KnownKey['type']>(
  positions: CheckpointPositions,
  type: Type,
  start = '',
): readonly (readonly [key: KeyOfType<Type>, value: number])[] {
  const prefix = `${prefixes[type]}${start}`
  return Object.keys(positions)
    .filter(text => text.startsWith(prefix))
    .flatMap(text => {
      const key = parseCheckpointKey(text)
      return key.type === type ? [[key as KeyOfType<Type>, positions[text] as number] as const] : []
    })
}

/** Returns the reader whose position has this key. Any other key is its own name. */
export function readerOfKey(text: string): { readonly kind: string; readonly name: string } {
  const key = parseCheckpointKey(text)
  const isPosition = key.type === 'handler' || key.type === 'process' || key.type === 'consumer'
  return isPosition ? { kind: key.type, name: key.name } : { kind: 'reader', name: text }
}

/** Whether two filters have the same stored form. */
export const isSameFilter = (a: EventFilter, b: EventFilter): boolean => formatFilter(a) === formatFilter(b)

const formatFilter = ({ aggregateTypes, eventTypes }: EventFilter): string =>
  JSON.stringify([aggregateTypes?.toSorted() ?? null, eventTypes?.toSorted() ?? null])

function formatBody(key: KnownKey): string {
  switch (key.type) {
    case 'handler':
      return key.version === 1 ? key.name : `${key.name}@${key.version}`
    case 'process':
    case 'pause':
      return `${key.name}/${key.part}`
    case 'consumer':
      return `${key.name}/${key.generation}${key.partition === undefined ? '' : `/${key.partition}`}`
    case 'rename':
      return `${key.kind}/${key.name}/${key.formerly}`
    case 'stand-in':
      return `${prefixes.handler}${key.by}#${formatCheckpointKey(key.of)}`
    case 'marks':
      return key.reaction
    case 'reading':
      return `${key.reaction}#${key.number}#${formatFilter(key.filter)}`
    case 'backfill':
      return `${key.reaction}#${JSON.stringify(key.backfill === true ? true : key.backfill.toSorted())}`
  }
}

/** Names of readers never contain `/`, `@` or `#`. Event types may, but they come last and are JSON. */
function parseBody(type: KnownKey['type'], body: string): KnownKey | undefined {
  switch (type) {
    case 'handler': {
      const [, name, version = '1'] = /^([^/@#]+)(?:@(\d+))?$/.exec(body) ?? []
      return name === undefined ? undefined : { type, name, version: Number(version) }
    }
    case 'process': {
      const [, name = '', suffix] = /^([^/@#]+)\/(\w+)$/.exec(body) ?? []
      const part = processParts.find(one => one === suffix)
      return part === undefined ? undefined : { type, name, part }
    }
    case 'pause': {
      const [, name = '', part] = /^([^/@#]+)\/(\w+)$/.exec(body) ?? []
      return part === 'state' || part === 'restore' || part === 'process' ? { type, name, part } : undefined
    }
    case 'consumer': {
      const [, name, generation, partition] = /^([^/@#]+)\/(\d+)(?:\/(\d+))?$/.exec(body) ?? []
      if (name === undefined) return undefined
      const key = { type, name, generation: Number(generation) }
      return partition === undefined ? key : { ...key, partition: Number(partition) }
    }
    case 'rename': {
      const [, kind, name = '', formerly = ''] = /^(\w+)\/([^/@#]+)\/([^/@#]+)$/.exec(body) ?? []
      return kind === 'handler' || kind === 'process' ? { type, kind, name, formerly } : undefined
    }
    case 'stand-in': {
      const [, by = '', other = ''] = /^handler\/([^/@#]+)#([^#]+)$/.exec(body) ?? []
      const of = parseCheckpointKey(other)
      return of.type === 'handler' ? { type, by, of } : undefined
    }
    case 'marks':
      return { type, reaction: body }
    case 'reading': {
      const [, reaction = '', number, json] = /^([^#]+)#(\d+)#(.*)$/s.exec(body) ?? []
      const filter = toFilter(parseJson(json))
      return filter === undefined ? undefined : { type, reaction, number: Number(number), filter }
    }
    case 'backfill': {
      const [, reaction = '', json] = /^([^#]+)#(.*)$/s.exec(body) ?? []
      const backfill = parseJson(json)
      return backfill === true || isNames(backfill) ? { type, reaction, backfill } : undefined
    }
  }
}

function toFilter(value: unknown): EventFilter | undefined {
  if (!Array.isArray(value)) return undefined
  const [aggregateTypes, eventTypes]: readonly unknown[] = value
  return {
    ...(isNames(aggregateTypes) ? { aggregateTypes } : {}),
    ...(isNames(eventTypes) ? { eventTypes } : {}),
  }
}

const isNames = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every(name => typeof name === 'string')

/** Returns undefined for invalid JSON, which makes the key an unknown one. */
function parseJson(json: string | undefined): unknown {
  try {
    return json === undefined ? undefined : JSON.parse(json)
  } catch {
    return undefined
  }
}

/** A range, up to `through`, in which a handler does the work that another one left. */
export interface StandIn {
  /** The other handler. */
  readonly of: HandlerKey
  /** The formatted key of the other handler, under which the stand-in stores its position. */
  readonly key: string
  readonly through: number
}

/** `by` is the checkpoint key of the handler that took over. All its versions share the same stand-ins. */
export function standInsOf(positions: CheckpointPositions, by: string): readonly StandIn[] {
  const standIns = entriesOfType(positions, 'stand-in')
  if (standIns.length === 0) return []
  const handler = parseCheckpointKey(by)
  if (handler.type !== 'handler') return []
  return standIns
    .filter(([key]) => key.by === handler.name)
    .map(([{ of }, through]) => ({ of, key: formatCheckpointKey(of), through }))
}

/** Returns the last index that a stand-in reads for the removed handler with this key, or undefined if it has no stand-in. */
export const standInEnd = (positions: CheckpointPositions, key: string): number | undefined =>
  entriesOfType(positions, 'stand-in').find(([{ of }]) => formatCheckpointKey(of) === key)?.[1]
