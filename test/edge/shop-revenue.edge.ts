// The shop example keeps its revenue table in a real PostgreSQL, and starts again on a database that it has used before.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { Pool } from 'pg'
import t from 'tap'
import { eventually } from '../e2e/real-node.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { root } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(300_000)
const database = await startPostgres()
const pool = new Pool({ connectionString: database.connectionString })
t.teardown(async () => {
  await pool.end()
  await database.stop()
})

const readRevenue = async () => (await pool.query('select * from shop_revenue')).rows
const rowsOf = (paid: number, refunded: number) => [
  { show: 'hamlet', paid_cents: `${paid}`, refunded_cents: `${refunded}` },
]

for (const run of ['first', 'second'])
  await t.test(`the ${run} run counts a payment and its refund once`, async t => {
    const args = ['--import', join(root, 'test/support/resolve-glyn-node.ts'), 'examples/shop/start.ts']
    const shop = spawn(...withoutTapHooks(process.execPath, args), {
      cwd: root,
      env: { ...process.env, PORT: '0', DATABASE_URL: database.connectionString },
    })
    t.teardown(() => shop.kill('SIGKILL'))
    let output = ''
    for (const stream of [shop.stdout, shop.stderr]) stream.on('data', chunk => (output += chunk))
    await eventually(async () => /^status .*\n/m.test(output) || shop.exitCode !== null, 'the shop starts')
    t.match(output, /^shop +http:/m)
    const [, url] = /^shop +(\S+)/m.exec(output)
    async function post(path: string, body: object) {
      const headers = { 'content-type': 'application/json', customer: 'ann' }
      return await (await fetch(url + path, { method: 'POST', headers, body: JSON.stringify(body) })).json()
    }
    const untilRevenueIs = (rows: object[]) =>
      eventually(async () => isDeepStrictEqual(await readRevenue(), rows), JSON.stringify(rows))

    t.strictSame(await readRevenue(), [])
    const { order } = await post('/api/hold', { show: 'hamlet', seats: ['A1', 'A2'] })
    await post('/api/pay', { order, card: 'ok' })
    await untilRevenueIs(rowsOf(5000, 0))
    await post('/api/cancel', { show: 'hamlet' })
    await untilRevenueIs(rowsOf(5000, 5000))

    shop.kill('SIGINT')
    t.strictSame(await once(shop, 'exit'), [0, null], output)
    t.strictSame(await readRevenue(), rowsOf(5000, 5000))
  })
