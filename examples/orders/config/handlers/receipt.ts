// A receipt for every confirmed order. A real one would call a mail service, and hand it the key: an event that is redelivered
// after a crash has the same key, and the service sends nothing twice.
import { defineHandler } from 'glyn-node'
import order from '../aggregates/order.ts'

export default defineHandler({
  name: 'receipt',
  filter: { aggregates: [order], eventTypes: ['OrderConfirmed'] },
  handle({ aggregate }, { idempotencyUuid }) {
    process.stdout.write(`receipt for order ${aggregate.id} (key ${idempotencyUuid})\n`)
  },
})
