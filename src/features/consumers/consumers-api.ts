// Puts `node.consumers` together.

import type { ConsumersApi } from '../../api/readers/consumers-api.ts'
import { createParkedEventsApi } from '../dead-letters/index.ts'
import type { ConsumerLeaders } from './consumer-leaders.ts'
import { createManagementApi, type ManageConsumersNeeds } from './manage-consumers.ts'
import { createPullApi, type PullNeeds } from './pull-events.ts'

export type ConsumersApiNeeds = ManageConsumersNeeds & PullNeeds & { readonly leaders: ConsumerLeaders }

export function createConsumersApi(needs: ConsumersApiNeeds): ConsumersApi {
  return { ...createManagementApi(needs), ...createPullApi(needs), ...createParkedEventsApi(needs.leaders) }
}
