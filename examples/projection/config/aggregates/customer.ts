// A customer who buys several items at once, so that one command emits several events.
import { defineAggregate } from 'glyn-node'
import { z } from 'glyn-node/zod'

export default defineAggregate({
  type: 'customer',
  emptyState: {},
  commands: { Buy: z.object({ prices: z.array(z.int().positive()).min(1) }) },
  events: { Charged: z.object({ cents: z.int() }) },
  handle: (_state, command) => command.data.prices.map(cents => ({ type: 'Charged', data: { cents } })),
  apply: state => state,
})
