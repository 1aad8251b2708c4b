// Tests the rules for users, without a node.

import test from 'node:test'
import { given, givenUser } from 'glyn-node/testing'
import organisation from '../config/aggregates/organisation.ts'
import ticket from '../config/aggregates/ticket.ts'
import portal from '../config/queries/portal.ts'
import users from '../config/users.ts'

const signIn = (sub: string) =>
  givenUser(users, { sub })
    .withState(organisation, 'acme', { members: { ann: 'admin', bob: 'member' }, invitations: [] })
    .withState(organisation, 'globex', { members: { gina: 'admin' }, invitations: [] })
const ann = signIn('ann')
const bob = signIn('bob')

test('a user reaches only the data of the own organisation', () => {
  ann.may.query(portal, 'tickets', { org: 'acme' })
  ann.mayNot.query(portal, 'tickets', { org: 'globex' })
  ann.mayNot.query(portal, 'ticket', { org: 'globex', id: 'globex/1' })
  ann.may.execute(ticket, 'acme/1', 'Open')
  ann.mayNot.execute(ticket, 'globex/1', 'Close')
})

test('only an administrator invites, and no user adds a member without an invitation', () => {
  ann.may.execute(organisation, 'acme', 'Invite')
  ann.mayNot.execute(organisation, 'acme', 'Add')
  bob.mayNot.execute(organisation, 'acme', 'Invite')
  bob.mayNot.query(portal, 'invitations', { org: 'acme' })
})

test('only the author or an administrator closes a ticket', () => {
  const closing = (author: string, { user }: typeof ann) =>
    given(ticket, [{ type: 'Opened', data: { org: 'acme', title: 'Help', author } }]).when(
      { type: 'Close', data: {} },
      { user },
    )
  closing('bob', bob).then([{ type: 'Closed', data: {} }])
  closing('ann', bob).thenRejected('not_the_author')
  ann.may.execute(ticket, 'acme/1', 'Resolve')
  bob.mayNot.execute(ticket, 'acme/1', 'Resolve')
})
