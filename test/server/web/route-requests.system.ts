// A route behind the public listener sees one form of a request, shares its path with a page, and can pass on what it fetches.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { brotliCompressSync, deflateSync, gzipSync, zstdCompressSync } from 'node:zlib'
import t from 'tap'
import { ann, rules } from '../../features/users/help-desk.ts'
import { provider } from '../../features/users/served-users.ts'
import { eventually } from '../../support/eventually.ts'
import { serveRoutes } from './served-routes.ts'
import { createVisitor, protocols } from './visitor.ts'

t.setTimeout(300_000)

const rates = JSON.stringify(Array.from({ length: 5000 }, (_, rate) => ({ rate })))
const encoders = {
  gzip: gzipSync,
  deflate: deflateSync,
  br: brotliCompressSync,
  zstd: zstdCompressSync,
  compress: () => Buffer.from('a coding that fetch does not know'),
}
const upstream = createServer(async (request, response) => {
  const coding = request.url.slice(1)
  if (!(coding in encoders)) return response.end(String(Buffer.concat(await request.toArray()).length))
  const body = encoders[coding](rates)
  response.writeHead(200, {
    'content-type': 'text/plain',
    'content-encoding': coding,
    'content-length': body.length,
  })
  response.end(body)
}).listen(0, '127.0.0.1')
await once(upstream, 'listening')
t.teardown(() => upstream.close().closeAllConnections())
const origin = `http://127.0.0.1:${upstream.address().port}`

const posted = (path: string) =>
  `export default defineRoute({ method: 'POST', path: '${path}', access: 'anyone', handle: () => new Response('posted') })`
const routes = {
  echo: `export default defineRoute({ path: '/echo/*', access: 'anyone', async handle(request, { params, clientAddress }) {
    let bytes = 0
    const reader = request.body?.getReader({ mode: 'byob' })
    for (let next; (next = await reader?.read(new Uint8Array(10_000))) && !next.done; ) bytes += next.value.length
    return Response.json({ url: request.url, headers: Object.fromEntries(request.headers), bytes, rest: params['*'], clientAddress })
  } })`,
  proxy: `const forms = {
    same: fetched => fetched,
    copy: fetched => new Response(fetched.body, fetched),
    clone: fetched => new Response(fetched.clone().body, { headers: new Headers(fetched.headers) }),
    buffered: async fetched => new Response(await fetched.bytes(), fetched),
  }
  export default defineRoute({ path: '/proxy/:form/:coding', access: 'anyone',
    handle: async (request, { params }) => forms[params.form](await fetch('${origin}/' + params.coding, request)) })`,
  contact: posted('/contact.html'),
  login: posted('/login'),
}
const users = { ...rules, jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } } }
const { node, save } = await serveRoutes(t, routes, { users, pages: { 'contact.html': 'contact' } })
const host = new URL(node.web).host
const streamOf = (bytes: number) => ReadableStream.from([Buffer.alloc(bytes)])

for (const protocol of protocols)
  t.test(protocol, { timeout: 120_000 }, async t => {
    const visitor = createVisitor(t, node.web, protocol)
    const text = async (path: string, init?: RequestInit) => await (await visitor.fetch(path, init)).text()

    await t.test('a route sees the same request at every size', async t => {
      const cookie = protocol === 'HTTP/2' ? ['a=1', 'b=2'] : 'a=1; b=2'
      for (const bytes of [5, 700_000])
        for (const body of ['x'.repeat(bytes), streamOf(bytes)])
          t.same(JSON.parse(await text('/echo/.%2Fa?b=1', { method: 'POST', headers: { cookie }, body })), {
            url: `${node.web}/echo/.%2Fa?b=1`,
            headers: {
              host,
              cookie: 'a=1; b=2',
              ...(typeof body === 'string' && { 'content-length': String(bytes) }),
            },
            bytes,
            rest: './a',
            clientAddress: '127.0.0.1',
          })
      const headers = { expect: '100-continue' }
      t.equal(await text('/proxy/same/count', { method: 'POST', headers, body: streamOf(700_000) }), '700000')
    })

    await t.test('a fetched response can be passed on in any form', async t => {
      for (const form of ['same', 'copy', 'clone', 'buffered'])
        for (const coding of Object.keys(encoders)) {
          const response = await visitor.fetch(`/proxy/${form}/${coding}`)
          const wanted = coding === 'compress' ? [coding, String(encoders.compress())] : [null, rates]
          t.same(
            [response.headers.get('content-encoding'), await response.text()],
            wanted,
            `${form} ${coding}`,
          )
        }
    })

    await t.test('a page and a POST route share a path', async t => {
      t.same(
        [await text('/contact.html'), await text('/contact.html', { method: 'POST' })],
        ['contact', 'posted'],
      )
      t.equal((await visitor.fetch('/contact.html', { method: 'HEAD' })).status, 200)
      t.equal((await visitor.fetch('/contact.html', { method: 'PUT' })).status, 405)
      t.equal(await text('/login', { headers: { accept: 'text/html' } }), 'index')
      const { status, headers } = await visitor.fetch('/login', { headers: { accept: '*/*' } })
      t.same([status, headers.get('allow'), headers.get('cache-control')], [405, 'POST', 'no-store'])
    })

    await t.test('a response varies by what the listener has read', async t => {
      const vary = async (headers: object) => (await visitor.fetch('/echo', { headers })).headers.get('vary')
      const jwt = await provider.sign({ ...ann, exp: Math.floor(Date.now() / 1000) + 3600 })
      t.same(
        [await vary({}), await vary({ authorization: `Bearer ${jwt}` })],
        ['origin, authorization', 'origin, authorization'],
      )
    })
  })

t.test('a target in absolute form names the host, and not the scheme', async t => {
  const { fetch } = createVisitor(t, node.web)
  const seen = await (
    await fetch('HTTP://shop.example.org:8080/echo/a?b=1', { headers: { Host: 'other' } })
  ).json()
  t.same(
    [seen.url, seen.headers],
    ['https://shop.example.org:8080/echo/a?b=1', { host: 'shop.example.org:8080' }],
  )
  t.equal(await (await fetch('https://shop.example.org?a=1')).text(), 'index')
  t.equal((await fetch('https://ann@shop.example.org/echo')).status, 400)
  t.equal((await fetch('https://shop.example.org/echo/../echo')).status, 404)
})

t.test('while a file has not loaded, another method of a known path may be its route', async t => {
  const { fetch } = createVisitor(t, node.web)
  await save('broken', 'broken {')
  await t.resolves(
    eventually(async () => (await fetch('/login', { method: 'PUT' })).status === 503, 'it is retryable'),
  )
  t.equal(await (await fetch('/login', { method: 'POST' })).text(), 'posted')
})
