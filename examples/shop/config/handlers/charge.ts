// Charges the card for each requested payment, and records the answer.
import { defineActivity, deriveUuid, send } from 'glyn-node'
import { type Payments, payments, referenceOf } from '../../payments.ts'
import order from '../aggregates/order.ts'

export const createCharge = (provider: Payments) =>
  defineActivity({
    name: 'charge',
    filter: { aggregates: [order], eventTypes: ['PaymentRequested'] },
    concurrency: 50,
    rateLimit: '100/s',
    timeoutMs: 5000,
    giveUpAfter: '1m',
    async handle({ aggregate, data: { payment, card, cents } }, { signal }) {
      // Unlike `idempotencyUuid`, this key stays the same if a restored cluster creates the event again.
      const key = deriveUuid('charge', aggregate.id, payment)
      const reference = referenceOf(aggregate.id, payment)
      const chargeId = await provider.charge({ key, reference, card, cents }, signal)
      return send(order, aggregate.id, { type: 'RecordCharge', data: { payment, chargeId } })
    },
    onGiveUp: ({ aggregate, data: { payment } }, { code, message }) =>
      code === 'permanent'
        ? send(order, aggregate.id, { type: 'RecordPaymentFailure', data: { payment, reason: message } })
        : send(order, aggregate.id, { type: 'RecordChargeUnknown', data: { payment } }),
  })

export default createCharge(payments)
