// Refunds all paid orders of a cancelled show, one page at a time. See late-payment.ts for orders that are paid afterwards.
import { defineActivity, send } from 'glyn-node'
import order from '../aggregates/order.ts'
import show from '../aggregates/show.ts'
import tickets from '../queries/tickets.ts'

const limit = 100

export default defineActivity({
  name: 'cancel-show',
  filter: { aggregates: [show], eventTypes: ['ShowCancelled'] },
  async handle({ aggregate }, { query, cursor = '' }) {
    const ids = await query(tickets, 'paidOrders', { show: aggregate.id, after: cursor, limit })
    return {
      commands: ids.map(id => send(order, id, { type: 'Refund' })),
      cursor: ids.length < limit ? undefined : ids.at(-1),
    }
  },
})
