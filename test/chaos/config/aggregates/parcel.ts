// What does not stay: a parcel is packed, and then closed and removed two seconds later, or deleted, or left as it is.
import { defineAggregate } from 'glyn-node'

export default defineAggregate({
  type: 'parcel',
  emptyState: { items: 0 },
  handle: (_state, { type }: { readonly type: 'Pack' | 'Close'; readonly data: object }) => ({
    type: type === 'Pack' ? 'Packed' : 'Closed',
    data: {},
  }),
  apply: ({ items }, { type }) => ({ items: type === 'Packed' ? items + 1 : items }),
  ends: { events: ['Closed'], keepFor: '2s' },
})
