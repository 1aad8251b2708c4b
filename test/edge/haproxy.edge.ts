// A node behind deploy/haproxy.cfg. Only ports, the certificate and the address of the name server are replaced.
import { spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { createVisitor, tls } from '../server/web/visitor.ts'
import { freePort } from '../support/postgres-server.ts'

t.setTimeout(300_000)

const workplace = createWorkplace()
t.teardown(() => workplace.close())
const at = (name: string) => join(workplace.folder, name)
const token = 'a'.repeat(64)
writeFileSync(at('http-token'), token, { mode: 0o600 })
writeFileSync(at('glyn.pem'), readFileSync(tls.cert, 'utf8') + readFileSync(tls.key, 'utf8'))
cpSync(join(repository, 'config'), at('config'), { recursive: true })
mkdirSync(at('config/routes'))
writeFileSync(
  at('config/routes/who.ts'),
  `import { defineRoute } from 'glyn-node'
export default defineRoute({
  method: 'GET', path: '/who', access: 'anyone',
  handle: (request, { clientAddress }) => new Response(clientAddress + ' ' + new URL(request.url).protocol),
})`,
)

/** The name server knows only node-1, and at first has an address where nothing listens. */
let address = [127, 0, 0, 2]
const dns = createSocket('udp4', (query, sender) => {
  const question = query.subarray(12, query.indexOf(0, 12) + 5)
  const isKnown = question.includes('node-1')
  const header = [query[0], query[1], 0x81, isKnown ? 0x80 : 0x83, 0, 1, 0, isKnown ? 1 : 0, 0, 0, 0, 0]
  const record = isKnown ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, ...address] : []
  dns.send(Buffer.from([...header, ...question, ...record]), sender.port, sender.address)
})
await once(dns.bind(0, '127.0.0.1'), 'listening')
dns.unref()

const [web, api] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
const ports = { 3000: await freePort(), 8080: await freePort() }
const config = readFileSync(join(repository, 'deploy/haproxy.cfg'), 'utf8')
  .replace('bind :443', `bind ${web}`)
  .replace('bind 127.0.0.1:8080', `bind ${api}`)
  .replace(/(?<=:)(3000|8080)\b/g, port => ports[port])
  .replace('/etc/ssl/glyn.pem', at('glyn.pem'))
  .replace('parse-resolv-conf', `nameserver test 127.0.0.1:${dns.address().port}`)
writeFileSync(at('haproxy.cfg'), config)
const flags = /^# {3}(--.*)/m
  .exec(config)[1]
  .replace(/0\.0\.0\.0|<.*>/g, '127.0.0.1')
  .replace(' http-token ', ` ${at('http-token')} `)
await workplace.start('node-1', [...flags.split(' '), '--config', at('config'), '--partitions', '1'])

const haproxy = spawn('haproxy', ['-db', '-n', '100', '-f', at('haproxy.cfg')], {
  env: { PATH: `${process.env.PATH}:/usr/sbin` },
})
t.teardown(() => haproxy.kill('SIGKILL'))
let log = ''
haproxy.stderr.on('data', chunk => (log += chunk))
await once(haproxy, 'spawn')

t.test('HAProxy starts while names are unknown, and follows a node to its new address', async t => {
  await eventually(async () => log.includes('127.0.0.2'), 'HAProxy has the old address')
  address = [127, 0, 0, 1]
  const ask = () =>
    fetch(`http://${api}/v1/queries/balance/total`, { headers: { authorization: `Bearer ${token}` } })
  await eventually(async () => (await ask()).ok, 'the sample answers')
  t.match(await (await ask()).text(), '"accounts":0')
})

t.test('a route sees the address and the scheme of a visitor, who cannot choose them', async t => {
  // The second visitor has the address that the node trusts.
  for (const [protocol, localAddress] of [
    ['HTTP/1.1', '127.0.0.7'],
    ['HTTP/2', '127.0.0.1'],
  ]) {
    const visitor = createVisitor(t, `https://${web}`, protocol, { localAddress })
    await eventually(async () => (await visitor.fetch('/who')).ok, 'the route answers')
    for (const headers of [{}, { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'http' }])
      t.equal(await (await visitor.fetch('/who', { headers })).text(), `${localAddress} https:`)
  }
})
