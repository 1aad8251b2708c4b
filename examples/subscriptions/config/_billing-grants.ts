// What users may do with the subscription of their organisation.
import type { Allow, Grants, IdSelector } from 'glyn-node'
import subscription from './aggregates/subscription.ts'
import invoices from './queries/invoices.ts'
import plans from './queries/plans.ts'

export const billingGrants = (
  allow: Allow,
  { member, admin }: Record<'member' | 'admin', IdSelector>,
): Grants => [
  allow.query(plans, 'current', { org: member }),
  allow.query(invoices, 'list', { customer: admin }),
  // Only the process manager sends `Bill` and `BillChange`, and only the webhook sends `Pay`.
  allow.execute(subscription, admin, ['Subscribe', 'ChangePlan', 'Cancel']),
]
