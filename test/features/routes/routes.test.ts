// Routes in a test cluster: matching, the context and its rules, the limits, and what a visitor learns of a failure.
import { createHash } from 'node:crypto'
import t from 'tap'
import { defineRoute, GlynError } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { ann, application, bob, desk, rules, ticket } from '../users/help-desk.ts'

const open = { type: 'Open', data: { text: 'hello' } }
// A request that held the user's only turn would block its own calls.
const users = { ...rules, limits: { concurrentRequests: 1 } }
const route = (path, handle, fields = {}) => defineRoute({ path, access: 'anyone', handle, ...fields })
const ok = () => new Response('ok')
const post = body => ({ method: 'POST', body, duplex: 'half' })

async function start(t, routes, options = {}) {
  const cluster = await createTestCluster({ ...application, users, partitions: 1, routes, ...options })
  t.teardown(() => cluster.close())
  const status = async (path, init) => (await cluster.fetch(path, init)).status
  const text = async (path, init) => await (await cluster.fetch(path, init)).text()
  return { cluster, status, text, log: () => cluster.logs.join('\n') }
}

t.test('a malformed definition is refused with the field and what is allowed', async t => {
  const refuses = (fields, message) => t.throws(() => route('/a', ok, fields), { message })
  refuses({ access: undefined }, /access is missing; allowed: 'users'/)
  refuses({ method: 'post' }, /method is "post"; allowed: GET/)
  refuses({ method: [] }, /method is/)
  refuses({ handle: 1 }, /handle is 1/)
  refuses({ timeout: 5 }, /Did you mean timeoutMs\?/)
  refuses({ maxBodyBytes: '1mb' }, /maxBodyBytes is "1mb"; allowed: a positive whole number/)
  refuses({ path: '/:id/:id' }, /a different name for each parameter/)
  for (const path of ['/v1', '/v1/*', '/readyz']) refuses({ path }, /outside \/v1/)
  for (const path of ['', 'a', '/a//b', '/*/a', '/a*', '/a?b', '/a/..', '/:', '/:a.csv'])
    refuses({ path }, /a path such as/)
})

t.test('routes that one request could match are refused by name', async t => {
  for (const [first, second] of [
    ['/a/:id', '/a/new'],
    ['/a/*', '/a'],
    ['/:x/b', '/a/:y'],
  ])
    await t.rejects(createTestCluster({ routes: { one: route(first, ok), two: route(second, ok) } }), {
      message: `one: its path ${first} overlaps ${second} in two.`,
    })
})

t.test('a request reaches the route of its method and path, with its raw body', async t => {
  const params = (_request, context) => Response.json(context.params)
  const { cluster, status, text } = await start(t, {
    read: route('/items/:id', params, { method: 'GET' }),
    write: route('/items/:id', async request => new Response(await request.bytes()), { method: ['PUT'] }),
    app: route('/app/*', params),
    cookies: route('/cookies', request => {
      const headers = new Headers({ connection: 'close', 'x-seen': request.headers.get('x-sent') })
      for (const cookie of ['a=1', 'b=2']) headers.append('set-cookie', cookie)
      return new Response(null, { status: 204, headers })
    }),
  })
  t.equal(await text('/items/acme%2F1?page=2'), '{"id":"acme/1"}')
  t.same([await text('/app'), await text('/app/a/b')], ['{"*":""}', '{"*":"a/b"}'])
  t.same(
    [await status('/items/1', { method: 'HEAD' }), await text('/items/1', { method: 'HEAD' })],
    [200, ''],
  )
  const bytes = Uint8Array.of(0xff, 0, 0xef, 0xbb, 0xbf)
  t.same(await (await cluster.fetch('/items/1', { method: 'PUT', body: bytes })).bytes(), bytes)
  const wrong = await cluster.fetch('/items/1', { method: 'DELETE' })
  t.same([wrong.status, wrong.headers.get('allow')], [405, 'GET, HEAD, PUT'])
  for (const path of ['/items', '/items/', '/items/1/2', '/items/%zz']) t.equal(await status(path), 404, path)
  const { headers } = await cluster.fetch('/cookies', { headers: { 'x-sent': 'yes' } })
  t.same([...headers].flat(), ['set-cookie', 'a=1', 'set-cookie', 'b=2', 'x-seen', 'yes'])
})

t.test('no parameter can lead out of a folder', async t => {
  const params = (_request, context) => Response.json(context.params)
  const { status, text } = await start(t, {
    file: route('/files/:name', params),
    app: route('/app/*', params),
  })
  for (const name of ['..%2Fkeys.db', '%2E%2E%2fa', 'a%2F..%2F..%2Fb', 'a%2F..', '..%5Ckeys.db'])
    t.same([await status(`/files/${name}`), await status(`/app/a/${name}`)], [404, 404], name)
  for (const name of ['a..b', '..a/b..', '/a/.../b', './a'])
    t.same(JSON.parse(await text(`/files/${encodeURIComponent(name)}`)), { name })
})

t.test('the context acts as the user, or as the application where it says so', async t => {
  const calls = async (request, context) => {
    const [who, name, ...input] = await request.json()
    return Response.json(await (who === 'user' ? context : context.asApplication)[name](...input))
  }
  const { cluster, status, text, log } = await start(t, {
    calls: route('/calls', calls),
    me: route('/me', (_request, { user }) => Response.json(user), { access: 'users' }),
    typed: route('/typed', async (_request, { execute, query }) => {
      const { token } = await execute(ticket, 'acme/2', open)
      return Response.json(await query(desk, 'list', { org: 'acme' }, { after: token }))
    }),
  })
  const call = async (user, ...input) => {
    const response = await cluster.fetch('/calls', { user, ...post(JSON.stringify(input)) })
    return response.ok ? await response.json() : response.status
  }
  t.equal(await status('/me'), 401)
  t.match(JSON.parse(await text('/me', { user: ann })), { subject: 'ann', claims: { org: 'acme' } })
  t.match(await call(ann, 'user', 'execute', 'ticket', 'acme/1', open, { commandId: 'c' }), {
    commandId: 'c',
    events: [{ data: { user: { subject: 'ann' } }, metadata: { 'glyn.by': 'glyn:user/ann' } }],
  })
  t.equal(await text('/typed', { user: bob }), '["hello","hello"]')
  t.match(await call(bob, 'user', 'loadAggregate', 'ticket', 'acme/1'), { sequence: 1 })
  for (const input of [
    ['execute', 'ticket', 'globex/1', open],
    ['execute', 'ticket', 'acme/1', open, { metadata: { a: 'b' } }],
    ['query', 'desk', 'list', { org: 'globex' }],
    ['query', 'desk', 'dropping', { org: 'acme' }],
    ['loadAggregate', 'ticket', 'globex/1'],
    ['loadAggregate', 'ticket', 'acme/1', { at: 1 }],
  ])
    t.same([await call(bob, 'user', ...input), await call(undefined, 'user', ...input)], [403, 401])
  t.match(log(), 'To act without a user, call asApplication.query')

  const metadata = { source: 'provider', 'glyn.by': 'glyn:user/ann' }
  const { events } = await call(ann, 'application', 'execute', 'ticket', 'globex/1', open, { metadata })
  t.same(events[0].data.user, null)
  t.match(events[0].metadata, { source: 'provider', 'glyn.by': 'glyn:route/calls' })
  t.match(await call(undefined, 'application', 'loadAggregate', 'ticket', 'globex/1'), { sequence: 1 })
  t.equal(await call(ann, 'application', 'execute', 'ticket', 'acme/1', { type: 'glyn.AcceptLoss' }), 403)
  t.equal(await call(ann, 'application', 'loadAggregate', 'glyn.checkpoint', 'a'), 500)
  t.match(log(), 'allowed: one that does not begin with glyn.')
  const data = JSON.parse(`${'['.repeat(1001)}${']'.repeat(1001)}`)
  t.equal(await call(ann, 'application', 'execute', 'ticket', 'acme/1', { type: 'Open', data }), 500)
  t.match(log(), 'nested too deeply')
})

t.test('a visitor gets a request id, and the log gets the cause without the URL or the body', async t => {
  const contexts = []
  const { cluster, status, log } = await start(t, {
    throws: route('/throws/:secret', () => Promise.reject(new Error('the password is hunter2'))),
    parses: route('/parses', async request => Response.json(await request.json())),
    nothing: route('/nothing', () => {}),
    waits: route('/waits', (_request, { asApplication }) =>
      asApplication.query(desk, 'list', { org: 'a' }, { after: '1:999', timeoutMs: 10 }),
    ),
    late: route('/late', (_request, { asApplication }) => {
      contexts.push(asApplication)
      return ok()
    }),
  })
  const response = await cluster.fetch('/throws/private')
  const body = await response.text()
  t.match([response.status, JSON.parse(body)], [500, { error: { details: { requestId: 'test-request-1' } } }])
  t.notMatch(body, 'hunter2')
  t.match(
    log(),
    /GET \/throws\/:secret failed: the password is hunter2.*test-request-1.*routes\.test\.ts:\d+/,
  )
  t.same(
    [await status('/parses', post('private')), await status('/nothing'), await status('/waits')],
    [500, 500, 503],
  )
  t.match(log(), 'handle returned nothing; allowed: a Response')
  t.notMatch(log(), 'private')
  await (await cluster.fetch('/late')).text()
  await t.rejects(contexts[0].execute(ticket, 'a/1', open), /execute was called after its request had ended/)
  const { routes, problems, notes } = await cluster.nodes[0].status()
  t.match(routes[0], {
    name: 'throws',
    requests: 1,
    failed: 1,
    inProgress: 0,
    lastError: { message: /hunter2/ },
  })
  t.match([problems.length, notes.join()], [0, 'a request to route throws has failed'])
})

t.test('the limits of size, time and concurrency belong to the route', async t => {
  const reasons = []
  const release = Promise.withResolvers()
  const hang = async request => {
    request.signal.onabort = () => reasons.push(request.signal.reason.code)
    await cluster.waitFor(release.promise)
    return ok()
  }
  const size = async request => new Response(String((await request.bytes()).length))
  const { cluster, status, text } = await start(t, {
    size: route('/size', size),
    small: route('/small', size, { maxBodyBytes: 4 }),
    hangs: route('/hangs', hang, { timeoutMs: 2000 }),
    two: route('/two', hang, { maxConcurrent: 2 }),
  })
  t.equal(await text('/size', { user: ann, ...post(Buffer.alloc(1024 ** 2)) }), '1048576')
  t.equal(await status('/size', post(Buffer.alloc(1024 ** 2 + 1))), 413)
  t.same([await status('/small', post('1234')), await status('/small', post('12345'))], [200, 413])
  t.equal(await status('/small', { ...post(''), headers: { 'content-length': '5' } }), 413)
  t.match((await cluster.nodes[0].status()).routes[1], { name: 'small', requests: 3, refused: 2, failed: 0 })
  const startedMs = cluster.now().getTime()
  t.same([await status('/hangs'), cluster.now().getTime() - startedMs, reasons], [504, 2000, ['TIMEOUT']])

  const client = new AbortController()
  const waiting = [cluster.fetch('/two', { signal: client.signal }), status('/two')]
  t.equal(await status('/two'), 429)
  client.abort()
  await t.rejects(waiting[0], { name: 'AbortError' })
  t.equal(await status('/two'), 429, 'code that outlasts its client keeps its slot')
  t.same(reasons, ['TIMEOUT', 'UNAVAILABLE'])
  const ofUsers = [ann, ann, bob].map(user => status('/two', { user }))
  t.same([await status('/two', { user: ann }), await status('/size')], [429, 200])
  release.resolve()
  t.same(await Promise.all([waiting[1], ...ofUsers]), [200, 200, 200, 200])
  t.equal(await status('/two'), 200)
})

t.test('bodies stream at the pace of their reader, and one that fails is cut', async t => {
  const chunks = { made: 0, isCancelled: false }
  function* endless() {
    try {
      for (chunks.made = 0; ; chunks.made += 1) yield Buffer.alloc(64 * 1024, chunks.made)
    } finally {
      chunks.isCancelled = true
    }
  }
  async function* rows({ asApplication }) {
    for (const id of ['a/1', 'a/2']) yield `${(await asApplication.execute(ticket, id, open)).type}\n`
  }
  async function* failing(context) {
    yield* rows(context)
    throw new Error('the rest is missing')
  }
  const { cluster, text, log } = await start(t, {
    endless: route('/endless', () => new Response(ReadableStream.from(endless()))),
    ignores: route('/ignores', () => cluster.sleep('1s').then(ok), { maxBodyBytes: 1e9 }),
    echo: route('/echo', request => new Response(request.body), { maxBodyBytes: 1e9 }),
    rows: route('/rows', (_request, context) => new Response(ReadableStream.from(rows(context)))),
    failing: route('/failing', (_request, context) => new Response(failing(context))),
    short: route(
      '/short',
      (_request, context) => new Response(rows(context), { headers: { 'content-length': 99 } }),
    ),
  })
  const { body } = await cluster.fetch('/endless')
  await cluster.advance('1s')
  t.ok(chunks.made < 8, `${chunks.made} chunks were made for a client that reads none`)
  await body.cancel()
  await cluster.advance('1s')
  t.ok(chunks.isCancelled)
  await text('/ignores', post(ReadableStream.from(endless())))
  t.ok(chunks.made < 8, `${chunks.made} chunks were taken for a route that reads none`)

  const sent = Buffer.concat([...endless().take(40)])
  const hashOf = bytes => createHash('sha256').update(bytes).digest('hex')
  t.equal(hashOf(await (await cluster.fetch('/echo', post(sent))).bytes()), hashOf(sent))
  t.equal(await text('/rows'), 'accepted\naccepted\n')
  for (const path of ['/failing', '/short']) await t.rejects(text(path), { message: 'the route failed' })
  t.match(log(), /the rest is missing.*does not have the 99 bytes/s)
  const unread = await cluster.fetch('/endless')
  await cluster.settle()
  await cluster.waitFor(cluster.sleep('31s'))
  await t.rejects(unread.text(), /timeoutMs of 30000/)
})

t.test('a stopping node finishes its requests, and only nodes with routes are compared', async t => {
  const slow = route('/slow', async (_request, { asApplication }) => {
    await cluster.sleep('1s')
    return new Response((await asApplication.execute(ticket, 'a/1', open)).type)
  })
  const { cluster, text } = await start(t, { slow }, { nodes: 3 })
  const running = text('/slow', { node: 'c' })
  await cluster.restart('c', { routes: {} })
  t.equal(await running, 'accepted')
  const differences = async () =>
    (await cluster.nodes[0].status()).notes.filter(note => /different/.test(note))
  t.same(await differences(), [])
  await cluster.restart('b', { routes: { slow: { ...slow, timeoutMs: 5000 } } })
  await cluster.advance('10s')
  t.match(await differences(), [/serve different code for route slow \(a versus b\)/])
})

t.test('a streamed response consists of strings and bytes, and any other chunk fails it', async t => {
  const streams = chunks => () => new Response(ReadableStream.from(chunks))
  const { text, log } = await start(t, {
    mixed: route('/mixed', streams(['é', Uint8Array.of(33)])),
    array: route('/array', streams([[33]])),
  })
  t.equal(await text('/mixed'), 'é!')
  await t.rejects(text('/array'))
  t.match(log(), /a chunk of the response is .*; allowed: a Uint8Array or a string/)
})

t.test('the code of a failure shows only whether to sign in or to retry', async t => {
  const { cluster } = await start(t, {
    fails: route('/:code', (_request, { params }) => Promise.reject(new GlynError(params.code, 'the cause'))),
  })
  for (const [thrown, status, code, retryable] of [
    ['UNAUTHORIZED', 401, 'UNAUTHORIZED', false],
    ['FORBIDDEN', 403, 'FORBIDDEN', false],
    ['TIMEOUT', 503, 'TIMEOUT', true],
    ['OVERLOADED', 503, 'UNAVAILABLE', true],
    ['INVALID_ARGUMENT', 500, 'INTERNAL', false],
  ]) {
    const response = await cluster.fetch(`/${thrown}`)
    t.match([response.status, await response.json()], [status, { error: { code, retryable } }], thrown)
  }
})
