// One customer's subscription and its invoices. A customer is an organisation, and its id is the aggregate's id.
// The process manager `billing` decides when to bill, and how much.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export const plan = z.enum(['basic', 'pro'])
export type Plan = z.infer<typeof plan>

// `period` is the first day of the month that is paid for.
const bill = z.strictObject({ period: z.iso.date(), plan, cents: z.int().positive() })
const payment = z.strictObject({ invoice: z.int().positive(), cents: z.int().positive() })

export default defineAggregate({
  type: 'subscription',
  emptyState: { isActive: false, invoices: 0, centsDue: {} as Readonly<Record<number, number>> },
  commands: {
    Subscribe: z.strictObject({ plan }),
    ChangePlan: z.strictObject({ plan }),
    Cancel: z.strictObject({}),
    Bill: bill,
    Pay: payment,
  },
  events: {
    Subscribed: z.object({ plan }),
    PlanChanged: z.object({ plan }),
    Cancelled: z.object({}),
    Billed: bill.extend({ invoice: z.int() }),
    Paid: payment,
  },
  handle({ isActive, invoices, centsDue }, command) {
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
        return { type: 'Billed', data: { ...command.data, invoice: invoices + 1 } }
      case 'Pay': {
        const { invoice, cents } = command.data
        const due = centsDue[invoice]
        if (due === undefined) return reject('not_due', `invoice ${invoice} is paid, or does not exist`)
        if (cents !== due) return reject('wrong_amount', `invoice ${invoice} is for ${due} cents`)
        return { type: 'Paid', data: command.data }
      }
    }
  },
  apply(state, event) {
    switch (event.type) {
      case 'Subscribed':
      case 'PlanChanged':
        return { ...state, isActive: true }
      case 'Cancelled':
        return { ...state, isActive: false }
      case 'Billed': {
        const { invoice, cents } = event.data
        return { ...state, invoices: invoice, centsDue: { ...state.centsDue, [invoice]: cents } }
      }
      case 'Paid': {
        const { [event.data.invoice]: _, ...centsDue } = state.centsDue
        return { ...state, centsDue }
      }
    }
  },
})
