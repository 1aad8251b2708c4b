// Reminds of a visit a day before it, and asks for a confirmation two hours after the booking.
import { after, at, defineProcess, send } from 'glyn-node'

const dayMs = 86_400_000

export default defineProcess<object, { type: 'Booked'; data: { at: string } }>({
  name: 'reminder',
  startFrom: 'beginning',
  filter: { aggregateTypes: ['visit'], eventTypes: ['Booked'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react(_state, event) {
    const visit = event.aggregate.id
    const dayBefore = new Date(Date.parse(event.data.at) - dayMs)
    return [
      at(dayBefore, send('visit', visit, { type: 'Remind' }), { name: 'reminder', late: '0s' }),
      after('2h', send('visit', visit, { type: 'Confirm' }), { since: event, late: 'forever' }),
    ]
  },
})
