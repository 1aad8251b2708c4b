// Emmett's habits: a workflow that fans out to several stays, failures as events, an optional id that correlates them,
// and a timeout. The read model joins the stays with their group.
import { after, defineAggregate, defineProcess, defineQuery, end, reject, send } from '../../../src/index.ts'
import { type Application, call } from '../application.ts'

const stay = defineAggregate({
  type: 'stay',
  emptyState: { status: 'unknown', balance: 0 },
  handle({ status, balance }, { type, data }, { time }) {
    if (type === 'CheckIn')
      return status === 'unknown' ? { type: 'CheckedIn', data } : reject('known', 'known')
    if (type === 'CheckOut') {
      // A stay that has left says nothing, so its group times out.
      if (status === 'out') return []
      const reason = status === 'unknown' ? 'not checked in' : balance === 0 ? undefined : 'unpaid'
      return { type: reason ? 'CheckoutFailed' : 'CheckedOut', data: { group: data.group, reason, at: time } }
    }
    if (status !== 'in') return reject('not_in', 'the guest is not checked in')
    return { type: 'Booked', data: { amount: type === 'Charge' ? data.amount : -data.amount } }
  },
  apply(state, { type, data }) {
    if (type === 'CheckedIn') return { ...state, status: 'in', room: data.room }
    if (type === 'Booked') return { ...state, balance: state.balance + data.amount }
    return type === 'CheckedOut' ? { ...state, status: 'out' } : state
  },
})

const group = defineAggregate({
  type: 'group',
  emptyState: { status: 'new' },
  handle({ status }, { type, data }) {
    if (type === 'Begin') return status === 'new' ? { type: 'Begun', data } : []
    return status === 'pending' ? { type: 'Finished', data } : []
  },
  apply: (_state, { type, data }) => (type === 'Begun' ? { status: 'pending' } : data),
})

const checkout = defineProcess({
  name: 'checkout',
  filter: { aggregates: [stay, group], eventTypes: ['Begun', 'CheckedOut', 'CheckoutFailed', 'Finished'] },
  correlate: ({ aggregate, data }) => (aggregate.type === 'group' ? aggregate.id : (data.group ?? null)),
  emptyState: { stays: {} },
  react(state, { aggregate: { id }, type, data }) {
    if (type === 'Finished') return [end()]
    if (type === 'Begun')
      return {
        state: { stays: Object.fromEntries(data.stays.map(one => [one, 'pending'])) },
        do: [
          ...data.stays.map(one => send(stay, one, { type: 'CheckOut', data: { group: id } })),
          after('30m', send(group, id, { type: 'Finish', data: { status: 'timed out' } })),
        ],
      }
    const stays = { ...state.stays, [id]: type }
    if (Object.values(stays).includes('pending')) return { state: { stays } }
    const failed = Object.keys(stays).filter(one => stays[one] === 'CheckoutFailed')
    const result = failed.length === 0 ? { status: 'completed' } : { status: 'failed', failed }
    return { state: { stays }, do: [send(group, data.group, { type: 'Finish', data: result })] }
  },
})

const desk = defineQuery({
  name: 'desk',
  filter: { aggregates: [stay, group] },
  init: db =>
    db.exec(`
      create table if not exists stays (id text primary key, balance real, party text, left_at text);
      create table if not exists parties (id text primary key, status text, departed integer, owed real)`),
  handle(id, events, { db }) {
    const run = (sql, ...values) => db.prepare(sql).run(...values)
    for (const { type, data } of events) {
      if (type === 'CheckedIn') run('insert into stays (id, balance) values (?, 0)', id)
      if (type === 'Booked') run('update stays set balance = balance + ? where id = ?', data.amount, id)
      if (type === 'Begun') {
        run("insert into parties values (?, 'pending', 0, null)", id)
        for (const one of data.stays) run('update stays set party = ? where id = ?', id, one)
      }
      if (type === 'CheckedOut') {
        run('update stays set left_at = ? where id = ?', data.at, id)
        run('update parties set departed = departed + 1 where id = ?', data.group)
      }
      if (type === 'Finished') {
        const owed = '(select sum(balance) from stays where party = parties.id)'
        run(`update parties set status = ?, owed = ${owed} where id = ?`, data.status, id)
      }
    }
  },
  answer: {
    all: db => ['stays', 'parties'].map(name => db.prepare(`select * from ${name} order by id`).all()),
  },
})

export const groupCheckout: Application = {
  aggregates: [stay, group],
  queries: [desk],
  processes: [checkout],
  *round(dice, round) {
    for (const party of [`party-${round}-1`, `party-${round}-2`]) {
      const stays = ['a', 'b', 'c'].map(guest => `${party}-${guest}`)
      for (const id of stays) {
        const amount = dice.integer(50, 200)
        if (dice.chance(0.9)) yield call(stay, id, 'CheckIn', { room: dice.integer(1, 99) })
        yield call(stay, id, 'Charge', { amount })
        if (dice.chance(0.85)) yield call(stay, id, 'Pay', { amount })
        if (dice.chance(0.15)) yield call(stay, id, 'CheckOut')
      }
      yield call(group, party, 'Begin', { stays })
    }
    yield { waitMinutes: 60 }
  },
}
