// Each loan has a run with personal data, which waits for a note. The run of a faulty loan is stopped by a bug.
import { defineWorkflow } from 'glyn-node'
import loan, { type LoanEvent } from '../aggregates/loan.ts'

export default defineWorkflow({
  name: 'renewal',
  filter: { aggregates: [loan] },
  startFrom: 'beginning',
  startOn: 'Lent',
  cancelOn: ['glyn.Forgotten'],
  async run(event, flow) {
    const { member, isFaulty } = event.data as LoanEvent['data']
    if (isFaulty === true) throw new TypeError('the loan is faulty')
    const letter = await flow.step('write', async () => `Dear ${member}`)
    await flow.waitFor('Noted', { timeout: '30d' })
    return letter
  },
})
