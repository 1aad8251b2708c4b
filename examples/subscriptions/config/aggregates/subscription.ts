// One customer's subscription and its invoices. A customer is an organisation, and its id is the aggregate's id.
// The process manager `billing` decides when to bill, and how much.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export const plan = z.enum(['basic', 'pro'])
export type Plan = z.infer<typeof plan>

/** The monthly prices for new choices, in cents. */
export const prices = { basic: 1200, pro: 3500 }

// `period` is the first day of the month that is paid for.
const bill = z.strictObject({ period: z.iso.date(), plan, cents: z.int().positive() })
// `cents` is the new plan's price for a whole month.
const change = z.strictObject({ date: z.iso.date(), plan, cents: z.int().positive() })
const payment = z.strictObject({ invoice: z.int().positive(), cents: z.int().positive() })

/** Returns the first date after `time` with this day of the month. A shorter month uses its last day, as the schedule does. */
export function nextBillingDate(day: number, time: string): string {
  const now = new Date(time)
  const dateIn = (month: number) => {
    const lastDay = new Date(Date.UTC(now.getUTCFullYear(), month + 1, 0)).getUTCDate()
    return new Date(Date.UTC(now.getUTCFullYear(), month, Math.min(day, lastDay)))
  }
  const month = now.getUTCMonth()
  return dateIn(dateIn(month) > now ? month : month + 1)
    .toISOString()
    .slice(0, 10)
}

const daysBetween = (from: string, to: string) => (Date.parse(to) - Date.parse(from)) / 86_400_000

export default defineAggregate({
  type: 'subscription',
  emptyState: {
    isActive: false,
    billingDay: 1,
    billedUntil: '',
    // The latest billed month, with the most expensive plan that is billed for it.
    month: null as z.infer<typeof bill> | null,
    invoices: 0,
    centsDue: {} as Readonly<Record<number, number>>,
  },
  commands: {
    Subscribe: z.strictObject({ plan }),
    ChangePlan: z.strictObject({ plan }),
    Cancel: z.strictObject({}),
    Bill: bill,
    BillChange: change,
    Pay: payment,
  },
  events: {
    // `isResumed` means that the current month is already billed.
    Subscribed: z.object({ plan, billingDay: z.int(), isResumed: z.boolean() }),
    PlanChanged: z.object({ plan }),
    Cancelled: z.object({ billedUntil: z.iso.date() }),
    Billed: bill.extend({ invoice: z.int() }),
    // `cents` is the difference to the billed plan, from `period` to the end of the month.
    UpgradeBilled: bill.extend({ invoice: z.int(), monthlyCents: z.int() }),
    Paid: payment,
  },
  handle({ isActive, billingDay, billedUntil, month, invoices, centsDue }, command, { time }) {
    const inactive = reject('not_subscribed', 'There is no subscription.')
    switch (command.type) {
      case 'Subscribe': {
        if (isActive) return reject('already_subscribed', 'There already is a subscription.')
        // A customer who returns within a billed month keeps the billing day, so no day is billed twice, and none is free.
        const isResumed = time < billedUntil
        const day = isResumed ? billingDay : new Date(time).getUTCDate()
        return { type: 'Subscribed', data: { ...command.data, billingDay: day, isResumed } }
      }
      case 'ChangePlan':
        return isActive ? { type: 'PlanChanged', data: command.data } : inactive
      case 'Cancel':
        if (!isActive) return inactive
        return { type: 'Cancelled', data: { billedUntil: nextBillingDate(billingDay, time) } }
      case 'Bill':
        // A period that has begun is owed, even if a cancellation overtakes its invoice.
        return { type: 'Billed', data: { ...command.data, invoice: invoices + 1 } }
      case 'BillChange': {
        const { date, plan, cents: monthlyCents } = command.data
        // A downgrade is not refunded, so a return to the billed plan is free.
        if (month === null || month.plan === plan) return []
        const end = nextBillingDate(billingDay, month.period)
        const share = Math.max(0, daysBetween(date, end)) / daysBetween(month.period, end)
        const cents = Math.round((monthlyCents - month.cents) * share)
        if (cents <= 0) return []
        return {
          type: 'UpgradeBilled',
          data: { period: date, plan, cents, monthlyCents, invoice: invoices + 1 },
        }
      }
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
        return { ...state, isActive: true, billingDay: event.data.billingDay }
      case 'PlanChanged':
        return state
      case 'Cancelled':
        return { ...state, ...event.data, isActive: false }
      case 'Billed':
      case 'UpgradeBilled': {
        const { invoice, period, plan, cents } = event.data
        const month =
          event.type === 'Billed'
            ? { period, plan, cents }
            : { period: state.month?.period ?? period, plan, cents: event.data.monthlyCents }
        return { ...state, month, invoices: invoice, centsDue: { ...state.centsDue, [invoice]: cents } }
      }
      case 'Paid': {
        const { [event.data.invoice]: _, ...centsDue } = state.centsDue
        return { ...state, centsDue }
      }
    }
  },
})
