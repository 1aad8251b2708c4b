// A grouped aggregate whose commands change several accounts, and a query that lists their moves.
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'

/** Gives one cent to each of the other accounts. Their entries precede the giver's. */
export const account = defineAggregate({
  type: 'account',
  grouped: true,
  emptyState: {},
  handle(_state, { type, data }, { group }) {
    if (type === 'Take')
      return Array.from({ length: data.times }, () => ({ type: 'Took', data: { cents: 1 } }))
    const { to, times = 1 } = data
    for (const other of to) group.execute('account', other, { type: 'Take', data: { times } })
    return { type: 'Gave', data: { cents: -to.length * times } }
  },
  apply: state => state,
})

export const give = (to: readonly string[], times = 1) => ({ type: 'Give', data: { to, times } })

/** `onEvent` may throw. */
export const moves = (fields = {}, onEvent = (_id: string) => {}) =>
  defineQuery({
    name: 'moves',
    init: db => db.exec('create table if not exists moves (id text, cents integer)'),
    handle(id, events, { db }) {
      for (const { data } of events) {
        db.prepare('insert into moves values (?, ?)').run(id, data.cents)
        onEvent(id)
      }
    },
    answer: {
      ids: db => db.prepare('select id from moves').pluck().all(),
      sum: db => db.prepare('select count(*) as moves, total(cents) as cents from moves').get(),
    },
    ...fields,
  })
