// Erases the personal data of a user who has asked for that.
import { defineActivity } from 'glyn-node'
import profile from '../aggregates/profile.ts'

export default defineActivity({
  name: 'erase-person',
  filter: { aggregates: [profile], eventTypes: ['ErasureRequested'] },
  startFrom: 'beginning',
  // The rules have checked the aggregate's id. With a subject from the command's data, a user could erase anyone.
  handle: (event, { forget }) => forget(event.aggregate.id),
})
