import { defineAggregate } from 'glyn-node'
import { z } from 'glyn-node/zod'

export interface Customer {
  readonly name: string | null
  readonly orders: number
}

export default defineAggregate({
  type: 'customer',
  emptyState: { name: null, orders: 0 } as Customer,
  commands: {
    Register: z.object({ name: z.string(), email: z.string().default('') }),
    Order: z.object({ article: z.string() }),
  },
  events: {
    Registered: z.object({ name: z.string(), email: z.string() }),
    Ordered: z.object({ article: z.string() }),
  },
  handle: (_state, { type, data }) =>
    type === 'Register' ? { type: 'Registered', data } : { type: 'Ordered', data },
  apply(state, event) {
    if (event.type === 'Registered') return { ...state, name: event.data.name }
    return { ...state, orders: state.orders + 1 }
  },
  subject: (event, id) => (event.type === 'Registered' ? `customer-${id}` : undefined),
  // Optional: what is left of an event whose data are forgotten. Without it, the event is passed over.
  forgotten: (state, eventType) => (eventType === 'Registered' ? { ...state, name: null } : state),
})
