// The stock of one article. It does not remember orders: the command id keeps an order from being reserved twice.
import { defineAggregate } from 'glyn-node'
import { z } from 'glyn-node/zod'

interface Stock {
  readonly available: number
}

const quantity = z.int().positive()
const delivery = z.strictObject({ quantity })
const forOrder = z.strictObject({ orderId: z.string(), quantity })

export default defineAggregate({
  type: 'stock',
  emptyState: { available: 0 },
  snapshotEvery: 100,
  events: { Restocked: delivery, StockReserved: forOrder, ReservationRefused: forOrder },
  commands: { Restock: delivery, Reserve: forOrder },
  handle({ available }: Stock, command) {
    if (command.type === 'Restock') return { type: 'Restocked', data: command.data }
    // A refusal is an event, not a rejection, so that the order service can react to it.
    return {
      type: command.data.quantity <= available ? 'StockReserved' : 'ReservationRefused',
      data: command.data,
    }
  },
  apply({ available }: Stock, { type, data }): Stock {
    if (type === 'ReservationRefused') return { available }
    return { available: type === 'Restocked' ? available + data.quantity : available - data.quantity }
  },
})
