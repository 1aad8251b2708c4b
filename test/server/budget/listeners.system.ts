// The bounds of the listeners and the trusted proxies, through real sockets. The node believes that it has little memory.
import dns from 'node:dns/promises'
import { once } from 'node:events'
import { mkdir, truncate, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { createNode } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { createVisitor, protocols, tls } from '../web/visitor.ts'
import { createFlood } from './bad-clients.ts'
import { metricsAt } from './metrics-at.ts'

t.setTimeout(600_000)
const timeout = 200_000

const route = `import { defineRoute } from ${JSON.stringify(import.meta.resolve('../../../src/features/routes/define-route.ts'))}
  const gate = Promise.withResolvers()
  const actions = {
    who: (request, { clientAddress }) => Response.json([clientAddress, request.url]),
    count: async request => Response.json((await request.bytes()).length),
    wait: async () => Response.json(await gate.promise),
    quiet: () => new Response(new ReadableStream({ start: stream => gate.promise.then(() => stream.close()) })),
  }
  export default defineRoute({ path: '/app/:action', access: 'anyone', maxConcurrent: 4, maxBodyBytes: 1e8, timeoutMs: 300_000,
    handle: (request, context) => actions[context.params.action](request, context) })`

async function start(t: Test, web: object = {}, http: object = {}) {
  const folder = await createFolder(t)
  for (const name of ['config/routes', 'dist']) await mkdir(join(folder, name), { recursive: true })
  await writeFile(join(folder, 'config/routes/app.mjs'), route)
  for (const name of ['index.html', 'film.mp4']) await writeFile(join(folder, 'dist', name), 'the page')
  await truncate(join(folder, 'dist/film.mp4'), 100 * 1024 ** 2)
  const { restore } = t.capture(process, 'constrainedMemory', () => 300 * 1024 ** 2)
  const node = await createNode({
    ...{ topic: 't', dataDirectory: null, partitions: 1, configDirectory: join(folder, 'config') },
    control: join(folder, 'control.sock'),
    http: { port: 0, token: 'master', ...http },
    web: { port: 0, tls, static: join(folder, 'dist'), ...web },
  })
  restore()
  t.teardown(() => node.close())
  const untilRunning = (count: number) =>
    eventually(async () => (await node.status()).routes[0].inProgress === count, `${count} requests run`)
  return { node, metric: metricsAt(node.control), untilRunning }
}

t.test('only a trusted proxy names the client and the scheme', { timeout }, async t => {
  const { node } = await start(t, { tls: undefined, trustedProxies: ['127.0.0.1', '10.0.0.0/8', 'fd00::/8'] })
  async function who(forwarded: string, proto = 'https', localAddress = '127.0.0.1') {
    const socket = connect({ port: Number(new URL(node.web).port), host: '127.0.0.1', localAddress })
    const headers = `host: shop\r\nx-forwarded-for: ${forwarded}\r\nx-forwarded-proto: ${proto}\r\nconnection: close`
    socket.write(`GET /app/who HTTP/1.1\r\n${headers}\r\n\r\n`)
    return JSON.parse((await text(socket)).split('\r\n\r\n')[1])
  }
  const [secure, plain] = ['https://shop/app/who', 'http://shop/app/who']
  t.same(await who('192.0.2.1', 'https', '127.0.0.2'), ['127.0.0.2', plain])
  t.same(await who('198.51.100.6, 192.0.2.1, 10.1.2.3'), ['192.0.2.1', secure])
  t.same(await who('198.51.100.6, 192.0.2.1, 10.1.2.3', 'http, HTTPS, http'), ['192.0.2.1', secure])
  t.same(await who('[2001:DB8:0::1]:4711, fd00::5'), ['2001:db8::1', secure])
  t.same(await who('192.0.2.1:4711', 'javascript'), ['192.0.2.1', plain])
  t.same(await who('10.0.0.1, 10.0.0.2'), ['10.0.0.1', secure])
  t.same(await who('192.0.2.1, unknown'), ['127.0.0.1', secure])
})

t.test('a proxy that is not an address is refused', async t => {
  const create = (trustedProxies: unknown) => createNode({ topic: 't', web: { port: 0, trustedProxies } })
  await t.rejects(create(['10.0.0.0/33']), /trustedProxies has "10.0.0.0\/33"; allowed: an IP address/)
  await t.rejects(create('10.0.0.1'), /is not a list/)
  const run = async (flags: string) =>
    (await runCli(await createFolder(t), `start --topic t ${flags}`.split(' '))).err
  t.match(await run('--web 127.0.0.1:0 --web-trusted-proxy nginx'), 'an IP address or a range')
  t.match(await run('--web-trusted-proxy 10.0.0.1'), 'web is missing')
})

t.test('at maxConcurrent, a stalled or a greedy client gives way', { timeout }, async t => {
  const { node, untilRunning } = await start(t, { trustedProxies: ['127.0.0.1'] })
  const from = (address: string) => ({ 'x-forwarded-for': address })
  for (const protocol of protocols) {
    const [bad, good] = [createVisitor(t, node.web, protocol), createVisitor(t, node.web, protocol)]
    const deliver = async (address: string) =>
      (await good.fetch('/app/count', { method: 'POST', body: '{}', headers: from(address) })).status
    const fill = async (begin: (headers: object) => { leave(): void }) => {
      await untilRunning(0)
      const calls = [1, 2, 3, 4].map(host => begin(from(`2001:db8::${host}`)))
      await untilRunning(4)
      return () => calls.map(call => call.leave())
    }

    let leave = await fill(headers => {
      const call = bad.begin('POST', '/app/count', headers)
      call.body.write('{')
      return call
    })
    await eventually(
      async () => (await deliver('2001:db8::9')) === 200,
      'a stalled body gives way to its own network',
    )
    leave()

    leave = await fill(headers => {
      const call = bad.begin('GET', '/app/quiet', headers)
      call.body.end()
      return call
    })
    t.equal(await deliver('2001:db8::9'), 429, 'a quiet stream is not stalled')
    await eventually(async () => (await deliver('2001:db8:1::9')) === 200, 'it gives way to another network')
    leave()
  }
  await untilRunning(0)
  const visitor = createVisitor(t, node.web, 'HTTP/2')
  for (let count = 0; count < 4; count++) visitor.begin('GET', '/app/wait')
  await untilRunning(4)
  t.equal(
    (await visitor.fetch('/app/who', { headers: from('192.0.2.1') })).status,
    429,
    'running code keeps its slots',
  )
})

t.test(
  'a full share spares a quiet stream and the operator, and serves everybody again',
  { timeout },
  async t => {
    const { node, metric, untilRunning } = await start(t)
    const visitor = createVisitor(t, node.web, 'HTTP/2')
    await visitor.fetch('/app/quiet')
    const flood = createFlood({ url: node.web })
    t.teardown(flood.close)
    await flood.idle(400)
    const stalled = 'glyn_listener_dropped_total{listener="web",bound="memory",reason="stalled"}'
    await eventually(async () => (await metric(stalled)) > 0, 'idle connections are dropped')
    t.equal((await fetch(`${node.http}/healthz`)).status, 200)
    t.equal(await metric('glyn_listener_dropped_total{listener="http"'), 0)
    await untilRunning(1)
    flood.close()
    const other = createVisitor(t, node.web, 'HTTP/1.1')
    const probes = await Promise.all(Array.from({ length: 60 }, () => other.fetch('/healthz')))
    t.same(
      new Set(probes.map(({ status }) => status)),
      new Set([200]),
      'also connections whose headers are counted',
    )
  },
)

t.test('at the bound on files, a stalled download gives way', { timeout }, async t => {
  const { node, metric } = await start(t)
  const stalled = createVisitor(t, node.web, 'HTTP/2', { settings: { initialWindowSize: 0 } })
  const downloads = await Promise.all(Array.from({ length: 85 }, () => stalled.fetch('/film.mp4')))
  await eventually(async () => (await metric('glyn_unsent_bytes{kind="response"}')) > 0, 'the bytes count')
  t.equal(await (await createVisitor(t, node.web, 'HTTP/2').fetch('/')).text(), 'the page')
  await t.rejects(Promise.race(downloads.map(download => download.text())), 'it does not look complete')
  t.equal(await metric('glyn_streams_closed_total{kind="response"}'), 1)
})

t.test(
  'an authenticated connection of --http is not counted, however much it pipelines',
  { timeout },
  async t => {
    const { node, metric } = await start(t)
    const socket = connect(Number(new URL(node.http).port), '127.0.0.1')
    t.teardown(() => socket.destroy())
    const probe = 'GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n'
    socket.write(
      `GET /v1/cluster HTTP/1.1\r\nhost: a\r\nauthorization: Bearer master\r\n\r\n${probe.repeat(1500)}`,
    )
    let received = ''
    socket.on('data', part => (received += part))
    await eventually(() => received.split('HTTP/1.1 200').length === 1502, 'all requests are answered')
    t.equal(await metric('glyn_listener_used_bytes{listener="http"}'), 0)
  },
)

t.test(
  'an upload over HTTP/2 gets a wide window, which the share pays for until it ends',
  { timeout },
  async t => {
    const { node, metric } = await start(t)
    const visitor = createVisitor(t, node.web, 'HTTP/2')
    const windowBytes = () => visitor.session().remoteSettings.initialWindowSize
    const call = visitor.begin('POST', '/app/count')
    call.body.write(Buffer.alloc(100_000))
    await eventually(
      () => windowBytes() === 4 * 1024 ** 2,
      'the window is the power of two below a quarter of the share',
    )
    t.ok((await metric('glyn_listener_used_bytes{listener="web"}')) > windowBytes())
    call.body.end(Buffer.alloc(20_000_000))
    t.equal(await (await call.response).json(), 20_100_000)
    await eventually(() => windowBytes() === 65_535, 'the window is narrow again')
  },
)

const hasIpv6 = Object.values(networkInterfaces()).some(list =>
  list?.some(({ address }) => address === '::1'),
)

t.test('localhost binds both families', { timeout, skip: !hasIpv6 && 'there is no ::1' }, async t => {
  const { restore } = t.capture(dns, 'lookup', async () => [{ address: '::1' }, { address: '127.0.0.1' }])
  syncBuiltinESMExports()
  const { node, metric } = await start(t, { host: 'localhost' }, { host: 'localhost' }).finally(() => {
    restore()
    syncBuiltinESMExports()
  })
  for (const host of ['[::1]', '127.0.0.1'])
    for (const url of [node.web, node.http]) {
      const visitor = createVisitor(t, url.replace('localhost', host))
      t.equal((await visitor.fetch('/healthz')).status, 200)
    }
  const socket = connect(Number(new URL(node.http).port), '127.0.0.1').resume()
  await eventually(
    async () => (await metric('glyn_listener_used_bytes{listener="http"}')) > 0,
    'it is counted',
  )
  await Promise.all([node.close(), once(socket, 'close')])
})
