// This handler does nothing, so that only the cost of its delivery is measured.
import { defineHandler } from 'glyn-node'

export default defineHandler({
  name: 'receipt',
  filter: { aggregateTypes: ['order'], eventTypes: ['Confirmed'] },
  handle() {},
})
