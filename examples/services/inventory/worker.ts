// Reserves stock for each order: node worker.ts <address of orders> <address of inventory>
import { type Client, connect } from 'glyn-node'

type OrderPlaced = { type: 'OrderPlaced'; data: { sku: string; quantity: number } }

export function reserveStock(
  orders: Pick<Client, 'consume'>,
  inventory: Pick<Client, 'execute'>,
): Promise<void> {
  return orders.consume<OrderPlaced>(
    'inventory',
    async ({ aggregate, data: { sku, quantity } }, { idempotencyUuid }) => {
      const command = { type: 'Reserve', data: { orderId: aggregate.id, quantity } }
      // A redelivered event has the same key, so its command takes effect only once.
      const outcome = await inventory.execute('stock', sku, command, { commandId: idempotencyUuid })
      if (outcome.type === 'rejected') throw new Error(outcome.message)
    },
    {
      // With the default of ten attempts, an outage of one minute would park events.
      create: { from: 'start', filter: { eventTypes: ['OrderPlaced'] }, maxAttempts: 1_000_000 },
      onError: error => console.error(String(error)),
    },
  )
}

if (import.meta.main) {
  const [orders = '', inventory = ''] = process.argv.slice(2)
  await reserveStock(await connect(orders), await connect(inventory))
}
