// An order waits until the inventory service has reserved its stock, or has refused to.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

interface Order {
  readonly status: 'none' | 'placed' | 'confirmed' | 'cancelled'
}

const statusAfter = {
  OrderPlaced: 'placed',
  OrderConfirmed: 'confirmed',
  OrderCancelled: 'cancelled',
} as const

const item = z.strictObject({ sku: z.string().regex(/^[\w-]{1,64}$/), quantity: z.int().positive() })
const nothing = z.strictObject({})

export default defineAggregate({
  type: 'order',
  emptyState: { status: 'none' },
  events: { OrderPlaced: item, OrderConfirmed: nothing, OrderCancelled: nothing },
  commands: { PlaceOrder: item, ConfirmOrder: nothing, CancelOrder: nothing },
  handle({ status }: Order, command) {
    if (command.type === 'PlaceOrder') {
      if (status !== 'none') return reject('already_placed', 'this order exists already')
      return { type: 'OrderPlaced', data: command.data }
    }
    if (status !== 'placed') return reject('not_waiting', `the status of this order is ${status}`)
    return { type: command.type === 'ConfirmOrder' ? 'OrderConfirmed' : 'OrderCancelled', data: {} }
  },
  apply: (_order: Order, event): Order => ({
    status: statusAfter[event.type],
  }),
})
