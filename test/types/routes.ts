// What must compile, and what must not, of a route. `types.system.ts` compiles it.
import { defineRoute, type User } from 'glyn-node'
import { createTestCluster } from 'glyn-node/testing'
import bankAccount from '../../config/aggregates/bank-account.ts'
import balance from '../../config/queries/balance.ts'
import { same } from './same.ts'

const forUsers = defineRoute({
  path: '/accounts/:id/files/*',
  access: 'users',
  async handle(_request, { params, user, execute, query }) {
    same<keyof typeof params, 'id' | '*'>()
    same<typeof user, User>()
    // @ts-expect-error: there is no such command
    await execute(bankAccount, params.id, { type: 'Deposit', data: { amount: 1 } })
    return Response.json(await query(balance, 'get', { id: params.id }))
  },
})

const forAnyone = defineRoute({
  path: '/webhook',
  access: 'anyone',
  async handle(_request, { user, asApplication }) {
    same<typeof user, User | undefined>()
    // @ts-expect-error: a route reaches no administration
    await asApplication.forget('ann')
    return Response.json((await asApplication.loadAggregate(bankAccount, 'a')).state.balance)
  },
})

// @ts-expect-error: `access` has no default
defineRoute({ path: '/open', handle: () => new Response() })

const cluster = await createTestCluster({ routes: { forUsers, forAnyone } })
await cluster.fetch('/webhook', { method: 'POST', user: { sub: 'ann', org: 'acme' } })
