// The commands of users: their ids, their metadata and their replies.
import t from 'tap'
import { isSentByNodes } from '../../../src/core/aggregate/system-types.ts'
import { signed, unnamed } from '../../../src/server/access/callers.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application, bob, eve, issuer } from './help-desk.ts'
import { provider, serveUsers } from './served-users.ts'

const node = await startMemoryNode(t, application)
const { ask, send, logged } = await serveUsers(t, node)
const [asAnn = '', asBob = '', asEve = ''] = await Promise.all(
  [ann, bob, eve].map(user => provider.sign(user)),
)

t.test('command ids belong to their user, and survive the renewal of the JWT', async t => {
  const first = { commandId: 'c-1', data: { text: 'by ann' } }
  const sent = await send(asAnn, 'ticket/acme/ids', 'Open', first)
  t.match(sent.json, { commandId: /^c-1$/, replayed: false, events: [{ commandId: /^c-1$/ }] })
  const renewed = await provider.sign({ ...ann, jti: 'renewed' })
  t.match((await send(renewed, 'ticket/acme/ids', 'Open', first)).json, { replayed: true, sequence: 1 })
  t.match((await send(asBob, 'ticket/acme/ids', 'Open', first)).json, { replayed: false, sequence: 2 })
  t.match((await send('master', 'ticket/acme/ids', 'Open', first)).json, { replayed: false, sequence: 3 })
  t.match((await send(asAnn, 'ticket/acme/ids', 'Refuse', { commandId: 'c-2' })).json, { commandId: /^c-2$/ })

  const [{ commandId }] = await node.loadEvents('ticket', 'acme/ids')
  t.match(commandId, /^glyn:user\/[\w-]{22}\/c-1$/)
  t.notOk(isSentByNodes(commandId))
  t.equal((await send('master', 'ticket/acme/ids', 'Open', { commandId })).status, 400)
  await t.rejects(node.execute('ticket', 'acme/ids', { type: 'Open', data: {} }, { commandId }), /glyn:/)
  t.match((await send(asBob, 'ticket/acme/ids', 'Open', { commandId })).json, {
    replayed: false,
    sequence: 4,
  })
  const { token } = await node.tokens.create('importer', { may: ['append'] })
  const line = { type: 'ticket', id: 'acme/2', expectedSequence: 0, commandId, time: '2026-01-01T00:00:00Z' }
  const appended = await ask('POST /v1/append', {
    as: token,
    lines: [{ ...line, events: [{ type: 'Written' }] }],
  })
  t.match(appended.json, [{ error: { code: 'FORBIDDEN' } }])

  t.equal((await send(asAnn, 'ticket/acme/ids', 'Open', { commandId: 'x'.repeat(200) })).status, 200)
  t.match(
    (await send(asAnn, 'ticket/acme/ids', 'Open', { commandId: 'x'.repeat(201) })).text,
    'for a user: 200',
  )
})

t.test('the same subject of another issuer has other command ids', async t => {
  const development = await serveUsers(t, node, { server: { users: 'development' } })
  const { jwt } = (await development.ask('POST /v1/dev/sign-in', { body: { subject: 'ann', claims: ann } }))
    .json
  for (const as of [asAnn, jwt])
    t.match((await development.send(as, 'ticket/acme/issuers', 'Open', { commandId: 'c' })).json, {
      replayed: false,
    })
})

t.test('a batch keeps the order of its commands, and the ids that were sent', async t => {
  const lines = ['a', 'b', 'c'].map(commandId => ({
    type: 'ticket',
    id: 'acme/batch',
    command: 'Open',
    commandId,
  }))
  const { json } = await ask('POST /v1/batch', { as: asAnn, lines })
  t.same(json.map(({ outcome }) => `${outcome.commandId} ${outcome.sequence}`).sort(), ['a 1', 'b 2', 'c 3'])
})

t.test('events name their user, and only that user is passed to handle', async t => {
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
  const body = { command: 'Open', metadata: { 'glyn.by': 'root' } }
  await ask('POST /v1/aggregates/ticket/acme%2Fwho/commands', { as: asBob, body, headers: { traceparent } })
  const [event] = await node.loadEvents('ticket', 'acme/who')
  t.same(event.metadata, { 'glyn.by': 'glyn:user/bob' })
  t.same(event.data.user, { subject: 'bob', issuer, claims: { org: 'acme', role: 'member' } })
  t.match((await send(asAnn, 'ticket/acme/who', 'Edit')).json, { code: 'not_author' })
  t.match((await send(asBob, 'ticket/acme/who', 'Edit')).json, { type: 'accepted' })
  // A process manager sends its commands with the metadata of the user's event.
  const inherited = { metadata: event.metadata, user: event.data.user }
  t.match(await node.execute('ticket', 'acme/who', { type: 'Edit', data: {} }, inherited), {
    code: 'not_author',
  })
  t.equal((await send(asBob, 'ticket/acme/who', 'Edit', { user: event.data.user })).status, 400)
})

t.test('no access token passes as a user', async t => {
  await t.rejects(node.tokens.create('glyn:user/bob', { may: ['execute'] }), /marks users/)
  t.same(signed({}, { ...unnamed(''), name: 'glyn:user/bob' }), { 'glyn.by': 'token:glyn:user/bob' })
  t.same(signed({}, { ...unnamed(''), name: 'glyn:route/pay' }), { 'glyn.by': 'token:glyn:route/pay' })
})

t.test('a user can set neither metadata nor a condition on other aggregates', async t => {
  for (const fields of [
    { metadata: { tenant: 'globex' } },
    { metadata: { 'glyn.causationId': 'ticket/globex/1/1' } },
    { unless: { after: '' } },
  ])
    t.equal((await send(asAnn, 'ticket/acme/meta', 'Open', fields)).status, 403, JSON.stringify(fields))
  t.same(await node.loadEvents('ticket', 'acme/meta'), [])
})

t.test('an outcome has events, and a past state is shown, only if the user may read the events', async t => {
  t.equal((await send(asAnn, 'ticket/acme/seen', 'Open')).json.events.length, 1)
  const { json } = await send(asBob, 'ticket/acme/seen', 'Open')
  t.same([json.events, json.sequence], [[], 2])
  const statusOf = async (as: string, rest: string) =>
    (await ask(`GET /v1/aggregates/ticket/acme%2Fseen${rest}`, { as })).status
  t.same(
    [await statusOf(asBob, ''), await statusOf(asBob, '?at=1'), await statusOf(asAnn, '?at=1')],
    [200, 403, 200],
  )
  t.equal(await statusOf(asBob, '/events'), 403)
  t.equal((await send(asAnn, 'ticket/acme/seen', 'Purge')).status, 403, 'the command is not listed')
})

t.test("the application's rejections are passed on, and ours name no other aggregate", async t => {
  t.match(await send(asBob, 'ticket/acme/1', 'Refuse'), {
    status: 422,
    json: { code: 'closed', message: 'the help desk is closed', details: { until: 'Monday' } },
  })
  await send(asAnn, 'handle/acme/hidden', 'Take', { data: { name: 'support' } })
  const taken = await send(asEve, 'handle/globex/1', 'Take', { data: { name: 'support' } })
  t.equal(taken.json.code, 'claimed')
  const listing = await send(asEve, 'handle/globex/1', 'glyn.Claim')
  t.equal(listing.status, 403, 'this command would list the holders')

  await send(asAnn, 'ticket/acme/hidden', 'Open', { commandId: 'twice' })
  const link = { data: { to: 'acme/hidden' } }
  const used = await send(asAnn, 'ticket/acme/linking', 'Link', { ...link, commandId: 'twice' })
  t.match(used.json.error, { code: 'INVALID_ARGUMENT', message: /^the command id twice is in use/ })
  await node.deleteAggregate('ticket', 'acme/hidden')
  const ended = await send(asAnn, 'ticket/acme/linking', 'Link', link)
  t.equal(ended.json.error.code, 'AGGREGATE_ENDED')
  for (const { text } of [taken, used, ended]) t.notMatch(text, 'hidden')
})

t.test('internal errors give a code and a request id, on every route', async t => {
  const crash = { type: 'ticket', id: 'acme/1', command: 'Crash' }
  const responses = {
    AGGREGATE_FAILED: [
      await send(asAnn, 'ticket/acme/1', 'Crash'),
      await ask('POST /v1/commands', { as: asAnn, body: { commands: [crash] } }),
      await ask('POST /v1/batch', { as: asAnn, lines: [crash] }),
    ],
    QUERY_FAILED: [await ask('GET /v1/queries/desk/broken?org=acme', { as: asAnn })],
    // Its message lists all types.
    UNKNOWN_AGGREGATE_TYPE: [await send(asAnn, 'unloaded/acme/1', 'Open')],
  }
  for (const [code, list] of Object.entries(responses))
    for (const { json, text, headers } of list) {
      const requestId = headers.get('x-request-id') ?? ''
      t.match([json].flat()[0].error, { code, details: { requestId } })
      t.notMatch(text, /hunter2|handle/)
      t.ok(
        logged.some(line => line.includes(requestId) && /hunter2|handle/.test(line)),
        'the log has the message',
      )
    }
  t.match((await send('master', 'ticket/acme/1', 'Crash')).text, 'hunter2')
})

t.test('under dev, a user also gets the real error, with its file and line', async t => {
  const development = await serveUsers(t, node, { server: { users: 'development' } })
  for (const { json } of [
    await development.send(asAnn, 'ticket/acme/1', 'Crash'),
    await development.ask('GET /v1/queries/desk/broken?org=acme', { as: asAnn }),
  ])
    t.match(json.error.message, /Only dev shows the cause: .* threw: .*\(help-desk\.ts:\d+\)$/)
})
