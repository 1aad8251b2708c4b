// Every route for users applies the grants that depend on a state. The server runs on a query node, one of three members.
import t from 'tap'
import { operations } from '../../../src/api/operations/operations.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { memberRules, setMembers, withMembers } from './organisations.ts'
import { provider, serveUsers } from './served-users.ts'

const node = await startMemoryNode(t, withMembers)
await node.addMember('12D3KooWSecond', 'second')
const entry = await node.addMember('12D3KooWThird', 'third')
const { follow, send, ask, advance } = await serveUsers(t, entry, { claims: undefined, may: memberRules.may })
const as = await provider.sign({ sub: 'ann' })
const open = { command: 'Open', data: { text: 'secret' } }
const listed = { type: 'ticket', id: 'acme/1', ...open }
const parameters = '{"org":"acme"}'
const streams = {
  [`GET /v1/watch/desk/list?parameters=${parameters}`]: {},
  'POST /v1/watches': { body: { watches: [{ name: 'desk', question: 'list', parameters }] } },
  'GET /v1/events?aggregateType=ticket&aggregateId=acme/1': {},
}
const requests = Object.entries({
  'POST /v1/aggregates/ticket/acme%2F1/commands': { body: open },
  'POST /v1/commands': { body: { commands: [listed] } },
  'POST /v1/batch': { lines: [listed] },
  'GET /v1/aggregates/ticket/acme%2F1?at=1': {},
  'GET /v1/aggregates/ticket/acme%2F1/events': {},
  'GET /v1/queries/desk/list?org=acme&after=now': {},
  'POST /v1/queries/desk/list': { body: { org: 'acme' } },
  ...streams,
})

t.test('a member may use every route, and a removal ends the open streams', async t => {
  t.equal(requests.length, Object.values(operations).filter(({ isForUsers }) => isForUsers).length)
  await setMembers(node, 'acme', { ann: 'admin' })
  const opened = []
  for (const [route, sent] of requests) {
    const response = await follow(route, { as, ...sent })
    t.match(await response.until(/secret/), 'secret', route)
    if (route in streams) opened.push(response)
  }
  await setMembers(node, 'acme', { hidden: 'admin' })
  await advance(1400)
  for (const stream of opened) t.match(await stream.until('end'), 'FORBIDDEN')
  for (const [route, sent] of requests) {
    const { text } = await ask(route, { as, ...sent })
    t.match(text, 'FORBIDDEN', route)
    t.notMatch(text, /secret|hidden|accepted/)
  }
})

t.test('a member who may not read events gets none, and a state that cannot be loaded gives 503', async t => {
  await setMembers(node, 'globex', { ann: 'member' })
  t.same((await send(as, 'ticket/globex/1', 'Open')).json.events, [])
  t.equal((await ask('GET /v1/aggregates/ticket/globex%2F1', { as })).status, 200)
  t.equal((await ask('GET /v1/aggregates/ticket/globex%2F1?at=1', { as })).status, 403)
  await setMembers(node, 'broken', { ann: 'admin' }, { isBroken: true })
  t.match(await send(as, 'ticket/broken/1', 'Open'), {
    status: 503,
    text: /the request failed on the server/,
  })
})

t.test('requests that wait while their member is removed are refused', async t => {
  const [asked, released] = [Promise.withResolvers(), Promise.withResolvers()]
  let queued = Promise.withResolvers()
  const slow = {
    ...entry,
    queryJson: async (...call) => {
      asked.resolve()
      await released.promise
      return await entry.queryJson(...call)
    },
  }
  // The condition runs when a request is admitted, just before it waits for its turn.
  const may = (user, allow) =>
    memberRules.may(user, {
      ...allow,
      idsWhere: (type, holds) =>
        allow.idsWhere(type, state => {
          queued.resolve()
          return holds(state)
        }),
    })
  const served = await serveUsers(t, slow, { claims: undefined, may, limits: { concurrentRequests: 1 } })
  await setMembers(node, 'initech', { ann: 'admin' })
  const question = served.ask('GET /v1/queries/desk/list?org=initech', { as })
  await asked.promise
  queued = Promise.withResolvers()
  const command = served.send(as, 'ticket/initech/1', 'Open')
  await queued.promise
  await setMembers(node, 'initech', {})
  await served.advance(2000)
  released.resolve()
  t.match(await Promise.all([question, command]), [{ status: 403 }, { status: 403 }])
})
