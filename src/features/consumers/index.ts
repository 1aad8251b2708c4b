// Named consumers: readers whose code runs outside of the cluster.

import type { NodeApi } from '../../api/node-api.ts'
import { consumeEvents } from '../../client/consume.ts'
import type { Random } from '../../core/clock.ts'
import { withLinkedSignal } from '../../time/linked-signal.ts'
import { type ConsumerLeaders, type ConsumerLeadersNeeds, createConsumerLeaders } from './consumer-leaders.ts'
import { type ConsumerList, type ConsumerListNeeds, createConsumerList } from './consumer-list.ts'
import { type ConsumersApiNeeds, createConsumersApi } from './consumers-api.ts'

export type { ConsumerLeaders } from './consumer-leaders.ts'
export type { ConsumerList } from './consumer-list.ts'
export { type ConsumerHealthSources, consumersCheck } from './health-checks.ts'

export type ConsumersNeeds = Omit<
  ConsumerListNeeds & ConsumerLeadersNeeds & ConsumersApiNeeds,
  'list' | 'leaders' | 'loadAggregate'
> & {
  readonly commands: Pick<NodeApi, 'loadAggregate'>
  readonly random: Random
}

export interface RunningConsumers {
  readonly api: Pick<NodeApi, 'consumers' | 'consume'>
  readonly list: ConsumerList
  readonly leaders: ConsumerLeaders
}

export function startConsumers(needs: ConsumersNeeds): RunningConsumers {
  const { closed } = needs
  const list = createConsumerList({ ...needs, loadAggregate: needs.commands.loadAggregate })
  const leaders = createConsumerLeaders({ ...needs, list })
  const consumers = createConsumersApi({ ...needs, list, leaders })
  const consume: NodeApi['consume'] = (name, handle, { signal, ...options } = {}) =>
    withLinkedSignal([closed, signal], ending =>
      consumeEvents(consumers, name, handle, { ...options, signal: ending }, { ...needs, isLocal: true }),
    )
  return { api: { consumers, consume }, list, leaders }
}
