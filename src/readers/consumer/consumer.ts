// A named consumer is a handler whose code runs in a client outside the cluster. The cluster stores its filter and
// position, and one or more clients pull its events. This file defines the system aggregate that lists all consumers.
// See `checkpoint-aggregate.ts` for their positions and `parked-events.ts` for their parked events.
import { type AnyAggregate, reject } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import { systemPrefix } from '../../core/aggregate/system-types.ts'
import type { DomainEvent } from '../../core/events/event.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import { parseMoment } from '../../time/moment.ts'
import {
  type Backfill,
  formatCheckpointKey,
  parseCheckpointKey,
} from '../reactions/checkpoint/checkpoint-keys.ts'

/** The settings of a consumer, fixed when it is created. */
export interface ConsumerDefinition {
  readonly name: string
  /** The starting point as requested: `start`, `now`, a position token or a time. */
  readonly from: string
  readonly filter: EventFilter
  /**
   * With `cluster`, one client at a time gets the events of all partitions in global order. If omitted, events are
   * ordered per partition.
   */
  readonly order?: 'cluster'
  /** An event is parked after this many failures. @count */
  readonly maxAttempts: number
  /** When the consumer was created, in ISO 8601. @format date-time */
  readonly created: string
  /** Present if `project` created the consumer. Its position then mirrors a checkpoint in another database, and it cannot be pulled. */
  readonly projection?: ProjectionSettings
}

/** What a projection has declared to the cluster. */
export interface ProjectionSettings {
  /** Whether it blocks the removal of events by `ends` and `carry`. */
  readonly needsEnded: boolean
  /**
   * Since when it waits, because its checkpoint is missing although it has handled events, in ISO 8601. `confirmRebuild` lets it
   * start from the first event. @format date-time
   */
  readonly checkpointLostAt?: string
  /**
   * When a release up to 0.12.0 rebuilt it without asking, in ISO 8601. Its read model may then count events twice.
   * `confirmRebuild` removes this field. @format date-time
   */
  readonly rebuiltAt?: string
  /**
   * When it returned with a checkpoint although its consumer was removed, in ISO 8601. Its read model may then lack the
   * events before that checkpoint. `confirmRebuild` removes this field. @format date-time
   */
  readonly returnedAt?: string
}

/**
 * A range that was delivered under this filter: from `after`, a position token or a time, up to the token `through`.
 */
export interface ConsumerReading {
  readonly filter: EventFilter
  readonly after: string
  readonly through: string
}

export interface StoredConsumer extends ConsumerDefinition {
  /** The filter before the first reset. Present only after a reset, and not after one by releases up to 0.10.0. */
  readonly firstFilter?: EventFilter
  /** The ranges delivered under earlier filters, oldest first. */
  readonly readings?: readonly ConsumerReading[]
  /**
   * If set, the consumer starts at the beginning. Up to the end of the last reading, it gets only these events, unless
   * it already had them.
   */
  readonly backfill?: Backfill
  /** Identifies the consumer's positions together with its name, so a reset or recreated consumer has none. */
  readonly generation: number
  /** The position token of `from`. It is empty for the start of the history and for a time. */
  readonly start: string
}

/** Returns the filter with which the consumer was created, or undefined if it is not known to have been reset. */
export const filterBeforeReset = ({ firstFilter, readings }: StoredConsumer): EventFilter | undefined =>
  firstFilter ?? readings?.[0]?.filter

/** Filters rarely change. Events of readings beyond this limit may be redelivered. */
const readingsMax = 20

type Delivered = Omit<StoredConsumer, 'name' | 'created' | 'maxAttempts'>

/** Returns the range that a consumer's backfill delivers, if it has one. */
export function filledReadings({ filter, readings = [], backfill }: Delivered): readonly ConsumerReading[] {
  const last = readings.at(-1)
  if (backfill === undefined || last === undefined) return []
  return [
    {
      filter: backfill === true ? filter : { ...filter, eventTypes: backfill },
      after: '',
      through: last.through,
    },
  ]
}

/** Returns the delivered ranges of a consumer that continues from `position` under another filter. */
export function readingsThrough(consumer: Delivered, position: string): readonly ConsumerReading[] {
  const { filter, from, start, readings = [] } = consumer
  const own = { filter, after: readings.at(-1)?.through ?? (isTime(from) ? from : start), through: position }
  return [...readings, ...filledReadings(consumer), own].slice(-readingsMax)
}

/** Returns the key under which partition 1 stores the position of a consumer in the global order. */
export const orderedKey = ({ name, generation }: StoredConsumer, partition: number): string =>
  formatCheckpointKey({
    type: 'consumer',
    name,
    generation,
    ...(partition !== cutsPartition && { partition }),
  })

/** Returns the key of a consumer's position in the checkpoint of the same partition. */
export const consumerKey = ({ name, generation }: StoredConsumer): string =>
  formatCheckpointKey({ type: 'consumer', name, generation })

/** The limit exists because each consumer has a position in each partition. */
export const consumersMax = 1000

/** The key of the single, cluster-wide list. */
export const consumersKey: AggregateKey = { type: `${systemPrefix}consumers`, id: 'all' }

export interface Consumers {
  /** The last generation assigned. */
  readonly generation: number
  readonly byName: Readonly<Record<string, StoredConsumer>>
}

export const noConsumers: Consumers = { generation: 0, byName: {} }

/** Whether the key belongs to a removed or reset consumer. Generations newer than the list never count as outdated. */
export function isOutdatedKey(text: string, { generation, byName }: Consumers): boolean {
  const own = parseCheckpointKey(text)
  const key = own.type === 'marks' ? parseCheckpointKey(own.reaction) : own
  return (
    key.type === 'consumer' && key.generation <= generation && byName[key.name]?.generation !== key.generation
  )
}

/** An existing consumer is replaced only with `replaces`. With `mustExist`, a missing one is not created. */
type Replacing = { readonly replaces: boolean; readonly mustExist?: boolean }
type ListCommand =
  | Command<'Create', { readonly consumer: Omit<StoredConsumer, 'generation'> } & Replacing>
  | Command<'Remove', { readonly name: string }>
type ListEvent =
  | { readonly type: 'Created'; readonly data: StoredConsumer }
  | { readonly type: 'Removed'; readonly data: { readonly name: string } }

const snapshotEvery = 100

export const consumersAggregate: AnyAggregate = {
  type: consumersKey.type,
  emptyState: noConsumers,
  snapshotEvery,
  handle({ generation, byName }: Consumers, command: ListCommand) {
    if (command.type === 'Remove')
      return Object.hasOwn(byName, command.data.name) ? { type: 'Removed', data: command.data } : []
    const { consumer, replaces, mustExist = false } = command.data
    const exists = Object.hasOwn(byName, consumer.name)
    if (exists && !replaces) return []
    if (!exists && mustExist)
      return reject(
        'removed',
        `consumer ${consumer.name} has just been removed. Create it again if you need it`,
      )
    if (!exists && Object.keys(byName).length >= consumersMax)
      return reject('too_many', `the limit of ${consumersMax} consumers is reached; remove some first`)
    return { type: 'Created', data: { ...consumer, generation: generation + 1 } }
  },
  apply: (consumers: Consumers, event: DomainEvent): Consumers =>
    applyToConsumers(consumers, event as ListEvent),
}

export function applyToConsumers({ generation, byName }: Consumers, { type, data }: ListEvent): Consumers {
  if (type === 'Created') return { generation: data.generation, byName: { ...byName, [data.name]: data } }
  const { [data.name]: _, ...rest } = byName
  return { generation, byName: rest }
}

/** Whether a starting point is a time, rather than `start`, `now` or a position token. */
export const isTime = (from: string): boolean => /^\d{4}-\d\d-\d\d/.test(from)

export const isToken = (from: string): boolean => from !== 'start' && from !== 'now' && !isTime(from)

/** Returns the starting point in milliseconds since 1970, or null if it is not a time. */
export const timeOf = (from: string): number | null => {
  if (!isTime(from)) return null
  // Earlier releases stored nonexistent dates, and those consumers must keep their starting point.
  const timeMs = [parseMoment(from), Date.parse(from)].find(found => !Number.isNaN(found))
  return timeMs ?? null
}
