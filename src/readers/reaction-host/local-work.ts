// Reports what the handlers, activities and process managers of a partition are doing for some aggregates, for `story`.
// Every answer is a look-up in memory, so its cost does not depend on the number of instances or events.
import { GlynError } from '../../core/errors.ts'
import { passesSinceRenamed, type RenamedTypes } from '../../core/events/event-filter.ts'
import { processOf } from '../process/process-aggregate.ts'
import type { TimerWork } from '../process/timers.ts'
import type { CallProgress } from '../process/workflow/run-calls.ts'
import { tenantOf } from '../reactions/backlogs/owner-shares.ts'
import type { AskedEvent, EventWork, WorkQuery } from '../reactions/lane/event-work.ts'
import { processKeys } from '../reactions/names.ts'
import type { PausedBy } from '../reactions/pauses.ts'
import type { HostedReactions } from './hosted-reactions.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** This and {@link AggregateWork} travel between members. */
export interface AggregateQuery extends WorkQuery {
  /** `instances` has the instance of each process that receives the event, by the original name. */
  readonly events: readonly (AskedEvent & { readonly instances?: Readonly<Record<string, string>> })[]
  /** The names of an instance's pending timers. */
  readonly timers?: readonly string[]
}

export interface ReaderWork extends EventWork {
  readonly kind: 'workflow' | 'process' | 'activity' | 'handler' | 'consumer' | 'query'
  readonly name: string
  readonly instance?: string | undefined
}

export interface AggregateWork {
  /** The readers that have not finished its events. For an instance, that is the reaction which carries out its steps. */
  readonly readers: readonly ReaderWork[]
  /** The other fields describe an instance. `isPaused` without `pausedBy` is a stop of writes. */
  readonly isPaused?: boolean
  readonly pausedBy?: PausedBy | undefined
  readonly timers?: readonly TimerWork[]
  readonly calls?: readonly CallProgress[] | undefined
}

/** Throws NOT_LEADER unless the reactions of the partition run on this node, or there are none. */
export type LocalWork = (partition: number, query: AggregateQuery) => AggregateWork

export function createLocalWork(
  led: ReadonlyMap<number, PartitionReactions>,
  hosted: HostedReactions,
  renamed: RenamedTypes,
): LocalWork {
  const kindOfProcess = (stored: string) => (hosted.workflows.has(stored) ? 'workflow' : 'process')

  function ofInstance(here: PartitionReactions, process: string, query: AggregateQuery): AggregateWork {
    const { id } = query.aggregate
    const kind = kindOfProcess(process)
    const out = here.cursors?.get(processKeys(process).out)
    const owner = kind === 'workflow' ? tenantOf(id) : id
    const found = out?.workOn({ ...query, events: query.events.map(event => ({ ...event, owner })) }) ?? []
    return {
      readers: found.map(work => ({ ...work, kind, name: process, instance: id })),
      isPaused: out?.isPaused() === true,
      pausedBy: out?.pausedBy(),
      timers: (query.timers ?? []).flatMap(name => here.timers.workOf({ process, instance: id, name }) ?? []),
      calls: hosted.workflows.get(process)?.callsOf(id),
    }
  }

  const ofEvents = ({ cursors }: PartitionReactions, { aggregate, events }: AggregateQuery): ReaderWork[] =>
    hosted.reads().flatMap(({ kind, name, formerly, filter, isActivity }) => {
      const isProcess = kind === 'process'
      const passing = events
        .filter(({ type }) => passesSinceRenamed(filter, { aggregateType: aggregate.type, type }, renamed))
        .map(event => ({ ...event, owner: isProcess ? event.instances?.[formerly] : tenantOf(aggregate.id) }))
      const last = passing.at(-1)
      if (last === undefined) return []
      const { key } = hosted.find(kind, name)
      const cursor = cursors?.get(key)
      const found: readonly EventWork[] =
        cursor === undefined
          ? [
              {
                event: last.id,
                type: last.type,
                state: 'unknown',
                reason: 'it has not started on the leader',
              },
            ]
          : [cursor, ...(cursors?.standIns(key) ?? [])].flatMap(one =>
              one.workOn({ aggregate, events: passing }),
            )
      return found.map(work => ({
        ...work,
        kind: isProcess ? kindOfProcess(formerly) : isActivity ? 'activity' : 'handler',
        name,
        instance: isProcess ? passing.find(({ id }) => id === work.event)?.owner : undefined,
      }))
    })

  return (partition, query) => {
    const here = led.get(partition)
    if (here === undefined && hosted.reads().length === 0) return { readers: [] }
    if (here?.cursors === undefined)
      throw new GlynError('NOT_LEADER', `the reactions of partition ${partition} do not run on this node`)
    const process = processOf(query.aggregate.type)
    return process === undefined ? { readers: ofEvents(here, query) } : ofInstance(here, process, query)
  }
}
