// CORS for pages in mobile apps, for tracing libraries, and while a node starts.
import t from 'tap'
import { loadSettings } from '../../src/cli/settings/settings.ts'
import { sourcesOf } from '../../src/cli/settings/sources-of.ts'
import { silentLog } from '../../src/core/log.ts'
import { defineUsers } from '../../src/features/users/define-users.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { withTestProvider } from '../../src/testing/given-user.ts'
import { startMemoryNode } from '../support/memory-node.ts'

const [app, kiosk, stranger] = ['capacitor://localhost', 'tauri://localhost', 'https://other.example.org']
const rules = {
  jwt: { issuer: 'https://login.example.org', audience: 'app' },
  may: (_, allow) => [allow.query('sum', 'all')],
}
const { users, signIn } = withTestProvider(defineUsers({ ...rules, origins: [app] }))
const authorization = `Bearer ${await signIn({ sub: 'ann' })}`
const tcp = { host: '127.0.0.1', port: 0 }
const sources = sourcesOf({ cwd: import.meta.dirname, env: {} }, { httpTicketOrigin: [kiosk] })
const ticketOrigins = loadSettings(['http-ticket-origin'], sources).settings['http-ticket-origin']
const server = await createControlServer({ tcp, users: 'production', ticketOrigins, log: silentLog })
t.teardown(() => server.close())

async function ask(method: string, sent: Record<string, string>) {
  const response = await fetch(`${server.url}/v1/queries/sum/all`, { method, headers: sent })
  await response.text()
  const [origin, headers, maxAge] = ['allow-origin', 'allow-headers', 'max-age'].map(name =>
    response.headers.get(`access-control-${name}`),
  )
  return { status: response.status, origin, headers, maxAge }
}
const preflight = (origin: string) => ask('OPTIONS', { origin, 'access-control-request-method': 'GET' })

t.test('a page can read that the node is starting, and keeps no permission from that', async t => {
  t.has(await preflight(stranger), { status: 204, origin: stranger, maxAge: '0' })
  t.has(await ask('GET', { origin: stranger, authorization }), { status: 503, origin: stranger })
  t.has(await ask('GET', { origin: stranger }), { status: 401, origin: null })
  server.attach(await startMemoryNode(t.parent, { users }))
  t.has(await preflight(stranger), { status: 403, origin: null })
  t.has(await ask('GET', { origin: stranger, authorization }), { status: 403, origin: null })
})

t.test('the origins of apps may be listed, and pages may send tracing headers', async t => {
  for (const origin of [app, kiosk])
    t.match(await preflight(origin), { status: 204, origin, headers: /baggage.*sentry-trace/, maxAge: '600' })
  t.has(await ask('GET', { origin: app, authorization }), { status: 200, origin: app })
  for (const origin of ['null', 'ionic://localhost'])
    t.has(await preflight(origin), { status: 403, origin: null })
  for (const origin of ['null', 'capacitor://*', 'localhost:3000', `${app}/page`])
    t.throws(() => defineUsers({ ...rules, origins: [origin] }), /exact origins/)
})
