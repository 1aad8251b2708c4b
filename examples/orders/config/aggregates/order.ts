// The order service: an order is placed, paid, and in the end confirmed or cancelled. It knows nothing of stock.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export interface Order {
  readonly status: 'none' | 'placed' | 'paid' | 'confirmed' | 'cancelled'
}

const nothing = z.strictObject({})
const item = z.strictObject({ sku: z.string().min(1), quantity: z.int().positive() })
const cancellation = z.strictObject({ reason: z.string() })

export default defineAggregate({
  type: 'order',
  emptyState: { status: 'none' },
  events: {
    OrderPlaced: item,
    OrderPaid: nothing,
    OrderConfirmed: nothing,
    OrderCancelled: cancellation,
  },
  // Without these schemas, an order with a misspelt field would be placed, and its process could do nothing with it.
  commands: {
    PlaceOrder: item,
    PayOrder: nothing,
    ConfirmOrder: nothing,
    CancelOrder: cancellation,
  },
  handle({ status }: Order, command) {
    switch (command.type) {
      case 'PlaceOrder':
        if (status === 'none') return { type: 'OrderPlaced', data: command.data }
        return reject('already_placed', 'this order is placed already')
      case 'PayOrder':
        if (status === 'placed') return { type: 'OrderPaid', data: {} }
        return reject('not_open', `an order that is ${status} cannot be paid`)
      case 'ConfirmOrder':
        if (status === 'paid') return { type: 'OrderConfirmed', data: {} }
        return reject('not_paid', `an order that is ${status} cannot be confirmed`)
      case 'CancelOrder':
        if (status === 'placed' || (status === 'paid' && command.data.reason === 'out of stock'))
          return { type: 'OrderCancelled', data: { reason: command.data.reason } }
        return reject('not_open', `an order that is ${status} cannot be cancelled`)
    }
  },
  apply(_order: Order, event): Order {
    switch (event.type) {
      case 'OrderPlaced':
        return { status: 'placed' }
      case 'OrderPaid':
        return { status: 'paid' }
      case 'OrderConfirmed':
        return { status: 'confirmed' }
      case 'OrderCancelled':
        return { status: 'cancelled' }
    }
  },
})
