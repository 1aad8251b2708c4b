// One aggregate with a long history and no snapshots, which is the default.
import { defineAggregate } from 'glyn-node'

interface Booking {
  readonly type: string
  readonly data: { readonly amount: number }
}

export default defineAggregate<{ readonly total: number }, Booking, Booking>({
  type: 'ledger',
  emptyState: { total: 0 },
  events: ['Booked'],
  handle: (_, { data }) => ({ type: 'Booked', data }),
  apply: (state, { data }) => ({ total: state.total + data.amount }),
})
