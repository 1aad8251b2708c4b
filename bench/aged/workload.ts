// The history of the shop. Its ids look random but are computed, so a seeded directory needs no list of them.
import { hash } from 'node:crypto'

/** A history grows in steps. Each adds 100 customers, 200 bookings and 500 orders, of which 100 keep waiting for a timer. */
export const perStep = { events: 3000, customers: 100, bookings: 200, orders: 500, openOrders: 100 }

export interface ShopCommand {
  readonly type: string
  readonly id: string
  readonly command: string
  readonly commandId: string
  readonly data: object
}

const uuidOf = (text: string): string =>
  hash('md5', text).replace(/(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-')
const customerId = (number: number): string => uuidOf(`customer ${number}`)
export const orderId = (number: number): string => uuidOf(`order ${number}`)
export const commandIdOf = (id: string, command: string): string => uuidOf(`${id} ${command}`)

const words =
  'please leave the parcel with neighbour after five ring twice back door invoice gift wrap fragile second floor'.split(
    ' ',
  )

/** Returns about 300 bytes of JSON. */
export function payloadOf(seed: string, fields: object = {}): object {
  const bytes = hash('sha512', seed, 'buffer')
  const data = {
    reference: uuidOf(`reference ${seed}`),
    amount: 100 + bytes.readUint8(0) * 37,
    currency: 'EUR',
    city: `City ${bytes[1]}`,
    ...fields,
  }
  const text = [...bytes].map(byte => words[byte % words.length]).join(' ')
  return { ...data, text: text.slice(0, 290 - JSON.stringify(data).length) }
}

/** The commands have fixed ids, so an interrupted step can be repeated. */
export function commandsOfStep(step: number): ShopCommand[] {
  const numbers = (count: number): number[] =>
    Array.from({ length: count }, (_, index) => step * count + index)
  const to = (
    type: string,
    id: string,
    command: string,
    fields = {},
    seed = `${id} ${command}`,
  ): ShopCommand => ({ type, id, command, commandId: uuidOf(seed), data: payloadOf(seed, fields) })
  const customers = numbers(perStep.customers)
  const orders = numbers(perStep.orders)
  const paid = orders.filter(n => n % (perStep.orders / perStep.openOrders) !== 0)
  return [
    ...customers.map(n =>
      to('customer', customerId(n), 'Register', {
        name: `Customer ${n}`,
        email: `${uuidOf(`mail ${n}`).slice(0, 13)}@example.org`,
      }),
    ),
    ...orders.map(n =>
      to('order', orderId(n), 'Place', {
        customer: customerId((n * 7919) % ((step + 1) * perStep.customers)),
        sku: `sku-${n % 4999}`,
        payWithin: `${300 + (n % 61)}d`,
      }),
    ),
    ...orders.map(n => to('order', orderId(n), 'Note')),
    ...['Pay', 'Ship', 'Deliver'].flatMap(command => paid.map(n => to('order', orderId(n), command))),
    ...customers.map(n => to('customer', customerId(n), 'Move')),
    ...numbers(perStep.bookings).map(n => to('ledger', 'main', 'Book', {}, `booking ${n}`)),
  ]
}
