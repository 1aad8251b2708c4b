// The whole life of a claim, from its submission to the payout.
import { defineWorkflow, FlowError, PermanentError } from 'glyn-node'
import { askModel, callTool, mail, pay, scan } from '../_services.ts'
import claim from '../aggregates/claim.ts'
import policy from '../aggregates/policy.ts'

export default defineWorkflow({
  name: 'settle',
  filter: {
    aggregates: [claim],
    eventTypes: ['Submitted', 'Granted', 'Declined', 'AccountCorrected', 'Withdrawn'],
  },
  startOn: 'Submitted',
  cancelOn: ['Withdrawn'],
  limits: { model: { rateLimit: '5/s' } },
  async run({ data }, flow) {
    const { id } = flow
    const { person, text, cents } = data
    const escalate = (reason: string) => flow.send(claim, id, { type: 'Escalate', data: { reason } })

    async function assess() {
      const scans = ['malware', 'fraud', 'damage'].map(kind =>
        flow.step(`scan ${kind}`, step => scan(kind, text, step)),
      )
      const notes = [text, ...(await Promise.all(scans))]
      for (let round = 1; round <= 10; round++) {
        const reply = await flow.step('model', step => askModel(notes, step), { limit: 'model' })
        if ('summary' in reply) return await flow.send(claim, id, { type: 'Assess', data: reply })
        notes.push(await flow.step('tool', step => callTool(reply.tool, step)))
      }
      throw new PermanentError('The model has reached no conclusion.')
    }

    async function review() {
      let decision = await flow.waitFor(['Granted', 'Declined'], { timeout: '2d' })
      if (!decision)
        await flow.step('remind', step => mail('approvers', `Claim ${id} is due tomorrow.`, step))
      decision ??= await flow.waitFor(['Granted', 'Declined'], { timeout: '1d' })
      if (!decision) await escalate('No decision within three days.')
      decision ??= await flow.waitFor(['Granted', 'Declined'], { timeout: '30d' })
      if (decision?.type !== 'Granted') throw new PermanentError('The claim was not approved.')
    }

    async function payOut(iban: string, round = 1): Promise<string> {
      const options = { timeoutMs: 5000, giveUpAfter: '20h' } as const
      const { payment } = await flow.step(`pay ${round}`, step => pay(id, iban, cents, step), options)
      if (payment !== null) return payment
      await flow.step('ask for account', step => mail(person, `The payout of claim ${id} has bounced.`, step))
      const corrected = await flow.waitFor('AccountCorrected', { timeout: '30d' })
      if (!corrected) throw new PermanentError('The payout has bounced.')
      return await payOut(corrected.data.iban, round + 1)
    }

    let isReserved = false
    let payment: string
    try {
      await assess()
      await flow.send(policy, data.policy, { type: 'Reserve', data: { cents } })
      isReserved = true
      await review()
      payment = await payOut(data.iban)
    } catch (error) {
      if (!(error instanceof FlowError || error instanceof PermanentError)) throw error
      if (error instanceof FlowError && error.isOutcomeUnknown) {
        await escalate('The bank may have paid. Ask it before you pay again.')
        throw error
      }
      if (isReserved) await flow.send(policy, data.policy, { type: 'Release', data: { cents } })
      // The reason is stored as plain text, and a service's message could quote the claim.
      const reason = error instanceof FlowError ? error.code : error.message
      await flow.try(claim, id, { type: 'Close', data: { reason } })
      throw error
    }
    await flow.send(claim, id, { type: 'Settle', data: { payment } })
    return { payment }
  },
})
