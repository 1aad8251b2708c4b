// The plan and the invoices of an organisation.
import { aggregateNamed, queryNamed } from 'glyn-node/client'
import { useAnswer, useCommand } from 'glyn-node/react'
import type subscriptionAggregate from '../config/aggregates/subscription.ts'
import type { Plan } from '../config/aggregates/subscription.ts'
import type invoicesQuery from '../config/queries/invoices.ts'
import type plansQuery from '../config/queries/plans.ts'
import type { CurrentPlan } from '../config/queries/plans.ts'
import { Card, Problem } from './card.tsx'
import { glyn, type Membership } from './glyn.ts'

const subscription = aggregateNamed<typeof subscriptionAggregate>('subscription')
const invoices = queryNamed<typeof invoicesQuery>('invoices')
const chosenPlans = queryNamed<typeof plansQuery>('plans')

const plans = [
  { plan: 'basic', name: 'Basic', text: 'For small teams. Support answers within two days.' },
  { plan: 'pro', name: 'Pro', text: 'For growing teams. Support answers within an hour.' },
] as const

const euros = new Intl.NumberFormat('en', { style: 'currency', currency: 'EUR' })
const days = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeZone: 'UTC' })
const nameOf = (plan: string | null) => plans.find(known => known.plan === plan)?.name

function describeMonth({ plan, billedPlan, billedUntil, openInvoices }: CurrentPlan) {
  if (billedUntil === null || (plan === null && Date.parse(billedUntil) <= Date.now())) return undefined
  const until = `until ${days.format(new Date(billedUntil))}`
  const now = openInvoices === 0 ? `is paid ${until}` : `is billed ${until}, and a payment is due`
  const next = plan === null ? 'the subscription ends' : `it continues as ${nameOf(plan)}`
  return `${nameOf(billedPlan)} ${now}. Then ${plan === billedPlan ? 'it renews' : next}.`
}

export const Billing = (membership: Membership) => (
  <>
    <Plans {...membership} />
    {membership.role === 'admin' && <Invoices {...membership} />}
  </>
)

function Plans({ org, role }: Membership) {
  const chosen = useAnswer(glyn, chosenPlans, 'current', { org })
  const { send, isPending, rejection, error } = useCommand(glyn, subscription, org)
  const { prices, current: subscribed } = chosen.answer ?? {}
  const current = subscribed?.plan
  const month = subscribed && describeMonth(subscribed)
  const centsOf = (plan: Plan) => (plan === current && subscribed?.cents) || prices?.[plan] || 0
  // Hiding the buttons is only a courtesy. The node refuses these commands from a member.
  const isAdmin = role === 'admin'
  return (
    <Card title="Plan" of={chosen}>
      <div className="plans">
        {plans.map(({ plan, name, text }) => (
          <article key={plan} aria-label={name} className={plan === current ? 'current' : ''}>
            <h3>{name}</h3>
            <p>{euros.format(centsOf(plan) / 100)} a month</p>
            <p className="note">{text}</p>
            {plan === current && <span className="badge accent">Current plan</span>}
            {plan !== current && isAdmin && (
              <button
                type="button"
                className="primary"
                disabled={isPending}
                onClick={() => send({ type: current ? 'ChangePlan' : 'Subscribe', data: { plan } })}
              >
                Choose {name}
              </button>
            )}
          </article>
        ))}
      </div>
      {month && <p>{month}</p>}
      {month && isAdmin && (
        <p className="note">
          An upgrade is billed at once, for the rest of the month. A downgrade lowers the next invoice.
        </p>
      )}
      <Problem text={(rejection ?? error)?.message} />
      {!isAdmin && <p className="note">Only an administrator can change the plan and see the invoices.</p>}
      {isAdmin && current && (
        <button
          type="button"
          disabled={isPending}
          onClick={() => confirm(`Cancel the subscription of ${org}?`) && send({ type: 'Cancel' })}
        >
          Cancel subscription
        </button>
      )}
    </Card>
  )
}

function Invoices({ org }: Membership) {
  const list = useAnswer(glyn, invoices, 'list', { customer: org })
  return (
    <Card title="Invoices" of={list}>
      {list.answer?.length === 0 ? (
        <p className="note">There are no invoices yet. The first month is billed when you choose a plan.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>No.</th>
              <th>From</th>
              <th>Plan</th>
              <th>Status</th>
              <th>Amount</th>
            </tr>
          </thead>
          <tbody>
            {list.answer?.map(({ invoice, period, plan, cents, status }) => (
              <tr key={invoice}>
                <td>{invoice}</td>
                <td>{days.format(new Date(period))}</td>
                <td>{nameOf(plan)}</td>
                <td>
                  <span className={status === 'paid' ? 'badge' : 'badge warning'}>
                    {status === 'paid' ? 'Paid' : 'Due'}
                  </span>
                </td>
                <td>{euros.format(cents / 100)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  )
}
