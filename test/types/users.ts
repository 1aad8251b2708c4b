// What must compile, and what must not, of the rules for users. `types.system.ts` compiles it.
import { createNode, defineUsers } from 'glyn-node'
import { given, givenUser, withTestProvider } from 'glyn-node/testing'
import { z } from 'zod'
import bankAccount from '../../config/aggregates/bank-account.ts'
import balance from '../../config/queries/balance.ts'
import { same } from './same.ts'

const jwt = { issuer: 'https://login.example.org', audience: 'bank' }

const users = defineUsers({
  jwt,
  claims: z.object({ org: z.string(), teams: z.array(z.string()), role: z.enum(['admin', 'member']) }),
  may(user, allow) {
    same<typeof user.role, 'admin' | 'member'>()
    // @ts-expect-error: the schema has no such claim
    allow.load(bankAccount, user.tenant)
    // @ts-expect-error: there is no such command
    allow.execute(bankAccount, user.org, ['Deposit'])
    // @ts-expect-error: the commands must be listed
    allow.execute(bankAccount, user.org)
    // @ts-expect-error: there is no such question
    allow.query(balance, 'got')
    // @ts-expect-error: the question has no such parameter
    allow.query(balance, 'get', { org: user.org })
    return [
      allow.query(balance, 'get', { id: user.org }),
      allow.query('balance', 'total'),
      allow.events('bank_account', allow.anyId),
      user.teams.map(team => allow.load(bankAccount, { within: team })),
      user.role === 'admin' && allow.execute(bankAccount, { within: user.org }, ['DepositMoney']),
    ]
  },
})

export const withoutClaims = defineUsers({ jwt, may: ({ sub }, allow) => [allow.load(bankAccount, sub)] })
// @ts-expect-error: a permission of an access token is no grant
export const withText = defineUsers({ jwt, may: () => ['load bank_account'] })

export async function inTests(): Promise<void> {
  const ann = givenUser(users, { sub: 'ann' }).may.query(balance, 'get', { id: 'acme' })
  // @ts-expect-error: there is no such command
  ann.mayNot.execute(bankAccount, 'acme/1', 'Deposit')
  given(bankAccount).when({ type: 'DepositMoney', data: { amount: 1 } }, { user: ann.user })
  await createNode({ users: withTestProvider(users).users })
}

export const onlyVisitors = defineUsers({ public: allow => [allow.query(balance, 'get', { id: 'a' })] })
export const issuers: readonly string[] = [users.jwt.issuer, onlyVisitors.jwt.issuer]
export const both = defineUsers({
  jwt,
  claims: z.object({ org: z.string() }),
  public: allow => [allow.query(balance, 'total')],
  may: ({ org }, allow) => [allow.load(bankAccount, org)],
})
// @ts-expect-error: only questions can be public
defineUsers({ public: allow => [allow.load(bankAccount, 'a')] })
// @ts-expect-error: `may` needs a provider
defineUsers({ public: () => [], may: () => [] })
// @ts-expect-error: a visitor is no user for `handle`
givenUser(onlyVisitors, null).may.query(balance, 'get', { id: 'a' }).user
