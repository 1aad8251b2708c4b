// Tests the rules for users, without a node.

import test from 'node:test'
import { given, givenUser } from 'glyn-node/testing'
import organisation from '../config/aggregates/organisation.ts'
import subscription from '../config/aggregates/subscription.ts'
import ticket from '../config/aggregates/ticket.ts'
import invoices from '../config/queries/invoices.ts'
import portal from '../config/queries/portal.ts'
import users from '../config/users.ts'

const signIn = (sub: string) =>
  givenUser(users, { sub })
    .withState(organisation, 'acme', { members: { ann: 'admin', bob: 'member' } })
    .withState(organisation, 'globex', { members: { gina: 'admin' } })
const ann = signIn('ann')
const bob = signIn('bob')

test('a user reaches only the data of the own organisation', () => {
  ann.may.query(portal, 'overview', { org: 'acme' })
  ann.mayNot.query(portal, 'overview', { org: 'globex' })
  ann.mayNot.query(portal, 'ticket', { org: 'globex', id: 'globex/1' })
  ann.mayNot.query(invoices, 'list', { customer: 'globex' })
  ann.may.execute(ticket, 'acme/1', 'Open')
  ann.mayNot.execute(ticket, 'globex/1', 'Close')
  ann.mayNot.execute(subscription, 'globex', 'Cancel')
})

test('only an administrator manages the subscription, and no user writes invoices', () => {
  ann.may.execute(subscription, 'acme', 'ChangePlan')
  ann.mayNot.execute(subscription, 'acme', 'Bill')
  bob.mayNot.execute(subscription, 'acme', 'ChangePlan')
  bob.mayNot.query(invoices, 'list', { customer: 'acme' })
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
