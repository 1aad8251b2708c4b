// One customer's subscription and its invoices. A customer is an organisation, and its id is the aggregate's id.
// The process manager `billing` decides when to bill, and how much.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export const plan = z.enum(['basic', 'pro'])
export type Plan = z.infer<typeof plan>

export default defineAggregate({
  type: 'subscription',
  emptyState: { isActive: false },
  events: ['Subscribed', 'PlanChanged', 'Cancelled', 'Billed'],
  commands: {
    Subscribe: z.strictObject({ plan }),
    ChangePlan: z.strictObject({ plan }),
    Cancel: z.strictObject({}),
    // `period` is the first day of the month that is paid for.
    Bill: z.strictObject({ period: z.iso.date(), plan, cents: z.int().positive() }),
  },
  handle({ isActive }, command) {
    const inactive = reject('not_subscribed', 'this customer has no subscription')
    switch (command.type) {
      case 'Subscribe':
        if (isActive) return reject('already_subscribed', 'this customer already has a subscription')
        return { type: 'Subscribed', data: command.data }
      case 'ChangePlan':
        return isActive ? { type: 'PlanChanged', data: command.data } : inactive
      case 'Cancel':
        return isActive ? { type: 'Cancelled', data: {} } : inactive
      case 'Bill':
        // A period that has begun is owed, even if a cancellation overtakes its invoice.
        return { type: 'Billed', data: command.data }
    }
  },
  apply(state, event) {
    if (event.type === 'Subscribed') return { isActive: true }
    return event.type === 'Cancelled' ? { isActive: false } : state
  },
})
