// Who may do what over HTTP: every route asks, and a token opens what it has a right to.

import { mock } from 'node:test'
import type { FastifyRequest } from 'fastify'
import t, { type Test } from 'tap'
import { operations } from '../../src/api/operations/operations.ts'
import { connect } from '../../src/client/connect.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import type { AccessToken } from '../../src/core/access/rights.ts'
import type { Accepted } from '../../src/core/aggregate/outcome.ts'
import { GlynError } from '../../src/core/errors.ts'
import { type Log, type LogFields, silentLog } from '../../src/core/log.ts'
import { createAudit } from '../../src/server/access/audit.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../support/eventually.ts'
import { type MemoryNode, startMemoryNode } from '../support/memory-node.ts'

const add = { type: 'Add', data: { by: 1 } }

async function serve(
  t: Test,
  { token = 'master', log = silentLog }: { readonly token?: string | null; readonly log?: Log } = {},
) {
  const node = await startMemoryNode(t)
  const tcp = { host: '127.0.0.1', port: 0, ...(token === null ? {} : { token }) }
  const server = await createControlServer({ node, tcp, log })
  t.teardown(() => server.close())
  const url = server.url ?? ''
  const ask = async (
    route: string,
    { as, body, type = 'application/json' }: { as?: string | undefined; body?: string; type?: string } = {},
  ) => {
    const [method = '', path = ''] = route.split(' ')
    const answer = await fetch(url + path, {
      method,
      headers: {
        ...(as === undefined ? {} : { authorization: `Bearer ${as}` }),
        ...(body === undefined ? {} : { 'content-type': type }),
      },
      ...(body === undefined ? {} : { body }),
      signal: AbortSignal.timeout(20_000),
    })
    return { status: answer.status, headers: answer.headers, text: await answer.text() }
  }
  return { node, url, ask }
}

const tokenFor = async (node: MemoryNode, ...may: readonly string[]): Promise<string> =>
  (await node.tokens.create(`holder-${may.join(',')}`.slice(0, 80), { may })).token

/** With something in the place of each parameter, and a body where one is wanted. */
const requestOf = (route: string) => {
  const { body } = operations[route] ?? {}
  return {
    route: route.replace(/:\w+/g, 'x'),
    ...(body === undefined
      ? {}
      : { body: '{}', type: 'lines' in body ? 'application/x-ndjson' : 'application/json' }),
  }
}

t.test('every route wants a token, and a right, but for these', async t => {
  const { node, ask } = await serve(t)
  const nothing = await tokenFor(node, 'sql nothing-that-there-is')
  const open: string[] = []
  const forAny: string[] = []
  for (const route of Object.keys(operations)) {
    const { route: asked, ...request } = requestOf(route)
    // It would say so on a stream that does not end.
    const without = await ask(asked, request)
    if (without.status !== 401) {
      open.push(route)
      continue
    }
    t.match(without.headers.get('www-authenticate'), /^Bearer realm="glyn-node"/, route)
    const { status, text } = await ask(asked, { ...request, as: nothing })
    if (status !== 403) forAny.push(route)
    else t.match(text, /"code":"FORBIDDEN".*glyn-node token allow/, route)
  }
  t.strictSame(open, ['GET /healthz', 'GET /readyz', 'GET /', 'POST /v1/dev/sign-in'])
  t.strictSame(forAny, ['GET /v1/heads', 'GET /openapi.json', 'GET /v1/access'])
})

t.test('a token opens what it has a right to, and events have its name', async t => {
  const { node, ask, url } = await serve(t)
  const { token } = await node.tokens.create('billing', {
    may: ['execute counter/a* Add', 'query sum all', 'load counter'],
  })
  const client = createControlClient({ url, token })
  t.teardown(() => client.close())
  const outcome = await client.execute('counter', 'a', add, { metadata: { user: 'ann', 'glyn.by': 'boss' } })
  t.match(outcome, {
    events: [{ metadata: { user: 'ann', 'glyn.by': 'billing' } }],
  })
  t.match(await client.loadAggregate('counter', 'a'), { sequence: 1 })
  t.match(await client.query('sum', 'all', {}, { after: (outcome as Accepted).token }), [{ id: 'a' }])
  const refused = (missing: string) => ({ code: 'FORBIDDEN', details: { token: 'billing', missing } })
  await t.rejects(client.execute('counter', 'b', add), refused('execute counter/b Add'))
  await t.rejects(client.execute('counter', 'a', { type: 'AddTwice', data: {} }), {
    ...refused('execute counter/a AddTwice'),
    message: /glyn-node token allow billing 'execute counter\/a AddTwice'$/,
  })
  await t.rejects(client.execute('counter', '*', add), {
    code: 'FORBIDDEN',
    details: { token: 'billing', missing: null },
    message: /has no permission for this call. No permission can name exactly this target/,
  })
  await t.rejects(client.query('sum', 'echo', {}), refused('query sum echo'))
  await t.rejects(client.loadEvents('counter', 'a'), refused('events counter/a'))
  await t.rejects(client.publish({ type: 'Refresh', data: {} }), refused('publish Refresh'))
  await t.rejects(client.tokens.create('more', { may: ['*'] }), refused('*'))
  t.equal(node.executed.length, 1)

  const own = await connect(url, { token })
  t.teardown(() => own.close())
  t.match(
    await own.execute('counter', 'a', add),
    { type: 'accepted' },
    'who may not see the status can connect',
  )
  t.match(await ask('GET /metrics', { as: await tokenFor(node, 'metrics') }), {
    status: 200,
    text: /glyn_ready 1/,
  })
  t.match(
    await ask('POST /v1/messages', { as: await tokenFor(node, 'publish Ref*'), body: '{"type":"Refresh"}' }),
    {
      status: 200,
    },
  )
})

t.test(
  'what was changed through another node a moment ago is learned before a caller is refused',
  async t => {
    const { node, ask } = await serve(t)
    // This node learns of a change only when it asks, as a follower that lags does.
    const { accessTokens } = node
    let tokens: ReadonlyMap<string, AccessToken> = new Map()
    let asked = 0
    node.accessTokens = () => tokens
    node.learnAccessTokens = async () => {
      asked += 1
      tokens = accessTokens()
    }
    const as = await tokenFor(node, 'metrics')
    t.match(await ask('GET /metrics', { as }), { status: 200 })
    t.equal(asked, 1)
    const [name = ''] = [...tokens.keys()]
    await node.tokens.allow(name, ['load counter', 'execute counter/a'])
    t.match(await ask('GET /v1/aggregates/counter/a', { as }), { status: 404 }, 'a new right')
    await node.tokens.allow(name, ['execute counter/b'])
    const line = (id: string) =>
      `${JSON.stringify({ type: 'counter', id, command: 'Add', data: { by: 1 } })}\n`
    const lines = { as, type: 'application/x-ndjson', body: line('b') + line('c') + line('c') }
    asked = 0
    const { text } = await ask('POST /v1/batch', lines)
    t.match(text.trim().split('\n').sort(), [/"key":1,"outcome"/, /FORBIDDEN/, /FORBIDDEN/])
    t.equal(asked, 1, 'once for all lines')
    t.match(await ask('GET /metrics', { as: 'other' }), { status: 401 })
    t.match(await ask('GET /metrics', { as: 'master' }), { status: 200 })
    t.equal(asked, 1, 'not for what is no token of the cluster')
    t.match(await ask('GET /metrics', { as: 'glyn_unknown' }), { status: 401 })
    t.equal(asked, 2)
  },
)

t.test('each line of a batch is looked at', async t => {
  const { node, ask } = await serve(t)
  const as = await tokenFor(node, 'execute counter/a', 'append counter/a')
  const lines = (...values: readonly object[]): string =>
    values.map(value => `${JSON.stringify(value)}\n`).join('')
  const type = 'application/x-ndjson'
  const commands = ['a', 'b', 'a'].map(id => ({ type: 'counter', id, command: 'Add', data: { by: 1 } }))
  const answers = (await ask('POST /v1/batch', { as, type, body: lines(...commands) })).text
    .trim()
    .split('\n')
  t.match(answers.sort(), [/"key":1,"outcome"/, /"key":2,"error":{"code":"FORBIDDEN"/, /"key":3,"outcome"/])

  const append = (id: string, expectedSequence: number, metadata: object) => ({
    type: 'counter',
    id,
    expectedSequence,
    commandId: `${id}${expectedSequence}`,
    metadata,
    time: '2026-01-01T00:00:00Z',
    events: [{ type: 'Added', data: { by: 1 } }],
  })
  const ann = { user: 'ann' }
  const byBoss = { user: 'ann', 'glyn.by': 'boss' }
  const appended = await ask('POST /v1/append', {
    as,
    type,
    body: lines(append('b', 0, ann), append('a', 2, ann), append('a', 3, byBoss)),
  })
  t.match(appended.text.trim().split('\n').sort(), [
    /"key":1,"error":{"code":"FORBIDDEN"/,
    /"key":2,"result"/,
    /"key":3,"error":{"code":"FORBIDDEN".*glyn.by.*requires the permission \*/,
  ])
  const by = async (id: string) => (await node.loadEvents('counter', id)).at(-1)?.metadata
  const name = 'holder-execute counter/a,append counter/a'
  t.strictSame(await by('a'), { user: 'ann', 'glyn.by': name })
  await ask('POST /v1/append', { as: 'master', type, body: lines(append('b', 0, byBoss)) })
  t.strictSame(await by('b'), byBoss, 'a history that is moved keeps its names')
  const all = await tokenFor(node, '*')
  await ask('POST /v1/append', { as: all, type, body: lines(append('c', 0, ann), append('d', 0, byBoss)) })
  t.strictSame(await by('c'), { user: 'ann', 'glyn.by': 'holder-*' }, 'who may do everything has a name, too')
  t.strictSame(await by('d'), byBoss)
  const ended = {
    ...append('a', 9, ann),
    events: [{ type: 'glyn.Removed', data: { through: 9, reason: 'ended' } }],
  }
  const { text } = await ask('POST /v1/append', { as, type, body: lines(ended) })
  t.match(text, /"code":"FORBIDDEN".*an event is glyn.Removed/, 'who may append may not remove')
})

t.test('a stream has the events that its reader may see, and ends with the token', async t => {
  const { node, ask, url } = await serve(t)
  for (const id of ['a', 'b', 'a']) await node.execute('counter', id, add)
  const as = await tokenFor(node, 'events counter/a')
  const idsOf = (text: string): readonly string[] =>
    [...text.matchAll(/"id":"(counter\/.*?)"/g)].map(([, id]) => id ?? '')
  const { text } = await ask('GET /v1/events?until=now', { as })
  t.strictSame(idsOf(text), ['counter/a/1', 'counter/a/2'])
  t.match(text, /event: end/)
  t.match(await ask('GET /v1/events?until=now&aggregateType=other', { as }), {
    status: 403,
    text: /events other\/\*/,
  })
  t.match(await ask('GET /v1/events?until=now&aggregateType=counter&aggregateId=b', { as }), { status: 403 })
  t.strictSame(
    idsOf((await ask('GET /v1/events?until=now', { as: await tokenFor(node, 'events') })).text).length,
    3,
  )

  const signal = AbortSignal.timeout(20_000)
  const open = await fetch(`${url}/v1/events`, { headers: { authorization: `Bearer ${as}` }, signal })
  await node.tokens.revoke('holder-events counter/a')
  t.equal(open.status, 200)
  t.notMatch(await open.text(), /event: end/, 'it ends, and is not at its end')
  t.match(await ask('GET /v1/events', { as }), { status: 401 })
})

t.test('who creates a consumer may read all that it gets, or operates the cluster', async t => {
  const { node, ask } = await serve(t)
  const as = await tokenFor(node, 'consume mail', 'events counter')
  const create = (aggregateTypes: readonly string[] | undefined, name = 'mail', token = as) =>
    ask(`PUT /v1/consumers/${name}`, { as: token, body: JSON.stringify({ filter: { aggregateTypes } }) })
  t.match(await create(['counter']), { status: 200 })
  t.match(await create(['counter', 'person']), { status: 403, text: /"missing":"events person\/\*"/ })
  t.match(await create(undefined), { status: 403, text: /"missing":"events"/ })
  t.match(await create([]), { status: 403 })
  t.match(await create(['counter'], 'other'), { status: 403, text: /"missing":"consume other"/ })
  await node.consumers.remove('mail')
  t.match(await create(undefined, 'mail', await tokenFor(node, 'operate')), { status: 200 })
})

t.test('a token expires', async t => {
  const { node, ask, url } = await serve(t)
  const expiresMs = Date.now() + 3_600_000
  const expires = new Date(expiresMs).toISOString()
  const { token: as } = await node.tokens.create('short', { may: ['events'], expires })
  const signal = AbortSignal.timeout(20_000)
  const stream = await fetch(`${url}/v1/events`, { headers: { authorization: `Bearer ${as}` }, signal })
  t.equal(stream.status, 200)
  mock.timers.enable({ apis: ['Date'], now: expiresMs + 1 })
  t.teardown(() => mock.timers.reset())
  await t.resolves(stream.text(), 'the stream ends')
  t.match(await ask('GET /v1/events', { as }), { status: 401, text: /"short\\" expired at/ })
  await node.tokens.create('short', { may: ['events'] })
  t.match(await ask('GET /v1/events', { as }), { status: 401 }, 'the next one of that name is another one')
})

t.test(
  'a node without a token of its own lets in whoever is there, and a named one as what it may do',
  async t => {
    const { node, ask } = await serve(t, { token: null })
    const as = await tokenFor(node, 'metrics')
    t.match(await ask('GET /v1/cluster'), { status: 200 })
    t.match(await ask('GET /v1/cluster', { as: 'of another program' }), { status: 200 })
    t.match(await ask('GET /v1/cluster', { as }), { status: 403 })
    await node.tokens.revoke('holder-metrics')
    t.match(await ask('GET /v1/cluster', { as }), { status: 401 })
  },
)

t.test('a body of another type is refused, with the header that it needs', async t => {
  const { node, ask } = await serve(t, { token: null })
  const form = 'application/x-www-form-urlencoded'
  const body = '{"command":"Add","data":{"by":1}}'
  t.match(await ask('POST /v1/aggregates/counter/a/commands', { body, type: form }), {
    status: 415,
    text: /"code":"INVALID_ARGUMENT".*content-type is .*urlencoded.*allowed here: application\/json/,
  })
  const line = `{"type":"counter","id":"a",${body.slice(1)}\n`
  t.match(await ask('POST /v1/batch', { body: line }), {
    status: 415,
    text: /allowed here: application\/x-ndjson/,
  })
  t.match(await ask('DELETE /v1/leave', { body: 'x=1', type: form }), { status: 415, text: /content-type/ })
  t.match(await ask('POST /v1/queries/sum/all'), { status: 200 }, 'without a body')
  t.equal(node.executed.length, 0)
})

t.test('the log says who did what cannot be undone, and who was refused, now and then', async t => {
  const lines: { readonly fields: LogFields; readonly text: string }[] = []
  const log: Log = { ...silentLog, warn: (fields, text) => void lines.push({ fields, text }) }
  const { node, ask } = await serve(t, { log })
  const body = '{"subject":"ann@example.org","force":true}'
  await node.addMember('12D3KooWOld', 'old')
  const as = await tokenFor(node, 'forget')
  await ask('POST /v1/subjects/forget', { as, body })
  await ask('POST /v1/tokens', { as: 'master', body: '{"name":"new","may":["metrics"]}' })
  await ask('DELETE /v1/members/12D3KooWOld', { as: 'master' })
  await eventually(
    () => lines.length === 3,
    () => `three lines: ${JSON.stringify(lines)}`,
  )
  t.match(lines, [
    { fields: { audit: 'forgetSubject', caller: 'holder-forget', status: 200 } },
    { fields: { audit: 'createToken', caller: 'the token of the node', name: 'new', may: ['metrics'] } },
    {
      fields: { audit: 'removeMember', peerId: '12D3KooWOld' },
      text: /^audit: the token of the node called removeMember, with status 200$/,
    },
  ])
  t.notMatch(JSON.stringify(lines), /ann@|glyn_/, 'no subject and no token')
  lines.length = 0
  for (let n = 0; n < 5; n += 1) await ask('GET /v1/cluster', { as })
  await ask('GET /v1/cluster', { as: 'wrong' })
  await ask('GET /v1/queries')
  t.match(lines, [
    { fields: { audit: 'refused', caller: 'holder-forget', code: 'FORBIDDEN', route: 'GET /v1/cluster' } },
    { fields: { audit: 'refused', caller: 'an unauthenticated caller', code: 'UNAUTHORIZED' } },
  ])
})

t.test('the log names also who hangs up before the answer', async t => {
  const lines: { readonly fields: LogFields; readonly text: string }[] = []
  const write = (fields: LogFields, text: string): void => void lines.push({ fields, text })
  const node = await startMemoryNode(t)
  const hangUp = new AbortController()
  const { forget } = node
  const forgetting = Promise.withResolvers<unknown>()
  node.forget = async (subject, options) => {
    hangUp.abort()
    await eventually(() => lines.length === 2, 'two lines')
    return await forget(subject, options).finally(() => forgetting.resolve(subject))
  }
  const tcp = { host: '127.0.0.1', port: 0 }
  const log = { ...silentLog, info: write, warn: write }
  const server = await createControlServer({ node, tcp, log, accessLog: true })
  t.teardown(() => server.close())
  const { signal } = hangUp
  const headers = { 'content-type': 'application/json' }
  const call = { method: 'POST', headers, body: '{"subject":"ann"}', signal }
  await t.rejects(fetch(`${server.url}/v1/subjects/forget`, call), { name: 'AbortError' })
  await forgetting.promise
  t.match(
    lines.map(({ fields, text }) => [fields['status'], text]),
    [
      [null, 'http: POST /v1/subjects/forget got no response: the caller disconnected'],
      [null, 'audit: a local caller called forgetSubject, and disconnected before the response'],
    ],
  )
})

t.test('who is refused again and again has a line after a minute, two, four, up to an hour', async t => {
  const said: string[] = []
  const hours = 24
  let now = 0
  const audit = createAudit({ ...silentLog, warn: (_, text) => void said.push(text) }, () => now)
  const requestFrom = (remoteAddress: string) =>
    ({ method: 'GET', routeOptions: {}, raw: { socket: { remoteAddress } } }) as unknown as FastifyRequest
  const error = new GlynError('UNAUTHORIZED', 'no token')
  for (; now < hours * 3_600_000; now += 1000) audit.refused(requestFrom('10.0.0.9'), error)
  t.ok(said.length > hours && said.length < hours + 10, `${said.length} lines for 86 400 calls`)
  t.match(said.slice(0, 3), [
    /was refused: no token$/,
    /refused \(and 59 more times since the last report\):/,
    /and 119 more times/,
  ])
  audit.refused(requestFrom('10.0.0.10'), error)
  t.match(said.at(-1), /was refused: no token$/, 'another one has lines of its own')
})

t.test(
  'a token that is revoked and created again under the same name accepts only its new secret',
  async t => {
    const { node, ask } = await serve(t)
    const statusWith = async (as: string): Promise<number> => (await ask('GET /metrics', { as })).status
    const { token: first } = await node.tokens.create('monitor', { may: ['metrics'] })
    t.equal(await statusWith(first), 200)
    await node.tokens.revoke('monitor')
    const { token: second } = await node.tokens.create('monitor', { may: ['forget'] })
    t.equal(await statusWith(first), 401)
    t.equal(await statusWith(second), 403)
    await node.tokens.allow('monitor', ['metrics'])
    t.equal(await statusWith(second), 200)
  },
)

t.test('the path decides which aggregate a call is about, whatever the body says', async t => {
  const { node, ask } = await serve(t)
  const as = await tokenFor(node, 'execute counter/mine')
  const body = JSON.stringify({ command: 'Add', type: 'counter', id: 'mine' })
  t.equal((await ask('POST /v1/aggregates/counter/other/commands', { as, body })).status, 403)
})

t.test('a caller can ask what it may do', async t => {
  const { node, ask } = await serve(t)
  const token = await tokenFor(node, 'operate', 'events order/*')
  const { text } = await ask('GET /v1/access', { as: token })
  t.match(JSON.parse(text), { may: ['operate', 'events order/*'] })
  t.same(new Set(JSON.parse(text).verbs), new Set(['operate', 'status', 'metrics', 'events']))
  t.match(JSON.parse((await ask('GET /v1/access', { as: 'master' })).text), { name: null, may: ['*'] })
})

t.test('an address with a name that is too long is refused with the reason', async t => {
  const { ask } = await serve(t)
  const { status, text } = await ask(`GET /v1/aggregates/counter/${'a'.repeat(3000)}`, { as: 'master' })
  t.equal(status, 400)
  t.match(JSON.parse(text), { error: { code: 'INVALID_ARGUMENT', message: /too long; allowed: 256 bytes/ } })
})

t.test(
  'releasing an aggregate from the quarantine of lost events needs the permission to operate',
  async t => {
    const { node, ask } = await serve(t)
    const statusWith = async (...may: string[]): Promise<number> => {
      const request = { as: await tokenFor(node, ...may), body: '{"command":"glyn.AcceptLoss","data":{}}' }
      return (await ask('POST /v1/aggregates/counter/a/commands', request)).status
    }
    t.equal(await statusWith('execute counter/*'), 403)
    t.not(await statusWith('execute counter/*', 'operate'), 403)
  },
)
