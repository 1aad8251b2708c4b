// Dead letters: lists, retries and drops what readers have failed to handle.

import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ParkedEventsApi } from '../../api/consumers-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { ParkedApi } from '../../api/queries-api.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { canPark } from '../../readers/reactions/reaction.ts'
import type { AggregateApi } from '../commands/aggregate-api.ts'
import type { ConsumerLeaders } from '../consumers/consumer-leaders.ts'
import type { ConsumerList } from '../consumers/consumer-list.ts'
import { createFailuresApi } from './failures-api.ts'
import { createLeftBehindApi } from './left-behind-api.ts'
import { createParkedApi } from './parked-entries-api.ts'
import { createParkedEventsApi } from './parked-events-api.ts'
import { createProcessesApi, createRefusedCounts } from './refused-commands-api.ts'
import { retryAfterReload } from './retry-after-reload.ts'

export type DeadLettersNeeds = Omit<
  Parameters<typeof createProcessesApi>[0],
  'aggregates' | 'unclear' | 'isPersonal'
> &
  Omit<Parameters<typeof createFailuresApi>[0], 'refusedCounts' | 'queries' | 'node' | 'consumerList'> & {
    readonly aggregates: ReadonlyMap<string, AggregateBinding>
    readonly commands: AggregateApi
    readonly parts: Parameters<typeof createLeftBehindApi>[0]['parts']
    readonly state: () => ClusterState
    readonly isShared: boolean
    readonly createCommandId: () => string
    readonly queries: { readonly host: QueryHost }
    /** The part of `node.queries` that is not about dead letters. */
    readonly queryControl: Omit<NodeApi['queries'], keyof ParkedApi>
    readonly consumers: {
      readonly api: Pick<NodeApi, 'consumers'>
      readonly list: ConsumerList
      readonly leaders: ConsumerLeaders
    }
  }

export interface RunningDeadLetters {
  readonly api: Pick<NodeApi, 'queries' | 'handlers' | 'processes' | 'leftBehind' | 'failures'>
  /** Counts the refused commands of each process manager. */
  readonly refusedCounts: ReturnType<typeof createRefusedCounts>
  /** Redelivers the events that a process manager failed to handle. Call it when its code has been loaded. */
  retryProcess(name: string): void
}

export function startDeadLetters(needs: DeadLettersNeeds): RunningDeadLetters {
  const { clock, log, closed, commands, consumers } = needs
  const { leaders } = consumers
  const mayPark = (): boolean => canPark({ level: () => needs.state().level })
  const parkedBy = (kind: 'handler' | 'process'): ParkedEventsApi =>
    createParkedEventsApi(leaders, { kind, canPark: mayPark })
  const isPersonal = (type: string): boolean => needs.aggregates.get(type)?.definition.subject !== undefined
  const ofProcesses = { ...needs, aggregates: commands, isPersonal }
  const refusedCounts = createRefusedCounts(ofProcesses)
  const byKind = {
    queries: { ...needs.queryControl, ...createParkedApi(needs.queries.host) },
    handlers: parkedBy('handler'),
    processes: createProcessesApi({ ...ofProcesses, unclear: parkedBy('process') }),
  }
  return {
    api: {
      ...byKind,
      leftBehind: createLeftBehindApi({ ...needs, leaders, aggregates: commands, canPark: mayPark }),
      failures: createFailuresApi({
        ...needs,
        refusedCounts,
        queries: needs.queries.host,
        consumerList: consumers.list,
        node: { ...byKind, consumers: consumers.api.consumers },
      }),
    },
    refusedCounts,
    retryProcess(name) {
      if (mayPark()) void retryAfterReload(name, { processes: byKind.processes, clock, log, signal: closed })
    },
  }
}
