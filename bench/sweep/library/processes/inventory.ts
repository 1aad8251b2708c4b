// One long run, which takes a turn for each book on the shelf `counted`.
import { defineWorkflow } from 'glyn-node'
import shelf from '../aggregates/shelf.ts'

export default defineWorkflow({
  name: 'inventory',
  filter: { aggregates: [shelf] },
  startFrom: 'beginning',
  startOn: 'Stocked',
  correlate: ({ aggregate: { id } }) => (id === 'counted' ? id : null),
  async run(_, flow) {
    for (let books = 1; ; books += 1) {
      await flow.step('count', async () => books)
      await flow.waitFor('Stocked', { timeout: '30d' })
    }
  },
})
