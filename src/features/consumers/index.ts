// Named consumers: readers whose code runs outside of the cluster.

import type { NodeApi } from '../../api/node-api.ts'
import { consumeEvents } from '../../client/consume.ts'
import type { Clock, Random } from '../../core/clock.ts'
import type { AggregateApi } from '../commands/aggregate-api.ts'
import { type ConsumerLeaders, createConsumerLeaders } from './consumer-leaders.ts'
import { type ConsumerList, createConsumerList } from './consumer-list.ts'
import { createConsumersApi } from './consumers-api.ts'

export type ConsumersNeeds = Omit<Parameters<typeof createConsumerList>[0], 'aggregates'> &
  Omit<Parameters<typeof createConsumerLeaders>[0], 'list'> &
  Omit<Parameters<typeof createConsumersApi>[0], 'list' | 'leaders'> & {
    readonly commands: AggregateApi
    readonly clock: Clock
    readonly random: Random
  }

export interface RunningConsumers {
  readonly api: Pick<NodeApi, 'consumers' | 'consume'>
  readonly list: ConsumerList
  readonly leaders: ConsumerLeaders
}

export function startConsumers(needs: ConsumersNeeds): RunningConsumers {
  const { closed } = needs
  const list = createConsumerList({ ...needs, aggregates: needs.commands })
  const leaders = createConsumerLeaders({ ...needs, list })
  const consumers = createConsumersApi({ ...needs, list, leaders })
  const consume: NodeApi['consume'] = (name, handle, { signal, ...options } = {}) => {
    const ending = signal === undefined ? closed : AbortSignal.any([closed, signal])
    return consumeEvents(consumers, name, handle, { ...options, signal: ending }, needs)
  }
  return { api: { consumers, consume }, list, leaders }
}
