// An activity that changes its idempotency key without repeating an unfinished call under the new key.
import { defineActivity, deriveUuid } from 'glyn-node'

type Charge = (request: { key: string; cents: number }) => Promise<void>
type PaymentRequested = { type: 'PaymentRequested'; data: { payment: number; cents: number } }

// Every node must run this code before this time.
export const cutover = '2027-03-01T00:00:00Z'

export const chargePayments = (charge: Charge) =>
  defineActivity<PaymentRequested>({
    name: 'charge',
    filter: { eventTypes: ['PaymentRequested'] },
    async handle({ aggregate, data, time }, { idempotencyKey }) {
      const isOld = Date.parse(time) < Date.parse(cutover)
      const key = isOld ? idempotencyKey : deriveUuid('charge', aggregate.id, data.payment)
      await charge({ key, cents: data.cents })
    },
  })
