// Releases the seats of an order that is not paid in time.
import { at, defineProcess, end, send } from 'glyn-node'
import order from '../aggregates/order.ts'

export default defineProcess({
  name: 'seat-hold',
  filter: {
    aggregates: [order],
    eventTypes: ['SeatsHeld', 'PaymentFailed', 'PaymentRecorded', 'HoldExpired'],
  },
  correlate: event => event.aggregate.id,
  emptyState: {},
  // An order that is paid or expired needs no new timer.
  harmlessAfterEnd: { events: ['PaymentFailed'] },
  react(_state, event) {
    if (event.type === 'PaymentRecorded' || event.type === 'HoldExpired') return [end()]
    // The order ignores the timer during a payment, so a failed payment sets the timer again.
    const expire = send(order, event.aggregate.id, { type: 'ExpireHold' })
    return [at(event.data.until, expire, { name: 'hold' })]
  },
})
