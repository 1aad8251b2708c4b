// The last command of a partition whose writes are stopped. A new leader finds it in its own log, so the stop holds even
// if that node has not heard from the controller. Backups and archives contain it too.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../core/aggregate/command.ts'
import { systemPrefix } from '../core/aggregate/system-types.ts'
import type { CommandRecord } from '../core/events/record.ts'
import { cutsAggregate } from '../core/history/event-order.ts'

export const stopType = `${systemPrefix}stop`

export const unfinishedEventsMax = 10

/** The calls or leases of one reader that had no recorded result when writes stopped. They may be repeated. */
export interface UnfinishedCalls {
  /** An activity counts as a handler. */
  readonly kind: 'handler' | 'consumer'
  readonly name: string
  /** The number of events. @count */
  readonly count: number
  /** The ids of the first ten. */
  readonly events: readonly string[]
}

export interface StopMarker {
  /** A restored cluster has another id, so the markers that it inherits do not stop it. */
  readonly clusterId: string
  /** The number of times that the cluster had resumed its writes before this stop. */
  readonly epoch: number
  readonly unfinished: readonly UnfinishedCalls[]
}

export const stopAggregate: AnyAggregate = {
  type: stopType,
  emptyState: null,
  handle: (_: null, { type, data }: Command<'Stop' | 'Resume', unknown>) => ({
    type: type === 'Stop' ? 'Stopped' : 'Resumed',
    data,
  }),
  apply: () => null,
}

/** The aggregate lives in the partition that it describes, not where its key hashes. */
export const stopKey = (partition: number): AggregateKey => ({ type: stopType, id: `${partition}` })

/** Readers in the global order need cuts, so those are the only commands that may follow a marker. */
export const isCut = (aggregateType: string): boolean => aggregateType === cutsAggregate.type

/** Returns the marker at which a partition ends after this command. `before` is the result for the previous command. */
export function markerAfter(
  before: StopMarker | undefined,
  { aggregate, events: [event] }: Pick<CommandRecord, 'aggregate' | 'events'>,
): StopMarker | undefined {
  if (isCut(aggregate.type)) return before
  return aggregate.type === stopType && event?.type === 'Stopped' ? JSON.parse(event.data) : undefined
}

/** Whether a history ends at a complete stop of this cluster. It takes the final marker of every partition. */
export const endsAtStop = (markers: readonly (StopMarker | undefined)[], clusterId: string): boolean =>
  markers.length > 0 && markers.every(one => one?.clusterId === clusterId && one.epoch === markers[0]?.epoch)
