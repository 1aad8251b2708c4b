// Who the users are, and what they may do. Everything that is not listed here is refused.
import { defineUsers } from 'glyn-node'
import { billingGrants } from './_billing-grants.ts' // billing demo
import { provider } from './_provider.ts'
import organisation from './aggregates/organisation.ts'
import profile from './aggregates/profile.ts'
import ticket from './aggregates/ticket.ts'
import portal from './queries/portal.ts'

export default defineUsers({
  jwt: { issuer: provider.issuer, audience: provider.audience, audienceClaim: provider.audienceClaim },
  limits: {
    // Without this, the large requests of a few users could slow other organisations.
    bytesPerSecond: 32_768,
    // A tab watches up to 32 answers, and a user may have a dozen tabs.
    watches: 400,
  },
  may({ sub }, allow) {
    const member = allow.idsWhere(organisation, ({ members }) => Object.hasOwn(members, sub))
    const admin = allow.idsWhere(organisation, ({ members }) => members[sub] === 'admin')
    return [
      allow.execute(organisation, allow.anyId, ['Create', 'Accept']),
      allow.query(portal, 'organisations', { user: sub }),
      allow.query(portal, 'profile', { user: sub }),
      allow.execute(profile, sub, ['SetName', 'Erase']),
      allow.load(profile, sub),

      allow.query(portal, 'tickets', { org: member }),
      allow.query(portal, 'members', { org: member }),
      allow.query(portal, 'ticket', { org: member }),
      allow.query(portal, 'export', { org: member }),
      allow.execute(ticket, { within: member }, ['Open', 'Close']),

      allow.execute(organisation, admin, ['Invite', 'Revoke', 'Remove']),
      allow.query(portal, 'invitations', { org: admin }),
      allow.execute(ticket, { within: admin }, ['Resolve']),
      billingGrants(allow, { member, admin }), // billing demo
    ]
  },
})
