// Each listener and protocol meets each kind of bad client, who asks for ten times the listener's share, on a member of a
// cluster with 512 MiB. The node lives, keeps its leaderships, and serves a good client from another address.
// If nothing else runs, set QUIET_MACHINE=1. The nodes then have the default election timeout, and one takes all floods with TLS.
import { mkdirSync, writeFileSync } from 'node:fs'
import { setPriority } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { isQuiet, startMember, watchLeaderships } from '../../e2e/flooded-member.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { createVisitor, type Protocol, tls } from '../web/visitor.ts'
import { createFlood, deafHttp2, overHttp1, overHttp2 } from './bad-clients.ts'
import { metricsAt } from './metrics-at.ts'

t.setTimeout(1_200_000)

const limitBytes = 512 * 1024 ** 2
const token = 'a-token-that-is-long-enough'
const paths = {
  web: { short: '/healthz', long: '/app/list', upload: '/app/echo' },
  http: { short: '/healthz', long: '/', upload: '/v1/commands' },
}

const folder = await createFolder(t)
const path = (name: string): string => join(folder, name)
for (const name of ['config/routes', 'dist']) mkdirSync(path(name), { recursive: true })
for (let index = 0; index < 100; index++) writeFileSync(path(`dist/${index}.jpg`), Buffer.alloc(30_000))
writeFileSync(path('dist/index.html'), 'the page')
writeFileSync(path('dist/film.mp4'), Buffer.alloc(10_000_000))
writeFileSync(
  path('config/routes/app.js'),
  `import { defineRoute } from 'glyn-node'
  export default defineRoute({ path: '/app/:action', access: 'anyone', maxConcurrent: 256,
    handle: async (request, { params }) => new Response(params.action === 'list' ? 'x'.repeat(60_000) : await request.text()) })`,
)

const member = (name: string, bootstrap: string[] = []) => ({
  ...{ topic: 't', name, dataDirectory: path(name), configDirectory: path('config') },
  // With few partitions, the hash may give a member no replica.
  ...{ partitions: 8, bootstrap, listen: ['/ip4/127.0.0.1/tcp/0'] },
})
const [http, web] = [
  { port: 0, token },
  { port: 0, static: path('dist') },
]
const witness = await startMember(t, member('witness'))
const [a, b, spare] = await Promise.all([
  startMember(t, { ...member('a', witness.addresses), http, web: { ...web, tls } }, limitBytes),
  startMember(t, { ...member('b', witness.addresses), http: { ...http, tls }, web }, limitBytes),
  startMember(t, { ...member('c', witness.addresses), web: { ...web, tls } }, limitBytes),
])
/** It takes the floods over HTTP/2. */
const c = isQuiet ? a : spare
// Real clients have machines of their own.
if (isQuiet) setPriority(15)

const { leaderships, settled } = await watchLeaderships(t, witness.control, 4)

async function visit(t: Test, url: string, listener: string, protocol: Protocol): Promise<void> {
  const { fetch, close } = createVisitor(t, url, protocol, { localAddress: '127.0.0.2' })
  const text = async (...call: Parameters<typeof fetch>) => await (await fetch(...call)).text()
  if (listener === 'http')
    t.match(await text('/v1/cluster', { headers: { authorization: `Bearer ${token}` } }), '"partitions"')
  else {
    t.equal(await text('/'), 'the page')
    t.equal((await text('/1.jpg')).length, 30_000)
  }
  close()
}

// The visitors need the whole share, so they come first. The lost HTTP/2 connections of a flood keep a varying part of it.
t.test(
  'fifty visitors load a page with 100 pictures at once, and lose none',
  { timeout: 300_000 },
  async t => {
    const visitors = Array.from({ length: 50 }, (_, index) =>
      createVisitor(t, c.web, 'HTTP/2', { localAddress: `127.0.1.${index + 1}` }),
    )
    const pictures = visitors.flatMap(({ fetch }) =>
      Array.from({ length: 100 }, async (_, index) => (await (await fetch(`/${index}.jpg`)).bytes()).length),
    )
    const results = await Promise.allSettled(pictures)
    for (const bound of ['memory', 'files'])
      for (const reason of ['stalled', 'displaced', 'refused'])
        t.comment(
          bound,
          reason,
          await metricsAt(c.control)(
            `glyn_listener_dropped_total{listener="web",bound="${bound}",reason="${reason}"`,
          ),
        )
    t.same(new Set(results.map(({ value, reason }) => value ?? String(reason))), new Set([30_000]))
    t.ok(c.peakBytes() <= limitBytes, `the peak is ${c.peakBytes()} bytes`)
    t.same(await leaderships(), settled)
  },
)

type Row = [Protocol, string, (flood: ReturnType<typeof createFlood>) => Promise<void>]

for (const [node, listener, isHttp2] of [
  [a, 'web'],
  [c, 'web', true],
  [a, 'http'],
  [b, 'web'],
  [b, 'http'],
]) {
  const url: string = node[listener]
  const isTls = url.startsWith('https')
  const metric = (name: string) => metricsAt(node.control)(`glyn_listener_${name}{listener="${listener}"`)
  const shareBytes = (listener === 'web' ? 96 : 24) * 1024 ** 2
  const countFor = (bytes: number): number => Math.ceil((10 * shareBytes) / bytes)
  const rows: Row[] = []
  if (!isHttp2) rows.push(['HTTP/1.1', 'stay idle', flood => flood.idle(countFor((isTls ? 180 : 25) * 1024))])
  for (const [name, how] of Object.entries(isHttp2 ? {} : overHttp1))
    rows.push(['HTTP/1.1', name, flood => flood.raw(countFor(how.bytes), how)])
  for (const [name, how] of Object.entries(isHttp2 ? overHttp2 : {}))
    rows.push(['HTTP/2', name, flood => flood.http2(countFor(how.bytes), how)])
  if (isHttp2)
    rows.push([
      'HTTP/2',
      'stop reading their socket',
      flood => flood.raw(countFor(deafHttp2.bytes), deafHttp2, 'h2'),
    ])

  for (const [protocol, name, run] of rows) {
    const title = `--${listener}${isTls ? ' with TLS' : ''}, ${protocol}: clients ${name}`
    t.test(title, { timeout: 300_000 }, async t => {
      const flood = createFlood({ url, paths: paths[listener] })
      t.teardown(flood.close)
      t.equal(await metric('share_bytes'), shareBytes)
      await run(flood)
      await visit(t, url, listener, protocol)
      t.comment(
        `${await metric('used_bytes')} bytes are in use, and ${await metric('dropped_total')} were dropped so far`,
      )
      flood.close()
      // Node.js may notice the loss of an HTTP/2 connection only at its idle timeout.
      if (protocol === 'HTTP/1.1')
        await eventually(async () => (await metric('used_bytes')) === 0, 'the share is free again')
      t.ok(node.peakBytes() <= limitBytes, `the peak is ${node.peakBytes()} bytes`)
      t.same(await leaderships(), settled)
    })
  }
}
