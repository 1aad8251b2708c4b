// The inventory service: what there is of one article, and how much of it is set aside. It knows nothing of payment, and not for which
// orders: their process does. So its state stays small, however many orders there were.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export interface Stock {
  readonly available: number
  /** For orders, confirmed ones included. */
  readonly reserved: number
}

const quantity = z.int().positive()
const delivery = z.strictObject({ quantity })
const forOrder = z.strictObject({ orderId: z.string().min(1), quantity })

export default defineAggregate({
  type: 'stock',
  emptyState: { available: 0, reserved: 0 },
  snapshotEvery: 100,
  events: { Restocked: delivery, StockReserved: forOrder, StockReleased: forOrder },
  commands: { Restock: delivery, Reserve: forOrder, Release: forOrder },
  handle({ available, reserved }: Stock, command) {
    const { quantity } = command.data
    switch (command.type) {
      case 'Restock':
        return { type: 'Restocked', data: command.data }
      case 'Reserve':
        if (quantity <= available) return { type: 'StockReserved', data: command.data }
        return reject('out_of_stock', `${available} are there, asked for ${quantity}`, { available })
      case 'Release':
        if (quantity <= reserved) return { type: 'StockReleased', data: command.data }
        return reject('not_reserved', `${reserved} are set aside, to release ${quantity}`, { reserved })
    }
  },
  apply({ available, reserved }: Stock, event): Stock {
    const { quantity } = event.data
    switch (event.type) {
      case 'Restocked':
        return { available: available + quantity, reserved }
      case 'StockReserved':
        return { available: available - quantity, reserved: reserved + quantity }
      case 'StockReleased':
        return { available: available + quantity, reserved: reserved - quantity }
    }
  },
})
