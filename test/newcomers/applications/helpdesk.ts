// Marten's habits: a multi-stream projection with counters, which looks up the customer of an incident, and a history
// with a row for each event. Here the rows also have a foreign key, a running number and the customer's name at the time.
import { defineAggregate, defineQuery, reject } from '../../../src/index.ts'
import { type Application, call } from '../application.ts'

const customer = defineAggregate({
  type: 'customer',
  emptyState: {},
  handle: (state, { data }) => ({ type: state.name === undefined ? 'Registered' : 'Renamed', data }),
  apply: (state, { data }) => Object.assign(state, data),
})

const transitions = {
  Log: { from: undefined, to: 'pending' },
  Resolve: { from: 'pending', to: 'resolved' },
  Reopen: { from: 'resolved', to: 'pending' },
  Close: { from: 'resolved', to: 'closed' },
}

const incident = defineAggregate({
  type: 'incident',
  emptyState: {},
  handle(state, { type, data }) {
    const { from, to } = transitions[type]
    if (state.status !== from) return reject('wrong_status', `the incident is ${state.status}`)
    return { type: type === 'Log' ? 'Logged' : 'Moved', data: { ...data, from, to } }
  },
  apply(state, { data }) {
    state.status = data.to
    state.note = data.note
    state.customer ??= data.customer
    return state
  },
})

const summaries = defineQuery({
  name: 'summaries',
  filter: { aggregates: [customer, incident] },
  init: db =>
    db.exec(`
      create table if not exists customers (
        id text primary key, name text, pending integer default 0, resolved integer default 0, closed integer default 0);
      create table if not exists incidents (id text primary key, customer text references customers, name text);
      create table if not exists history (id integer primary key, incident text, status text, note text, at text)`),
  handle(id, events, { db }) {
    const run = (sql, ...values) => db.prepare(sql).run(...values)
    for (const { aggregate, type, data, time } of events) {
      if (type === 'Registered') run('insert into customers (id, name) values (?, ?)', id, data.name)
      if (type === 'Renamed') run('update customers set name = ? where id = ?', data.name, id)
      if (aggregate.type === 'customer') continue
      if (type === 'Logged') {
        const { name } = db.prepare('select name from customers where id = ?').get(data.customer)
        run('insert into incidents values (?, ?, ?)', id, data.customer, name)
      }
      const ofIncident = 'where id = (select customer from incidents where id = ?)'
      if (data.from) run(`update customers set ${data.from} = ${data.from} - 1 ${ofIncident}`, id)
      run(`update customers set ${data.to} = ${data.to} + 1 ${ofIncident}`, id)
      run('insert into history values (null, ?, ?, ?, ?)', id, data.to, data.note, time)
    }
  },
  answer: {
    all: db =>
      ['customers', 'incidents', 'history'].map(name =>
        db.prepare(`select * from ${name} order by id`).all(),
      ),
  },
})

export const helpdesk: Application = {
  aggregates: [customer, incident],
  queries: [summaries],
  processes: [],
  *round(dice, round) {
    for (let number = 1; number <= 5; number += 1) {
      const owner = `customer-${dice.integer(0, 2 * round + 1)}`
      yield call(customer, owner, 'Name', { name: `${dice.pick(['Ash', 'Elm', 'Oak'])} ${round}.${number}` })
      yield call(incident, `incident-${round}-${number}`, 'Log', { customer: owner })
      for (const type of ['Resolve', dice.pick(['Reopen', 'Close'])]) {
        const id = `incident-${round}-${dice.integer(1, number)}`
        yield call(incident, id, type, { note: dice.pick([undefined, null, 'called back']) })
      }
    }
  },
}
