// Mails the totals of all claims every night.
import { defineWorkflow } from 'glyn-node'
import { mail } from '../_services.ts'
import claims from '../queries/claims.ts'

export default defineWorkflow({
  name: 'report',
  schedule: { every: '02:00', timeZone: 'Europe/Berlin' },
  async run(_occurrence, flow) {
    const totals = await flow.step('count', ({ query }) => query(claims, 'totals', {}))
    await flow.step('mail', step => mail('management', JSON.stringify(totals), step))
  },
})
