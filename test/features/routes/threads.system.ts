// Route files on real threads, behind the public listener: loading, reloading, isolation and the orderly stop.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { createClient } from '../../../src/client/fetch/index.ts'
import { createNode } from '../../../src/index.ts'
import { HeldRequest } from '../../../src/server/budget/held-request.ts'
import { eventually } from '../../support/eventually.ts'
import { bearer, withToken } from '../../support/http-token.ts'
import { ann, application, rules } from '../users/help-desk.ts'
import { recordLog } from '../users/record-log.ts'
import { provider } from '../users/served-users.ts'

t.setTimeout(240_000)

const file = (path, code, fields = '') => `import { defineRoute } from 'glyn-node'
  export default defineRoute({ path: '${path}', access: 'anyone', ${fields} async handle(request, context) { ${code} } })`
const says = (path, text) => file(path, `await request.text(); return new Response('${text}')`)

const users = { ...rules, jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } } }
const signIn = validSeconds => provider.sign({ ...ann, exp: Math.floor(Date.now() / 1000) + validSeconds })

async function start(t, files, options = {}) {
  const root = mkdtempSync(join(tmpdir(), 'glyn-routes-'))
  for (const folder of ['config/routes', 'pages']) mkdirSync(join(root, folder), { recursive: true })
  function save(name, text) {
    const path = join(root, 'config/routes', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  for (const [name, text] of Object.entries(files)) save(name, text)
  writeFileSync(join(root, 'pages/index.html'), 'page')
  const { log, logged } = recordLog()
  const node = await createNode({
    ...application,
    topic: 'routes',
    partitions: 1,
    dataDirectory: null,
    configDirectory: join(root, 'config'),
    web: { port: 0, static: join(root, 'pages') },
    log,
    ...options,
  })
  t.teardown(() => node.close().then(() => rmSync(root, { recursive: true })))
  const ask = async (path, init) => {
    const response = await fetch(node.web + path, { headers: { accept: 'application/json' }, ...init })
    return response.ok ? await response.text() : response.status
  }
  /** Starts a request whose body ends only when the returned function is called. */
  function hold(path) {
    const sent = request(node.web + path, { method: 'POST', agent: false })
    const answer = new Promise((resolve, reject) =>
      sent.on('error', reject).on('response', async response => {
        const text = (await response.toArray()).join('')
        resolve(response.statusCode === 200 ? text : response.statusCode)
      }),
    )
    sent.write('x')
    return { answer, end: () => sent.end() && answer }
  }
  const status = () => node.status({ own: true })
  return {
    node,
    ask,
    hold,
    status,
    log: () => logged.join('\n'),
    save,
    remove: name => rmSync(join(root, 'config/routes', name)),
    until: (what, holds) => eventually(holds, what),
    inProgress: async name => (await status()).routes.find(route => route.name === name)?.inProgress,
    problems: async () => (await status()).problems.filter(text => /route/.test(text)).join('\n'),
  }
}

t.test('without `web`, no route is loaded', async t => {
  const { status, log } = await start(t, { 'legacy.js': "throw new Error('imported')" }, { web: undefined })
  t.equal((await status()).routes, undefined)
  t.notMatch(log(), 'legacy')
})

t.test(
  'a reload replaces a route only with code that loads and fits, and lets its requests finish',
  async t => {
    const { ask, hold, save, remove, until, inProgress, problems } = await start(t, {
      'a.ts': `import { text } from './_text.ts'\n${says('/a', '').replace("Response('')", 'Response(text)')}`,
      '_text.ts': "export const text: string = 'first'",
      'one.js': says('/same/:id', 'one'),
      'two.js': says('/same/*', 'two'),
      'api.js': says('/v1/mine', ''),
      'private.js': says('/private', '').replace('anyone', 'users'),
    })
    const atStart = await problems()
    t.match(atStart, /one\.js: its path \/same\/:id overlaps \/same\/\* in \S+two\.js/)
    t.match(atStart, /api\.js: .*path is "\/v1\/mine"; allowed: a path outside \/v1/)
    t.match(atStart, /private\.js: the route is for signed-in users, but the node has none/)
    t.same([await ask('/same/1'), await ask('/private'), await ask('/a')], [503, 503, 'first'])

    const running = hold('/a')
    await until('a request runs', async () => (await inProgress('a')) === 1)
    save('_text.ts', "export const text = 'second'")
    for (const name of ['one.js', 'api.js', 'private.js']) remove(name)
    await until(
      'the new code serves',
      async () => (await ask('/a')) === 'second' && (await problems()) === '',
    )
    t.same([await running.end(), await ask('/same/1')], ['first', 'two'])

    save('_text.ts', 'export const text = ')
    save('late.js', says('/same/new', 'late'))
    await until('both are reported', async () =>
      /earlier version of route a.*syntax error.*does not serve route late/s.test(await problems()),
    )
    t.same([await ask('/a'), await ask('/same/new')], ['second', 'two'])
    remove('two.js')
    await until('the conflict has ended', async () => (await ask('/same/new')) === 'late')
    t.equal(await ask('/same/1'), 404)
  },
)

t.test('a route that crashes or blocks fails only its own requests, once, and restarts', async t => {
  const faulty = `const fault = context.params.fault
    console.log('called for ' + fault)
    if (fault === 'crash') process.exit(1)
    if (fault === 'rejection') Promise.reject(new Error('forgotten'))
    while (fault === 'loop');
    return new Response('fine')`
  const { node, ask, hold, save, until, log, inProgress, problems } = await start(
    t,
    {
      'crashes.js': file('/crashes/:fault', faulty),
      'blocks.js': file('/blocks/:fault', faulty, 'timeoutMs: 500,'),
      'other.js': says('/other', 'other'),
    },
    { sharedThreads: 1, http: { port: 0, ...withToken } },
  )
  const bystander = hold('/other')
  await until('a request runs', async () => (await inProgress('other')) === 1)
  t.equal(await ask('/crashes/rejection'), 'fine')
  await until('it is logged', () => /nobody awaits was rejected: forgotten/.test(log()))
  save('crashes.js', 'broken {')
  await until('the broken file is noticed', async () => /route crashes/.test(await problems()))
  t.same([await ask('/crashes/crash'), await ask('/blocks/loop')], [500, 504])
  await until('both serve again', async () => {
    const isReplaced = /the thread is blocked/.test(log())
    return isReplaced && (await ask('/crashes/no')) === 'fine' && (await ask('/blocks/no')) === 'fine'
  })
  t.equal(await bystander.end(), 'other')
  t.equal(log().match(/its thread restarts/g).length, 2, 'no request is repeated')
  const metrics = await (await fetch(`${node.http}/metrics`, { headers: bearer })).text()
  t.match(metrics, 'glyn_calls_refused_total{kind="route",name="/crashes/:fault",end="failed"} 1')
})

t.test('a disconnect aborts the signal of a streamed response, and a subfolder is reported', async t => {
  const code = `request.signal.onabort = () => console.log('the signal has aborted')
    return new Response(new ReadableStream({ pull: stream => stream.enqueue(new Uint8Array(65536)) }))`
  const { node, until, log, save } = await start(t, { 'endless.js': file('/endless', code) })
  let bytes = 0
  for await (const chunk of (await fetch(`${node.web}/endless`)).body) {
    bytes += chunk.length
    if (bytes > 50e6) break
  }
  await t.resolves(until('it has aborted', () => /the signal has aborted/.test(log())))
  save('nested/deep.js', says('/deep', ''))
  await t.resolves(until('it warns', () => /nested is not loaded/.test(log())))
})

t.test('a path that a URL would change reaches no route', async t => {
  const { node } = await start(t, { 'app.js': file('/app/*', 'return new Response(request.url)') })
  const statusOf = path =>
    new Promise(resolve => request(node.web, { path }, ({ statusCode }) => resolve(statusCode)).end())
  t.equal(await statusOf('/app/a'), 200)
  for (const path of ['/app/../admin', '/app/%2e%2E/admin', '/app/..\\admin'])
    t.ok((await statusOf(path)) >= 400, path)
})

t.test('a route that does not load keeps a node unready while the others are ready', async t => {
  const first = await start(t, {})
  const bootstrap = first.node.addresses()
  const { node, ask, save, until } = await start(t, { 'a.js': 'broken {' }, { bootstrap })
  await until('it says why', () => /1 of its files has not loaded/.test(node.readiness().reason))
  t.equal(await ask('/readyz'), 503)
  save('a.js', says('/a', 'a'))
  await until('it is ready', async () => (await ask('/readyz')) !== 503)
})

t.test(
  "the page's client sends its current JWT, and repeats only a request that did not reach the route",
  async t => {
    const code = `return new Response(context.user?.subject + ' ' + await request.text(), { status: context.params.status })`
    const { node, status } = await start(t, { 'who.js': file('/who/:status', code) }, { users })
    const jwts = [await signIn(-3600), await signIn(3600), await signIn(3600), null]
    const renewals = []
    const jwt = ({ renew }) => renewals.push(renew) && jwts.shift()
    const client = createClient({ url: node.web, jwt })
    const post = async path => await (await client.fetch(path, { method: 'POST', body: 'hello' })).text()
    t.same(
      [await post('/who/200'), await post('/who/401'), await post('/who/200')],
      ['ann hello', 'ann hello', 'undefined hello'],
    )
    t.same([renewals, (await status()).routes[0].requests], [[false, true, false, false], 3])
    await t.rejects(client.fetch('.example.org/'), /the path of a route must begin with \//)
  },
)

t.test('anonymous requests at ten times their bound fail no user, page or other route', async t => {
  const send = (who, id) =>
    `await request.text(); return new Response((await ${who}.execute('ticket', ${id}, { type: 'Open' })).type)`
  const { node, ask, hold, status, until } = await start(
    t,
    {
      'flooded.js': file(
        '/flooded',
        send('(context.user ? context : context.asApplication)', "'acme/1'"),
        'timeoutMs: 120_000,',
      ),
      'other.js': file('/other', send('context.asApplication', "'acme/2'")),
    },
    { users },
  )
  const jwt = await signIn(3600)
  const asUser = {
    method: 'POST',
    headers: { authorization: `Bearer ${jwt}`, 'content-type': 'application/json' },
  }
  const others = async () => [
    JSON.parse(
      await ask('/v1/aggregates/ticket/acme%2F1/commands', { ...asUser, body: '{"command":"Open"}' }),
    ).type,
    await ask('/flooded', asUser),
    await ask('/other'),
    await ask('/'),
  ]
  const served = ['accepted', 'accepted', 'accepted', 'page']
  // On a slow machine, early requests would count as stalled, and give their slots to later ones.
  const { stalledMs } = HeldRequest.prototype
  HeldRequest.prototype.stalledMs = () => 0
  t.teardown(() => {
    HeldRequest.prototype.stalledMs = stalledMs
  })
  const flood = Array.from({ length: 640 }, () => hold('/flooded'))
  const answers = Promise.all(flood.map(({ answer }) => answer))
  t.same(await others(), served, 'while they arrive')
  await until('all have arrived', async () => (await status()).routes[0].requests === 641)
  t.same(await others(), served, 'while the route is full')
  for (const { end } of flood) void end()
  t.same(await others(), served, 'while their commands run')
  const counts = Object.entries(Object.groupBy(await answers, String)).map(([key, all]) => [key, all.length])
  t.same(Object.fromEntries(counts), { accepted: 64, 429: 576 })

  const last = hold('/other')
  await until('a request runs', async () => (await status()).routes[1].inProgress === 1)
  const closed = node.close()
  t.equal(await last.end(), 'accepted', 'a stopping node finishes a request')
  await closed
})

t.test('while a route has not loaded, only a browser gets the page in its place', async t => {
  const { ask, save, until } = await start(t, { 'a.js': 'broken {' })
  const get = (path, accept) => ask(path, { headers: { accept } })
  t.equal(await get('/a', '*/*'), 503)
  t.equal(await ask('/a', { method: 'POST' }), 503, 'the sender of a webhook retries')
  t.equal(await get('/', '*/*'), 'page')
  t.equal(await get('/tickets', 'text/html'), 'page')
  save('a.js', says('/a', 'a'))
  await until('it has loaded', async () => (await get('/a', '*/*')) === 'a')
  t.equal(await get('/tickets', '*/*'), 'page')
  t.equal(await ask('/b', { method: 'POST' }), 404)
})
