// Who the users are, and what they may do. Everything that is not listed here is refused.
import { defineUsers } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription from './aggregates/subscription.ts'
import ticket from './aggregates/ticket.ts'
import invoices from './queries/invoices.ts'
import portal from './queries/portal.ts'

export default defineUsers({
  // These stand for your identity provider and your site. `glyn-node dev` needs neither.
  jwt: { issuer: 'https://login.example.org', audience: 'billing' },
  origins: ['https://billing.example.org'],
  claims: z.object({ org: z.string(), role: z.enum(['admin', 'member']) }),
  may: ({ org, role }, allow) => [
    allow.query(portal, 'overview', { org }),
    allow.query(portal, 'ticket', { org }),
    allow.execute(ticket, { within: org }, ['Open', 'Close']),
    role === 'admin' && [
      allow.query(invoices, 'list', { customer: org }),
      // Only the process manager sends `Bill`.
      allow.execute(subscription, org, ['Subscribe', 'ChangePlan', 'Cancel']),
    ],
  ],
})
