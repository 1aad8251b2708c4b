// Emmett's habits: a state that is a union, rules that throw, the client in the metadata, and one summary document for
// all carts of a client. The summary assumes that a cart is closed before the next one is filled.
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { type Application, call } from '../application.ts'

const cart = defineAggregate({
  type: 'cart',
  emptyState: { status: 'empty' },
  handle(state, { type, data }, { time }) {
    if (state.status === 'closed') throw new Error('the cart is closed')
    if (type === 'Add') return { type: 'Added', data: { ...data, at: time } }
    if (state.status === 'empty') throw new Error('the cart is empty')
    if (type === 'Confirm') return { type: 'Confirmed', data: { coupon: data.coupon, at: time } }
    if (type === 'Cancel') return { type: 'Cancelled', data: { at: time } }
    if ((state.units[data.product] ?? 0) < data.units) throw new Error('the cart has too few units')
    return { type: 'Removed', data: { ...data, at: time } }
  },
  apply(state, { type, data }) {
    if (type === 'Confirmed' || type === 'Cancelled') return { status: 'closed', coupon: data.coupon }
    const units = (state.units?.[data.product] ?? 0) + (type === 'Added' ? data.units : -data.units)
    return { status: 'open', units: { ...state.units, [data.product]: units } }
  },
})

function summarize(summary, { aggregate, type, data }) {
  const pendingTotal = summary.pending?.total ?? 0
  if (type === 'Added' || type === 'Removed') {
    const total = pendingTotal + data.units * (type === 'Added' ? data.price : -data.price)
    return { ...summary, pending: { cart: aggregate.id, total, changedAt: data.at } }
  }
  const { carts = 0, total = 0 } = summary[type] ?? {}
  return { ...summary, pending: undefined, [type]: { carts: carts + 1, total: total + pendingTotal } }
}

const clients = defineQuery({
  name: 'clients',
  filter: { aggregates: [cart] },
  init: db => db.exec('create table if not exists clients (id text primary key, summary text)'),
  handle(_id, events, { db }) {
    for (const event of events) {
      const { client } = event.metadata
      const before = db.prepare('select summary from clients where id = ?').get(client)?.summary ?? '{}'
      const summary = JSON.stringify(summarize(JSON.parse(before), event))
      db.prepare('insert or replace into clients values (?, ?)').run(client, summary)
    }
  },
  answer: { all: db => db.prepare('select * from clients order by id').all() },
})

const prices = { tea: 3.1, mug: 7.99, spoon: 0.7 }

export const shoppingCart: Application = {
  aggregates: [cart],
  queries: [clients],
  processes: [],
  *round(dice, round) {
    for (const visit of [1, 2, 3, 4]) {
      const id = `cart-${round}-${visit}`
      const metadata = { client: dice.pick(['ann', 'bob']) }
      for (const command of ['Add', dice.pick(['Add', 'Remove']), dice.pick(['Add', 'Remove'])]) {
        const product = dice.pick(Object.keys(prices))
        yield call(
          cart,
          id,
          command,
          { product, units: dice.integer(1, 3), price: prices[product] },
          metadata,
        )
      }
      const coupon = dice.pick([undefined, 'WINTER'])
      yield call(cart, id, dice.pick(['Confirm', 'Confirm', 'Cancel']), { coupon }, metadata)
      if (dice.chance(0.3)) yield call(cart, id, 'Cancel', {}, metadata)
    }
  },
}
