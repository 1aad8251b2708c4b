// An order accepts every command, so that a load can visit any of them.
import { defineAggregate } from 'glyn-node'

const events = {
  Place: 'Placed',
  Note: 'Noted',
  Pay: 'Paid',
  Confirm: 'Confirmed',
  Ship: 'Shipped',
  Deliver: 'Delivered',
  Cancel: 'Cancelled',
} as const

interface Order {
  readonly status: string
  readonly customer: string
  readonly notes: number
}

export interface OrderEvent {
  readonly type: (typeof events)[keyof typeof events]
  readonly data: {
    readonly customer?: string
    readonly sku?: string
    readonly amount?: number
    readonly payWithin?: string
  }
}

export default defineAggregate<Order, { type: keyof typeof events; data: OrderEvent['data'] }, OrderEvent>({
  type: 'order',
  emptyState: { status: 'none', customer: '', notes: 0 },
  events: Object.values(events),
  handle: (_, { type, data }) => ({ type: events[type], data }),
  apply: (state, { type, data }) =>
    type === 'Noted'
      ? { ...state, notes: state.notes + 1 }
      : { ...state, status: type, customer: data.customer ?? state.customer },
})
