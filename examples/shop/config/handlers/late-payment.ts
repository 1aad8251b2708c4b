// Refunds an order whose payment is recorded after its show was cancelled. If the payment is committed first, the query
// of cancel-show.ts finds the order. Otherwise this activity sees the cancellation. Sometimes both do.
import { defineActivity, send } from 'glyn-node'
import order from '../aggregates/order.ts'
import show from '../aggregates/show.ts'

export default defineActivity({
  name: 'late-payment',
  filter: { aggregates: [order], eventTypes: ['PaymentRecorded'] },
  async handle({ aggregate, data }, { load }) {
    const { state } = await load(show, data.show)
    return state.status === 'cancelled' ? send(order, aggregate.id, { type: 'Refund' }) : undefined
  },
})
