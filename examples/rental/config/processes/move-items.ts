// Creates an aggregate for each item that a depot hands over.
import { defineProcess, send } from 'glyn-node'
import depot from '../aggregates/depot.ts'
import item from '../aggregates/item.ts'

export default defineProcess({
  name: 'move-items',
  filter: { aggregates: [depot], eventTypes: ['HandedOver'] },
  startFrom: 'beginning',
  correlate: ({ aggregate, data }) => `${aggregate.id}/${data.item}`,
  emptyState: {},
  // Without `rejected`, an id that is already taken goes on the list of refused commands, which `status` reports.
  react: (_state, { data: { item: id, ...data } }) => [send(item, id, { type: 'Adopt', data })],
})
