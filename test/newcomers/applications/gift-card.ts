// Axon's habits: event sourcing handlers that assign fields, rules that throw, and a summary with a counter. A saga
// begins with a purchase, adds up the cards that are redeemed for it, and ignores events from before its start.
import { defineAggregate, defineProcess, defineQuery, end, send } from '../../../src/index.ts'
import { type Application, call } from '../application.ts'

const card = defineAggregate({
  type: 'card',
  emptyState: { remaining: 0, redemptions: [] },
  handle(state, { type, data }) {
    if (type === 'Cancel') return { type: 'Cancelled', data }
    if (data.amount <= 0) throw new Error('the amount must be positive')
    if (type === 'Issue') return { type: 'Issued', data }
    if (data.amount > state.remaining) throw new Error('the card has too little left')
    return { type: 'Redeemed', data }
  },
  apply(state, { type, data }) {
    if (type === 'Issued') state.remaining = data.amount
    if (type === 'Cancelled') state.remaining = 0
    if (type === 'Redeemed') {
      state.remaining -= data.amount
      state.redemptions.push(data)
    }
    return state
  },
})

const purchase = defineAggregate({
  type: 'purchase',
  emptyState: { isPaid: false },
  handle: (_state, { type, data }) => ({ type: type === 'Place' ? 'Placed' : 'Paid', data }),
  apply(state, { type }) {
    state.isPaid = type === 'Paid'
    return state
  },
})

const settlement = defineProcess({
  name: 'settlement',
  filter: { aggregates: [card, purchase], eventTypes: ['Placed', 'Redeemed'] },
  correlate: ({ aggregate, data }) => data.purchase ?? aggregate.id,
  emptyState: {},
  react(state, { type, data }) {
    if (type === 'Placed') return { state: { due: data.price } }
    if (state.due === undefined) return []
    const due = state.due - data.amount
    return due > 0 ? { state: { due } } : [send(purchase, data.purchase, { type: 'MarkPaid' }), end()]
  },
})

const cards = defineQuery({
  name: 'cards',
  filter: { aggregates: [card] },
  init: db =>
    db.exec(`
      create table if not exists cards (id text primary key, number integer, remaining real, changed_at text)`),
  handle(id, events, { db }) {
    const issue = db.prepare('insert into cards values (?, (select count(*) + 1 from cards), ?, ?)')
    const take = db.prepare(
      'update cards set remaining = remaining - coalesce(?, remaining), changed_at = ? where id = ?',
    )
    for (const { type, data, time } of events)
      if (type === 'Issued') issue.run(id, data.amount, time)
      else take.run(data.amount, time, id)
  },
  answer: { all: db => db.prepare('select * from cards order by id').all() },
})

export const giftCard: Application = {
  aggregates: [card, purchase],
  queries: [cards],
  processes: [settlement],
  *round(dice, round) {
    const ids = [1, 2, 3].map(number => `card-${round}-${number}`)
    for (const id of ids) yield call(card, id, 'Issue', { amount: dice.pick([30, 60, 100]) })
    for (let number = 1; number <= 6; number += 1) {
      const id = `purchase-${round}-${number}`
      const amounts = [dice.integer(1, 20), dice.integer(0, 20)]
      yield call(purchase, id, 'Place', { price: amounts[0] + amounts[1] })
      for (const amount of amounts) yield call(card, dice.pick(ids), 'Redeem', { amount, purchase: id })
    }
    yield call(card, dice.pick(ids), 'Cancel')
  },
}
