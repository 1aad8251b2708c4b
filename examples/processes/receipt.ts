// Requests the receipt of a paid order only when the call to the CRM has returned.
import { defineProcess, end, send } from 'glyn-node'

export default defineProcess({
  name: 'receipt',
  filter: { aggregateTypes: ['order'], eventTypes: ['Paid', 'CrmUpdated'] },
  correlate: event => event.aggregate.id,
  emptyState: { isPaid: false, isInCrm: false },
  react(state, { type, aggregate }) {
    const next = type === 'Paid' ? { ...state, isPaid: true } : { ...state, isInCrm: true }
    if (!next.isPaid || !next.isInCrm) return { state: next }
    return [send('order', aggregate.id, { type: 'RequestReceipt' }), end()]
  },
})
