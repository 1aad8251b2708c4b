// The client of the page. The definitions are imported only as types, so the bundle contains none of their code.
import { aggregateNamed, createClient, queryNamed } from 'glyn-node/client'
import type organisationAggregate from '../config/aggregates/organisation.ts'
import type { Role } from '../config/aggregates/organisation.ts'
import type profileAggregate from '../config/aggregates/profile.ts'
import type ticketAggregate from '../config/aggregates/ticket.ts'
import type portalQuery from '../config/queries/portal.ts'
import { developmentSession } from './sign-in/development.ts'
import { providerSession } from './sign-in/provider.ts'

// vite.config.ts fills in these two.
declare const IS_DEVELOPMENT: boolean
declare const NODE_URL: string

/** An organisation, and the signed-in user's role in it. */
export interface Membership {
  readonly org: string
  readonly role: Role
}

const url = NODE_URL || location.origin
export const session = IS_DEVELOPMENT ? developmentSession(url) : providerSession(url)
export const glyn = createClient({ url, jwt: session.getJwt })

export const organisation = aggregateNamed<typeof organisationAggregate>('organisation')
export const profile = aggregateNamed<typeof profileAggregate>('profile')
export const ticket = aggregateNamed<typeof ticketAggregate>('ticket')
export const portal = queryNamed<typeof portalQuery>('portal')
