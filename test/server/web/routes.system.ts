// Routes on their threads behind the public listener: users, origins, bodies, disconnects and stopping, over both protocols.
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createNode } from '../../../src/index.ts'
import { ann, application, bob, rules } from '../../features/users/help-desk.ts'
import { recordLog } from '../../features/users/record-log.ts'
import { provider } from '../../features/users/served-users.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { createVisitor, type Protocol, protocols, tls } from './visitor.ts'

t.setTimeout(600_000)

const files = {
  app: `
    const seen = []
    const gate = Promise.withResolvers()
    const bytes = new Uint8Array(1000)
    const actions = {
      seen: () => Response.json(seen),
      who: (request, { user }) => Response.json({ subject: user?.subject ?? null, url: request.url }),
      echo: async request => new Response(await request.bytes(), { headers: [['set-cookie', 'a=1'], ['set-cookie', 'b=2'], ['vary', 'accept']] }),
      upload(request) {
        seen.push('uploading')
        return request.text().then(() => seen.push('complete'), () => seen.push('incomplete')).then(() => new Response())
      },
      async wait(request) {
        seen.push('waiting')
        request.signal.addEventListener('abort', () => seen.push('aborted'))
        await gate.promise
        return new Response('released')
      },
      release: () => (gate.resolve(), new Response()),
      endless: () => new Response(new ReadableStream({ pull: stream => stream.enqueue(bytes.slice()), cancel: () => seen.push('cancelled') })),
      broken: () => new Response(ReadableStream.from((async function* () { yield bytes.slice(); await gate.promise; throw new Error('broken') })())),
      short: () => new Response(ReadableStream.from((async function* () { yield bytes.slice(); await gate.promise })()), { headers: { 'content-length': '2000' } }),
    }
    export default defineRoute({ path: '/app/:action/*', access: 'anyone', maxBodyBytes: 100_000, timeoutMs: 300_000,
      handle: (request, context) => actions[context.params.action](request, context) })`,
  open: `export default defineRoute({ method: 'PUT', path: '/tickets/:id', access: 'users', async handle(request, { params, execute }) {
      return new Response((await execute('ticket', params.id, { type: 'Open', data: { text: await request.text() } })).type)
    } })`,
}

const exp = Math.floor(Date.now() / 1000) + 86_400
const bearer = async (claims: object) => ({
  authorization: `Bearer ${await provider.sign({ exp, ...claims })}`,
})
const [asAnn, asBob] = [await bearer(ann), await bearer(bob)]
const [listed, other] = ['https://app.example.org', 'https://other.example.org']

async function start(t: Test, protocol: Protocol, web: object = {}) {
  const configDirectory = await createFolder(t)
  await mkdir(join(configDirectory, 'routes'))
  const source = JSON.stringify(import.meta.resolve('../../../src/features/routes/define-route.ts'))
  for (const [name, code] of Object.entries(files))
    await writeFile(
      join(configDirectory, `routes/${name}.mjs`),
      `import { defineRoute } from ${source}\n${code}`,
    )
  const { log, logged } = recordLog()
  const limits = { bodyBytes: 1000, concurrentRequests: 1, burst: 20, requestsPerSecond: 1 }
  const node = await createNode({
    ...application,
    topic: 'desk',
    dataDirectory: null,
    partitions: 1,
    configDirectory,
    log,
    users: { ...rules, limits, jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } } },
    http: { port: 0, token: 'master' },
    web: { port: 0, tls, accessLog: true, ...web },
  })
  const visitor = createVisitor(t, node.web, protocol)
  t.teardown(() => node.close())
  async function ask(path: string, init?: RequestInit) {
    const response = await visitor.fetch(path, init)
    return { status: response.status, headers: response.headers, text: await response.text() }
  }
  const untilSeen = (word: string) =>
    eventually(async () => (await ask('/app/seen')).text.includes(`"${word}"`), word)
  return { node, visitor, ask, untilSeen, logged }
}

for (const protocol of protocols)
  t.test(protocol, { timeout: 300_000 }, async t => {
    const { node, visitor, ask, untilSeen, logged } = await start(t, protocol)

    await t.test("a route gets the raw body, within its own limit and not the user's", async t => {
      const text = `{ "not JSON": ${'é'.repeat(40_000)}`
      const headers = { ...asAnn, 'content-type': 'application/json' }
      const undeclared = (text: string) => ReadableStream.from([Buffer.from(text)])
      for (const toBody of [String, undeclared]) {
        const echoed = await ask('/app/echo', { method: 'POST', headers, body: toBody(text) })
        t.ok(echoed.text === text)
        t.same(echoed.headers.getSetCookie(), ['a=1', 'b=2'])
        t.equal((await ask('/app/echo', { method: 'POST', body: toBody(text.repeat(2)) })).status, 413)
      }
      t.match(await ask('/app/who', { method: 'HEAD' }), { status: 200, text: /^$/ })
      t.equal(
        (await ask('/v1/commands', { method: 'POST', headers: asAnn, body: undeclared('{}') })).status,
        415,
      )
    })

    await t.test('a refused body that never ends does not keep its connection or stream', async t => {
      const call = visitor.begin('POST', '/app/echo')
      call.body.write('x'.repeat(500_000))
      const response = await call.response
      t.match([response.status, await response.text()], [413, 'MESSAGE_TOO_LARGE'])
      await eventually(() => call.body.destroyed, 'the server has closed it')
    })

    await t.test('the user comes only from a bearer JWT, and passes the origin check', async t => {
      const who = async (headers: object) => {
        const { status, text } = await ask('/app/who', { headers })
        return status === 200 ? JSON.parse(text).subject : status
      }
      t.equal(await who({ ...asAnn, origin: node.web }), 'ann')
      t.equal(await who({ ...asAnn, origin: other }), 403)
      t.equal(await who({ cookie: `jwt=${asAnn.authorization.slice(7)}`, origin: other }), null)
      t.equal(await who({ authorization: 'Bearer master' }), null)
      const foreign = await bearer({ ...ann, iss: 'payments' })
      t.equal(await who(foreign), null, "a webhook's own JWT")
      t.equal(await who(await bearer({ ...ann, exp: 1 })), 401)
      for (const headers of [{}, foreign, { authorization: 'Bearer master' }])
        t.equal((await ask('/tickets/acme%2F1', { method: 'PUT', headers })).status, 401)
      const forwarded = { host: 'shop.example.org', 'x-forwarded-host': 'other', 'x-forwarded-proto': 'http' }
      t.match(
        (await ask('/app/who?a=1', { headers: forwarded })).text,
        '"https://shop.example.org/app/who?a=1"',
      )
      t.equal((await ask('/app/who', { headers: { host: 'shop.example.org:99999' } })).status, 400)
    })

    await t.test('pages of the listed origins may call routes', async t => {
      const preflight = (origin: string) => {
        const asked = {
          'access-control-request-method': 'PUT',
          'access-control-request-headers': 'authorization',
        }
        return ask('/tickets/1', { method: 'OPTIONS', headers: { origin, ...asked } })
      }
      t.match(Object.fromEntries((await preflight(listed)).headers), {
        'access-control-allow-origin': listed,
        'access-control-allow-methods': 'PUT',
        'access-control-allow-headers': 'authorization',
      })
      t.equal((await preflight(other)).status, 403)
      const headersFor = async (origin: string) => (await ask('/app/echo', { headers: { origin } })).headers
      t.match(Object.fromEntries(await headersFor(listed)), {
        'access-control-allow-origin': listed,
        vary: 'origin, authorization, accept',
      })
      t.notOk((await headersFor(other)).has('access-control-allow-origin'))
    })

    await t.test(
      "a request counts towards its user's rate, and leaves the user's only turn to its command",
      async t => {
        const open = { method: 'PUT', headers: asBob, body: 's3cret' }
        t.equal((await ask('/tickets/acme%2Fs3cret', open)).text, 'accepted')
        const replies = await Promise.all(
          Array.from({ length: 100 }, () => ask('/app/who', { headers: asBob })),
        )
        const refused = replies.find(({ status }) => status === 429)
        t.match([refused.text, refused.headers.get('retry-after')], ['"limit":"requestsPerSecond"', '1'])
      },
    )

    await t.test('a disconnect reaches the route, and a cut body never looks complete', async t => {
      const waiting = visitor.begin('GET', '/app/wait')
      waiting.body.end()
      await untilSeen('waiting')
      waiting.leave()
      await untilSeen('aborted')
      const upload = visitor.begin('POST', '/app/upload')
      upload.body.write('half of it')
      await untilSeen('uploading')
      upload.leave()
      await untilSeen('incomplete')
      const leave = new AbortController()
      await visitor.fetch('/app/endless', { signal: leave.signal })
      leave.abort()
      await untilSeen('cancelled')
      const cut = [await visitor.fetch('/app/broken'), await visitor.fetch('/app/short')]
      const ended = Promise.allSettled(cut.map(response => response.text()))
      await ask('/app/release')
      t.match(await ended, [{ status: 'rejected' }, { status: 'rejected' }])
    })

    await t.test("logs and metrics name a route's pattern, and never its URL or body", async t => {
      await ask('/app/who/s3cret?key=s3cret', { headers: { ...asAnn, origin: other } })
      await ask('/app/s3cret/s3cret?key=s3cret')
      await ask('/unknown/s3cret')
      const metrics = await (
        await fetch(`${node.http}/metrics`, { headers: { authorization: 'Bearer master' } })
      ).text()
      t.match(metrics, 'glyn_http_request_seconds_count{route="/tickets/:id",status="200"} 1')
      t.match(logged.join(), 'http: PUT /tickets/:id 200')
      t.notMatch(metrics + logged.join(), 's3cret')
    })

    await t.test(
      'a stop ends streams, refuses new connections, and finishes the requests in progress',
      async t => {
        const watch = await visitor.fetch('/v1/events?aggregateType=ticket&aggregateId=acme/1', {
          headers: asAnn,
        })
        const kept = createVisitor(t, node.web, protocol)
        await (await kept.fetch('/healthz')).text()
        const session = protocol === 'HTTP/2' ? kept.session() : undefined
        const slow = visitor.begin('PUT', '/tickets/acme%2Flast', asAnn)
        slow.body.write('first half')
        await eventually(
          async () => (await node.status()).routes.some(({ inProgress }) => inProgress > 0),
          'it has begun',
        )
        const stopped = node.close()
        const late = createVisitor(t, node.web, protocol)
        const [last, refused] = await Promise.all(
          [kept, late].map(({ fetch }) => fetch('/v1/queries/desk/list?org=acme', { headers: asAnn })),
        )
        slow.body.end()
        t.same([last.status, session?.closed ?? last.headers.get('connection') === 'close'], [200, true])
        t.match(await refused.text(), 'SHUTTING_DOWN')
        t.equal(await (await slow.response).text(), 'accepted')
        t.match(await watch.text(), 'event: ready')
        await stopped
        await t.rejects(late.fetch('/healthz'))
      },
    )
  })

t.test('a connection of HTTP/2 has at most 256 streams, and is closed only when it is idle', async t => {
  const { node, visitor, ask, untilSeen } = await start(t, 'HTTP/2', { keepAliveMs: 1000 })
  const busy = visitor.fetch('/app/wait')
  await untilSeen('waiting')
  t.equal(visitor.session().remoteSettings.maxConcurrentStreams, 256)
  await once(createVisitor(t, node.web, 'HTTP/2').session(), 'close')
  await ask('/app/release')
  t.equal(await (await busy).text(), 'released')
})
