// The order and the stock are two aggregates, so their events can reach the process manager in either order.
import test from 'node:test'
import { send } from 'glyn-node'
import { eventsOf, givenProcess } from 'glyn-node/testing'
import order from '../config/aggregates/order.ts'
import stock from '../config/aggregates/stock.ts'
import fulfilment from '../config/processes/fulfilment.ts'

const reservation = { orderId: 'o-1', quantity: 2 }
const placed = eventsOf(order, 'o-1', [{ type: 'OrderPlaced', data: { sku: 'widget', quantity: 2 } }])
const reserved = eventsOf(stock, 'widget', [{ type: 'StockReserved', data: reservation }])

test('a paid order is confirmed, whether the payment or the reservation arrives first', () => {
  const paid = eventsOf(order, 'o-1', [{ type: 'OrderPaid', data: {} }])
  givenProcess(fulfilment, placed)
    .whenInAnyOrder([...reserved, ...paid])
    .then(send(order, 'o-1', { type: 'ConfirmOrder' }))
    .after('1h')
    .then([])
})

test('a cancelled order releases its stock, even if the reservation arrives later', () => {
  const cancelled = eventsOf(order, 'o-1', [{ type: 'OrderCancelled', data: { reason: 'not needed' } }])
  givenProcess(fulfilment, placed)
    .whenInAnyOrder([...reserved, ...cancelled])
    .then(send(stock, 'widget', { type: 'Release', data: reservation }))
    .thenEnded('o-1')
})
