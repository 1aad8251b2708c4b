// Three real nodes behind deploy/haproxy.cfg go through both deployments of a renamed field and one rollback, as
// docs/operate/deploying.md describes them. Meanwhile, commands, webhooks and page loads arrive, and none is retried.
import { execSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace, eventually, settled } from '../e2e/real-node.ts'
import { filesOf, type Order, rowsOf } from '../features/queries/shop-releases.ts'
import { readDocument } from '../support/anchors.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { freePort } from '../support/postgres-server.ts'
import { checkout } from '../support/test-files.ts'

t.setTimeout(hangDeadlineMs)

const workplace = createWorkplace()
t.teardown(() => workplace.close())

const token = 'the-token-of-the-rollout-test-0123456789'
const tokenFile = join(workplace.folder, 'http-token')
writeFileSync(tokenFile, token, { mode: 0o600 })

const webhook = `import { defineRoute } from 'glyn-node'
export default defineRoute({
  method: 'POST', path: '/orders', access: 'anyone',
  async handle(request, { asApplication }) {
    const { id, amount } = await request.json()
    const outcome = await asApplication.execute('order', id, { type: 'Place', data: { amount } }, { commandId: id })
    return Response.json(outcome.type)
  },
})`

const [addScripts, replacePages] = readDocument('docs/operate/deploying.md#deploy-a-web-page').match(
  /(?<=`)rsync [^`]+/g,
)

async function createMachine(name: string) {
  const folder = join(workplace.folder, `${name}-files`)
  const write = (files: Record<string, string>, into: string) => {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, into, file)), { recursive: true })
      writeFileSync(join(folder, into, file), text)
    }
  }
  return {
    name,
    folder,
    ports: { mesh: await freePort(), web: await freePort(), http: await freePort() },
    copyCode: (release: number) => write({ ...filesOf(release), 'routes/orders.ts': webhook }, 'config'),
    copyPage(release: number, command: string) {
      const script = `assets/index.3f2a1b9${release}.js`
      rmSync(join(folder, 'dist'), { recursive: true, force: true })
      write({ 'index.html': `<script src="/${script}"></script>`, [script]: `// ${release}` }, 'dist')
      execSync(command, { cwd: folder })
    },
  }
}

/** Replaces only the addresses, and the certificate with plain HTTP. */
async function startHaproxy(t: Test, machines) {
  const [web, api] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
  const config = machines.reduce(
    (text, { name, ports }) =>
      text
        .replace(`${name}:3000`, `127.0.0.1:${ports.web}`)
        .replace(`${name}:8080`, `127.0.0.1:${ports.http}`),
    readFileSync(join(checkout, 'deploy/haproxy.cfg'), 'utf8')
      .replace(/bind :443 .*/, `bind ${web}`)
      .replace('bind 127.0.0.1:8080', `bind ${api}`),
  )
  writeFileSync(join(workplace.folder, 'haproxy.cfg'), config)
  const env = { PATH: `${process.env.PATH}:/usr/sbin` }
  const haproxy = spawn('haproxy', ['-db', '-f', 'haproxy.cfg'], {
    cwd: workplace.folder,
    env,
    stdio: 'ignore',
  })
  t.teardown(() => haproxy.kill('SIGKILL'))
  await once(haproxy, 'spawn')
  for (const address of [web, api]) await untilReady(`http://${address}`)
  return { web: `http://${web}`, api: `http://${api}` }
}

async function fetchText(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(60_000) })
  const text = await response.text()
  if (response.status !== 200) throw new Error(`${url}: ${response.status} ${text}`)
  return text
}

const untilReady = (url: string) =>
  eventually(async () => Boolean(await fetchText(`${url}/readyz`)), `${url} is ready`)

t.test('no request fails, and all read models are equal', { timeout: hangDeadlineMs }, async t => {
  const machines = []
  for (const name of ['node-1', 'node-2', 'node-3']) machines.push(await createMachine(name))
  const bootstrap = machines.flatMap(({ ports }) => ['--bootstrap', `127.0.0.1:${ports.mesh}`])
  const nodes = await Promise.all(
    machines.map(({ name, folder, ports, copyCode, copyPage }) => {
      copyCode(0)
      copyPage(0, replacePages)
      return workplace.start(name, [
        ...['--partitions', '4', '--expect', '3', '--listen', `127.0.0.1:${ports.mesh}`, ...bootstrap],
        ...['--config', join(folder, 'config'), '--web-static', join(folder, 'public')],
        ...['--web', `127.0.0.1:${ports.web}`, '--http', `127.0.0.1:${ports.http}`, '--stop-delay', '5s'],
        ...['--http-token-file', tokenFile],
      ])
    }),
  )
  for (const node of nodes) await untilReady(node.ready.web)
  const { web, api } = await startHaproxy(t, machines)

  const orders: Order[] = []
  const placeWith = (send: (order: Order) => Promise<unknown>) => () => {
    const order = { id: `o-${orders.length}`, amount: orders.length + 1, release: 0 }
    orders.push(order)
    return send(order)
  }
  const post = (url: string, body: object, headers = {}) =>
    fetchText(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    })
  const loadPage = async () => fetchText(web + /src="(.+?)"/.exec(await fetchText(`${web}/`))[1])
  const requests = [
    placeWith(({ id, amount }) =>
      post(
        `${api}/v1/aggregates/order/${id}/commands`,
        { command: 'Place', data: { amount } },
        { authorization: `Bearer ${token}` },
      ),
    ),
    placeWith(order => post(`${web}/orders`, order)),
    loadPage,
  ]
  const failures: string[] = []
  let isDone = false
  t.teardown(() => {
    isDone = true
  })
  const traffic = requests.map(async request => {
    for (; !isDone; await sleep(250))
      await request().catch(error => failures.push(`${error} ${error.cause ?? ''}`))
  })

  async function restartAll(release: number): Promise<void> {
    for (const [index, node] of nodes.entries()) {
      await settled(node, 3)
      // The files arrive while the old release still runs, as with `git pull`.
      machines[index].copyCode(release)
      t.equal(await node.kill('SIGTERM'), 0)
      await node.restart()
      await untilReady(node.ready.http)
    }
  }
  /** Each machine gets its page a little later than the previous one, and visitors arrive in between. */
  async function copyPages(release: number, command: string): Promise<void> {
    for (const machine of machines) {
      machine.copyPage(release, command)
      for (let load = 0; load < 5; load += 1) await loadPage()
    }
  }

  for (const release of [1, 2]) {
    await copyPages(release, addScripts)
    await restartAll(release)
    await copyPages(release, replacePages)
    t.equal(await loadPage(), `// ${release}`)
  }
  await copyPages(1, replacePages)
  await restartAll(1)
  t.equal(await loadPage(), '// 1')
  isDone = true
  await Promise.all(traffic)

  t.strictSame(failures, [])
  t.comment(`${orders.length} orders`)
  for (const node of nodes) {
    const client = createControlClient({ socketPath: node.ready.control })
    t.teardown(() => client.close())
    await eventually(
      async () => (await client.status()).queries.every(query => query.building === null),
      'it has built',
    )
    for (const query of ['everything', 'filtered', 'names'])
      t.strictSame(
        await client.query(query, 'rows', {}, { after: 'now', timeoutMs: 60_000 }),
        rowsOf(1, orders),
        query,
      )
  }
})
