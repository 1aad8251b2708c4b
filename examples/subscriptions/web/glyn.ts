// The client of the page. The definitions are imported only as types, so the bundle contains none of their code.
import { aggregateNamed, createClient, queryNamed } from 'glyn-node/client'
import type organisationAggregate from '../config/aggregates/organisation.ts'
import type { Role } from '../config/aggregates/organisation.ts'
import type subscriptionAggregate from '../config/aggregates/subscription.ts'
import type ticketAggregate from '../config/aggregates/ticket.ts'
import type invoicesQuery from '../config/queries/invoices.ts'
import type portalQuery from '../config/queries/portal.ts'
import { getJwt, nodeUrl } from './sign-in.ts'

/** An organisation, and the signed-in user's role in it. */
export interface Membership {
  readonly org: string
  readonly role: Role
}

export const glyn = createClient({ url: nodeUrl, jwt: getJwt })

export const organisation = aggregateNamed<typeof organisationAggregate>('organisation')
export const subscription = aggregateNamed<typeof subscriptionAggregate>('subscription')
export const ticket = aggregateNamed<typeof ticketAggregate>('ticket')
export const invoices = queryNamed<typeof invoicesQuery>('invoices')
export const portal = queryNamed<typeof portalQuery>('portal')
