// Confirms a paid order, and cancels one that is not paid in time.
import { after, defineProcess, end, send } from 'glyn-node'
import type { OrderEvent } from '../aggregates/order.ts'

export default defineProcess<{ readonly amount: number }, OrderEvent>({
  name: 'fulfilment',
  filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Paid', 'Cancelled'] },
  correlate: event => event.aggregate.id,
  emptyState: { amount: 0 },
  rejected: () => [],
  react(state, { type, data: { amount = 0, payWithin = '1d' }, aggregate: { id } }) {
    if (type === 'Paid') return [send('order', id, { type: 'Confirm', data: state }), end()]
    if (type === 'Cancelled') return [end()]
    const cancel = send('order', id, { type: 'Cancel', data: {} })
    return { state: { amount }, do: [after(payWithin, cancel, { name: 'payment' })] }
  },
})
