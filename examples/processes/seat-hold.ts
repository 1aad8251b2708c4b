// Releases a seat when its hold expires, unless it was sold first.
import { at, cancel, defineProcess, send } from 'glyn-node'

type SeatEvent = { type: 'Held'; data: { until: string } } | { type: 'Sold'; data: object }

export default defineProcess<object, SeatEvent>({
  name: 'seat-hold',
  filter: { aggregateTypes: ['seat'], eventTypes: ['Held', 'Sold'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react(_state, event) {
    if (event.type === 'Sold') return [cancel('hold')]
    const release = send('seat', event.aggregate.id, { type: 'Release' })
    return [at(event.data.until, release, { name: 'hold', late: 'forever' })]
  },
})
