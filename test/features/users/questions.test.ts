// The fixed parameters of a grant hold for the values that the answer receives.
import t from 'tap'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application } from './help-desk.ts'
import { provider, serveUsers } from './served-users.ts'

const node = await startMemoryNode(t, application)
for (const org of ['acme', 'globex'])
  await node.execute('ticket', `${org}/1`, { type: 'Open', data: { text: org } })
await node.query('desk', 'everything', {}, { after: 'now' })
const { ask, follow } = await serveUsers(t, node)
const asAnn = await provider.sign(ann)

/** Asks in all three ways, and returns the answer or the error code of each. */
async function resultsOf(question: string, parameters: unknown, as = asAnn): Promise<string[]> {
  const inUrl = `desk/${question}?parameters=${encodeURIComponent(JSON.stringify(parameters))}`
  const watch = await follow(`GET /v1/watch/${inUrl}`, { as })
  const watched = (await watch.until(/^data: .*\n/m)).replace(/^.*data: (.*?)\n.*$/s, '$1')
  watch.close()
  const texts = [
    (await ask(`GET /v1/queries/${inUrl}`, { as })).text,
    (await ask(`POST /v1/queries/desk/${question}`, { as, body: parameters })).text,
    watched,
  ]
  return [...new Set(texts.map(text => JSON.parse(text).error?.code ?? text))]
}

t.test('fixed parameters must have their values, and the others are free', async t => {
  t.same(await resultsOf('list', { org: 'acme', page: 2 }), ['["acme"]'])
  t.same(await resultsOf('raw', { org: 'acme', x: 1 }), ['{"org":"acme","x":1}'])
  for (const org of ['globex', '*', '', null, undefined, ['acme'], ['acme', 'globex']])
    t.same(await resultsOf('raw', { org }), ['FORBIDDEN'], JSON.stringify(org))
  t.same(await resultsOf('everything', { org: 'acme' }), ['FORBIDDEN'])
  t.equal((await ask('GET /v1/queries/desk/raw?org=acme&parameters[org]=globex', { as: asAnn })).status, 403)
})

t.test('a grant fails if the schema drops or changes a fixed value', async t => {
  t.same(await resultsOf('dropping', { org: 'acme' }, 'master'), ['["acme","globex"]'])
  t.same(await resultsOf('dropping', { org: 'acme' }), ['FORBIDDEN'])
  t.same(await resultsOf('dropping', { org: 'acme', 'glyn.fixed': [{}] }), ['FORBIDDEN'])
  t.same(await resultsOf('lowering', { org: 'acme' }), ['["acme"]'])
  t.same(await resultsOf('lowering', { org: 'ACME' }, await provider.sign({ ...ann, org: 'ACME' })), [
    'FORBIDDEN',
  ])
})

t.test('a user does not share the watch of a caller without that restriction', async t => {
  const unrestricted = await follow('GET /v1/watch/desk/dropping?parameters={"org":"acme"}', { as: 'master' })
  t.match(await unrestricted.until(/globex/), 'globex')
  t.same(await resultsOf('dropping', { org: 'acme' }), ['FORBIDDEN'])
  unrestricted.close()
})

t.test('a number in a URL counts once the schema has converted it', async t => {
  t.match(await ask('GET /v1/queries/desk/floor?floor=7', { as: asAnn }), { status: 200, text: '7' })
  t.equal((await ask('GET /v1/queries/desk/floor?floor=8', { as: asAnn })).status, 403)
})

t.test("a user's watch does not move with the writes of others", async t => {
  const route = 'GET /v1/watch/desk/list?parameters={"org":"acme"}'
  const [user, server] = [await follow(route, { as: asAnn }), await follow(route, { as: 'master' })]
  await node.execute('ticket', 'globex/2', { type: 'Open', data: {} })
  t.match(await server.until(/event: token/), 'event: token')
  await node.execute('ticket', 'acme/2', { type: 'Open', data: { text: 'second' } })
  t.notMatch(await user.until(/second/), 'event: token')
  for (const stream of [user, server]) stream.close()
})
