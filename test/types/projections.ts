// `project` infers its events from the filter, and its transaction from the store.
import { type Client, defineAggregate, postgresCheckpoints } from 'glyn-node'
import type { Pool, PoolClient } from 'pg'
import { same } from './same.ts'

declare const client: Client
declare const pool: Pool

type TillEvent = { type: 'Paid'; data: { cents: number } } | { type: 'Closed'; data: { by: string } }

const till = defineAggregate({
  type: 'till',
  emptyState: {},
  handle: (_state, _command: { type: 'Pay'; data: object }): TillEvent[] => [],
  apply: state => state,
})
const store = postgresCheckpoints(pool)

await client.project({
  name: 'revenue',
  filter: { aggregates: [till], eventTypes: ['Paid'] },
  store,
  handle(events, transaction) {
    same<PoolClient, typeof transaction>()
    same<number, (typeof events)[number]['data']['cents']>()
  },
})

await client.project({
  name: 'all',
  filter: { aggregateTypes: ['till'] },
  store,
  handle(events, transaction) {
    same<PoolClient, typeof transaction>()
    same<unknown, (typeof events)[number]['data']>()
  },
})

const misspelt = { aggregates: [till], eventTypes: ['Payed'] } as const
// @ts-expect-error The aggregate has no such event.
await client.project({ name: 'revenue', filter: misspelt, store, handle() {} })
