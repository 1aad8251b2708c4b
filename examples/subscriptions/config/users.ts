// Who the users are, and what they may do. Everything that is not listed here is refused.
import { defineUsers } from 'glyn-node'
import organisation from './aggregates/organisation.ts'
import profile from './aggregates/profile.ts'
import subscription from './aggregates/subscription.ts'
import ticket from './aggregates/ticket.ts'
import invoices from './queries/invoices.ts'
import portal from './queries/portal.ts'

export default defineUsers({
  // These stand for your identity provider and your site. `glyn-node dev` needs neither.
  jwt: { issuer: 'https://login.example.org', audience: 'billing' },
  origins: ['https://billing.example.org'],
  // Without this, the large requests of a few users could slow other organisations.
  limits: { bytesPerSecond: 32_768 },
  may({ sub }, allow) {
    const member = allow.idsWhere(organisation, ({ members }) => Object.hasOwn(members, sub))
    const admin = allow.idsWhere(organisation, ({ members }) => members[sub] === 'admin')
    return [
      allow.execute(organisation, allow.anyId, ['Create']),
      allow.query(portal, 'organisations', { user: sub }),
      allow.execute(profile, sub, ['SetName', 'Erase']),
      allow.load(profile, sub),

      allow.query(portal, 'overview', { org: member }),
      allow.query(portal, 'members', { org: member }),
      allow.query(portal, 'ticket', { org: member }),
      allow.execute(ticket, { within: member }, ['Open', 'Close']),

      allow.execute(organisation, admin, ['Invite', 'Remove']),
      allow.execute(ticket, { within: admin }, ['Resolve']),
      allow.query(invoices, 'list', { customer: admin }),
      // Only the process manager sends `Bill`.
      allow.execute(subscription, admin, ['Subscribe', 'ChangePlan', 'Cancel']),
    ]
  },
})
