// Release 2: bills each customer on the day of the subscription, and then on that day of every month. Prices have risen,
// but customers keep the price at which they chose their plan, so the state now holds that price. An upgrade is billed at once.
import { again, cancel, defineProcess, every, send } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { type Plan, plan, prices } from '../aggregates/subscription.ts'

const pricesOfRelease1 = { basic: 900, pro: 2900 }

const stateSchema = z.strictObject({ tariff: z.strictObject({ plan, cents: z.int() }) })
type Billing = z.infer<typeof stateSchema>

const choose = (plan: Plan): Billing => ({ tariff: { plan, cents: prices[plan] } })

const bill = (customer: string, { tariff }: Billing, time: string) =>
  send(subscription, customer, { type: 'Bill', data: { period: time.slice(0, 10), ...tariff } })

const billChange = (customer: string, { tariff }: Billing, time: string) =>
  send(subscription, customer, { type: 'BillChange', data: { date: time.slice(0, 10), ...tariff } })

export default defineProcess({
  name: 'billing',
  version: 2,
  migrations: [
    {
      to: 2,
      state: ({ plan }: { plan: Plan }) => ({ tariff: { plan, cents: pricesOfRelease1[plan] } }),
      timer: ({ name }) => (name === 'bill' ? { name: 'monthly-invoice' } : undefined),
    },
  ],
  filter: { aggregates: [subscription], eventTypes: ['Subscribed', 'PlanChanged', 'Cancelled'] },
  correlate: event => event.aggregate.id,
  stateSchema,
  emptyState: choose('basic'),
  react(state, event, timer, firing) {
    const customer = event.aggregate.id
    if (timer === 'monthly-invoice' && firing !== undefined)
      return [bill(customer, state, firing.scheduledFor)]
    if (event.type === 'Cancelled') return [cancel('monthly-invoice')]
    const chosen = choose(event.data.plan)
    if (event.type === 'PlanChanged') return { state: chosen, do: [billChange(customer, chosen, event.time)] }
    const { billingDay, isResumed } = event.data
    const monthly = every('00:00', again(), {
      name: 'monthly-invoice',
      on: [billingDay],
      catchUp: true,
      since: event,
    })
    const first = isResumed ? billChange : bill
    return { state: chosen, do: [first(customer, chosen, event.time), monthly] }
  },
})
