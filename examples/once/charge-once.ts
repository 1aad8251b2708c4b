// A handler that charges once, even if it is retried after the payment provider has forgotten the idempotency key.
import { defineHandler, deriveUuid } from 'glyn-node'

/** The two calls that your payment provider must offer. */
export interface Payments {
  charge(charge: { cents: number; reference: string; idempotencyKey: string }): Promise<void>
  /** Searches all charges, however old. A new charge may take a few minutes to show up. */
  hasCharge(reference: string): Promise<boolean>
}

export const chargeOrders = (payments: Payments) =>
  defineHandler<{ type: 'OrderPlaced'; data: { cents: number } }>({
    name: 'charge',
    filter: { eventTypes: ['OrderPlaced'] },
    async handle(event) {
      // An order is placed once, so its id identifies the charge.
      const key = deriveUuid('charge', event.aggregate.id)
      // The search finds an old charge, and the key covers one that is too new for the search.
      if (await payments.hasCharge(key)) return
      await payments.charge({ cents: event.data.cents, reference: key, idempotencyKey: key })
    },
  })
