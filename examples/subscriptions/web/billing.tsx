// The plan and the invoices of an organisation.
import { useAnswer, useCommand } from 'glyn-node/react'
import { Card, Problem } from './card.tsx'
import { glyn, invoices, type Membership, portal, subscription } from './glyn.ts'

const plans = [
  { plan: 'basic', name: 'Basic', text: 'For small teams. Support answers within two days.' },
  { plan: 'pro', name: 'Pro', text: 'For growing teams. Support answers within an hour.' },
] as const

const euros = new Intl.NumberFormat('en', { style: 'currency', currency: 'EUR' })
const days = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeZone: 'UTC' })

export function Plans({ org, role }: Membership) {
  const overview = useAnswer(glyn, portal, 'overview', { org })
  const { send, isPending, rejection, error } = useCommand(glyn, subscription, org)
  const current = overview.answer?.plan
  // Hiding the buttons is only a courtesy. The node refuses these commands from a member.
  const isAdmin = role === 'admin'
  return (
    <Card title="Plan" of={overview}>
      <div className="plans">
        {plans.map(({ plan, name, text }) => (
          <article key={plan} aria-label={name} className={plan === current ? 'current' : ''}>
            <h3>{name}</h3>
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
      <Problem text={(rejection ?? error)?.message} />
      {!isAdmin && <p className="note">Only an administrator can change the plan and see the invoices.</p>}
      {isAdmin && current && (
        <button
          type="button"
          className="cancel"
          disabled={isPending}
          onClick={() => send({ type: 'Cancel' })}
        >
          Cancel subscription
        </button>
      )}
    </Card>
  )
}

export function Invoices({ org }: Membership) {
  const list = useAnswer(glyn, invoices, 'list', { customer: org })
  return (
    <Card title="Invoices" of={list}>
      {list.answer?.length === 0 ? (
        <p className="note">There are no invoices yet. The first month is billed when you choose a plan.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Month from</th>
              <th>Plan</th>
              <th>Amount</th>
            </tr>
          </thead>
          <tbody>
            {list.answer?.map(({ period, plan, cents }, index) => (
              <tr key={index}>
                <td>{days.format(new Date(period))}</td>
                <td>{plans.find(known => known.plan === plan)?.name}</td>
                <td>{euros.format(cents / 100)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  )
}
