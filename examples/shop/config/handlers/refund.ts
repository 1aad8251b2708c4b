// Pays back a charge. It has no `giveUpAfter`, because the provider refunds a charge only once, however late the retry.
import { defineActivity, send } from 'glyn-node'
import { type Payments, payments } from '../../payments.ts'
import order from '../aggregates/order.ts'

export const createRefund = (provider: Payments) =>
  defineActivity({
    name: 'refund',
    filter: { aggregates: [order], eventTypes: ['RefundRequested'] },
    concurrency: 50,
    rateLimit: '100/s',
    async handle({ aggregate, data }, { signal }) {
      const refundId = await provider.refund(data.chargeId, signal)
      return send(order, aggregate.id, { type: 'RecordRefund', data: { refundId } })
    },
  })

export default createRefund(payments)
