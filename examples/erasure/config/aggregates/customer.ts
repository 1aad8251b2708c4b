import { defineAggregate } from 'glyn-node'

export type CustomerEvent =
  | { type: 'Registered'; data: { name: string; email: string } }
  | { type: 'Ordered'; data: { article: string } }

interface Customer {
  readonly name: string | null
  readonly orders: number
}

export default defineAggregate<Customer, { type: string; data: unknown }, CustomerEvent>({
  type: 'customer',
  emptyState: { name: null, orders: 0 },
  handle(_state, { type, data }) {
    if (type === 'Register') return { type: 'Registered', data: data as { name: string; email: string } }
    return { type: 'Ordered', data: data as { article: string } }
  },
  apply(state, event) {
    if (event.type === 'Registered') return { ...state, name: event.data.name }
    return { ...state, orders: state.orders + 1 }
  },
  subject: (event, id) => (event.type === 'Registered' ? `customer-${id}` : undefined),
  // Optional: what is left of an event whose data are forgotten. Without it, the event is passed over.
  forgotten: (state, eventType) => (eventType === 'Registered' ? { ...state, name: null } : state),
})
