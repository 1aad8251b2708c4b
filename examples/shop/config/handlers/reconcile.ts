// Asks the provider what became of a payment whose outcome is unknown. It never charges, so it can retry indefinitely.
import { defineActivity, send } from 'glyn-node'
import { type Payments, payments, referenceOf } from '../../payments.ts'
import order from '../aggregates/order.ts'

export const createReconcile = (provider: Payments) =>
  defineActivity({
    name: 'reconcile',
    filter: { aggregates: [order], eventTypes: ['PaymentOutcomeUnknown'] },
    async handle({ aggregate, data: { payment } }, { signal }) {
      const chargeId = await provider.findOrVoid(referenceOf(aggregate.id, payment), signal)
      if (chargeId !== null)
        return send(order, aggregate.id, { type: 'RecordCharge', data: { payment, chargeId } })
      const reason = 'The provider did not process the payment.'
      return send(order, aggregate.id, { type: 'RecordPaymentFailure', data: { payment, reason } })
    },
  })

export default createReconcile(payments)
