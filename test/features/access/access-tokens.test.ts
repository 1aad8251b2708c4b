// Named tokens, on the state that all members of a cluster share.
import t from 'tap'
import { hashOfToken } from '../../../src/api/access/tokens-api.ts'
import { applyControllerCommand, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { createTokensApi } from '../../../src/features/access/access-tokens.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { required } from '../../support/steering.ts'

/** Each member has its own API; the log takes one command after the other. */
function form(members: number) {
  let state = emptyClusterState
  const clock = createManualClock()
  const api = () =>
    createTokensApi({
      tokens: () => state.tokens,
      controller: {
        async submit(command) {
          await Promise.resolve()
          state = applyControllerCommand(state, command)
        },
      },
      catchUp: async () => {},
      clock,
    })
  return { clock, apis: Array.from({ length: members }, api), one: api(), tokens: () => state.tokens }
}

t.test('a token is its hash for all but its holder, until somebody revokes it', async t => {
  const { one, apis, tokens } = form(1)
  const two = required(apis[0])
  const created = await one.create('billing', { may: ['query balance'], expires: '2999-01-01' })
  t.match(created, { name: 'billing', expires: '2999-01-01T00:00:00.000Z', token: /^glyn_[\w-]{43}$/ })
  t.equal(tokens().get('billing')?.hash, hashOfToken(created.token))
  t.notMatch(JSON.stringify([...tokens()]), created.token)
  t.same((await two.allow('billing', ['metrics', 'query balance'])).may, ['query balance', 'metrics'])
  t.match(await two.list(), [{ name: 'billing', may: ['query balance', 'metrics'] }])
  await two.revoke('billing')
  t.equal(tokens().size, 0)
  await t.rejects(one.revoke('billing'), {
    code: 'ENTITY_NOT_FOUND',
    message: /no token "billing"; existing tokens: none/,
  })
  await t.rejects(one.allow('billing', ['metrics']), { code: 'ENTITY_NOT_FOUND' })
})

t.test('two that want the same name at once: the first one gets it, and the other one is told', async t => {
  const { apis, tokens } = form(2)
  const made = await Promise.allSettled(apis.map(api => api.create('billing', { may: ['metrics'] })))
  const [first, second] = made
  t.match(
    [first, second],
    [{ status: 'fulfilled' }, { status: 'rejected', reason: { message: /"billing" already/ } }],
  )
  if (first?.status === 'fulfilled') t.equal(tokens().get('billing')?.hash, hashOfToken(first.value.token))
})

t.test('the name of a token that has expired can be taken again', async t => {
  const { one: api, clock, tokens } = form(0)
  const expires = new Date(clock.wallTime() + 1000).toISOString()
  const old = await api.create('billing', { may: ['metrics'], expires })
  await t.rejects(api.create('billing', { may: ['status'] }), { message: /"billing" already/ })
  await clock.advance(1001)
  const created = await api.create('billing', { may: ['status'] })
  t.not(created.token, old.token)
  t.match(tokens().get('billing'), { may: ['status'], hash: hashOfToken(created.token) })
})

t.test('what a token cannot be is named', async t => {
  const { one: api } = form(0)
  for (const [given, message] of [
    [{ may: [] }, /may is \[\]; allowed: a list of 1 to 100 permissions/],
    [{ may: ['dance'] }, /the permission is "dance"; allowed: /],
    [{ may: ['metrics'], expires: 'soon' }, /expires is "soon"; allowed: a future time/],
    [{ may: ['metrics'], expires: '2031-02-29' }, /expires is "2031-02-29", a day that does not exist/],
    [{ may: ['metrics'], expires: '1969-01-01' }, /expires is "1969-01-01"; allowed: a future time/],
  ] as const)
    await t.rejects(api.create('a', given), { code: 'INVALID_ARGUMENT', message })
  await t.rejects(api.create('', { may: ['metrics'] }), { message: /the name of the token is ""/ })
})
