// Confirms or cancels each order when the inventory has decided: node worker.ts <address of orders> <address of inventory>
import { type Client, connect } from 'glyn-node'

type Decision = { type: 'StockReserved' | 'ReservationRefused'; data: { orderId: string } }

export function settleOrders(
  orders: Pick<Client, 'execute'>,
  inventory: Pick<Client, 'consume'>,
): Promise<void> {
  return inventory.consume<Decision>(
    'orders',
    async ({ type, data: { orderId } }, { idempotencyUuid }) => {
      const command = { type: type === 'StockReserved' ? 'ConfirmOrder' : 'CancelOrder', data: {} }
      // A redelivered event has the same key, so its command gets the first outcome again.
      const outcome = await orders.execute('order', orderId, command, { commandId: idempotencyUuid })
      // A rejection is final, such as that for an order that was cancelled meanwhile. A retry would block other orders.
      if (outcome.type === 'rejected') console.error(`order ${orderId} needs attention: ${outcome.message}`)
    },
    {
      // With the default of ten attempts, an outage of one minute would park events.
      create: {
        from: 'start',
        filter: { eventTypes: ['StockReserved', 'ReservationRefused'] },
        maxAttempts: 1_000_000,
      },
      onError: error => console.error(String(error)),
    },
  )
}

if (import.meta.main) {
  const [orders = '', inventory = ''] = process.argv.slice(2)
  await settleOrders(await connect(orders), await connect(inventory))
}
