import { type DomainEvent, defineQuery, type QueryMessage } from 'glyn-node'

type RateChanged = QueryMessage<'RateChanged', { readonly currency: string; readonly rate: number }>

export default defineQuery<DomainEvent>({
  name: 'rates',
  init(db) {
    db.exec('create table if not exists rates (currency text primary key, rate real not null)')
  },
  handle() {},
  onMessage(message, { db }) {
    if (message.type !== 'RateChanged') return
    const { currency, rate } = message.data as RateChanged['data']
    db.prepare('insert into rates values (?, ?) on conflict do update set rate = excluded.rate').run(
      currency,
      rate,
    )
  },
  answer: {
    of: (db, { currency }) => db.prepare('select rate from rates where currency = ?').pluck().get(currency),
  },
})
