// Customers who pay, and queries that keep their names, on virtual time.
import { defineAggregate, defineQuery } from '../../../src/index.ts'

export const customer = defineAggregate({
  type: 'customer',
  emptyState: {},
  subject: (_event, id) => id,
  personal: { Paid: { name: token => `former-${token}`, cents: 'keep' } },
  forgotten: state => state,
  handle: (_state, { data }) => ({ type: 'Paid', data }),
  apply: state => state,
})

/** Each customer has a row, which a deletion or the erasure of an older event removes. With `keepsRevenue`, her payments stay. */
export function peopleQuery({ keepsRevenue = false, before = (_event): void => {}, ...fields } = {}) {
  return defineQuery({
    name: 'people',
    filter: { eventTypes: ['Paid', 'glyn.Removed', 'glyn.Forgotten'] },
    init: db =>
      db.exec(`create table if not exists people (id text primary key, name text unique);
        create table if not exists revenue as select 0 as cents`),
    handle(id, events, { db }) {
      for (const event of events) {
        before(event)
        if (event.type === 'Paid') {
          const insert = 'insert into people values (?, ?) on conflict (id) do nothing'
          db.prepare(insert).run(id, event.data.name)
          if (keepsRevenue) db.prepare('update revenue set cents = cents + ?').run(event.data.cents)
        } else if (event.type === 'glyn.Removed' || id.startsWith('older'))
          db.prepare('delete from people where id = ?').run(id)
      }
    },
    answer: {
      names: db => db.prepare('select substr(name, 1, 6) from people order by id').pluck().all(),
      revenue: db => db.prepare('select cents from revenue').pluck().get(),
    },
    ...fields,
  })
}

/** It reads only payments, and handles neither notice. */
export const onlyPayments = { filter: { eventTypes: ['Paid'] } }

export const pay = (node, id: string, cents = 0, name = id) =>
  node.execute('customer', id, { type: 'Pay', data: { name, cents } })

export const ask = (node, question: string, options = {}) =>
  node.query('people', question, {}, { after: 'now', ...options })

export const countRebuilds = world => world.logs.filter(line => line.includes('rebuilding because of')).length
