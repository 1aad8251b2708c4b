// Runs the tests of examples/shop, and then the example itself as its README starts it.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { askInWords, eventually } from '../e2e/real-node.ts'
import { root } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const hooks = join(root, 'test/support/resolve-glyn-node.ts')
const commandOf = (...args: readonly string[]) =>
  withoutTapHooks(process.execPath, ['--import', hooks, ...args])

t.setTimeout(300_000)

t.test('the tests of the example pass', async t => {
  const command = commandOf('--test-reporter=tap', 'examples/shop/test/shop.test.ts')
  const { stdout } = await promisify(execFile)(...command, { cwd: root, timeout: 200_000 })
  t.match(stdout, /^# pass [1-9]\d+\n# fail 0$/m)
})

t.test('one command starts a shop that sells a ticket and refunds it', async t => {
  const shop = spawn(...commandOf('examples/shop/start.ts'), {
    cwd: root,
    env: { ...process.env, PORT: '0' },
  })
  t.teardown(() => shop.kill('SIGKILL'))
  let output = ''
  for (const stream of [shop.stdout, shop.stderr]) stream.on('data', chunk => (output += chunk))
  await eventually(async () => /^status .*\n/m.test(output) || shop.exitCode !== null, 'the shop has started')
  t.match(output, /^shop +http:.*\ndashboard +http:.*\nstatus /)
  const [, url, dataDir] = /^shop +(\S+).*--data-dir (\S+)/s.exec(output)
  const get = async (path: string) => await (await fetch(url + path, { headers: { customer: 'ann' } })).json()
  const post = async (path: string, body: object) => {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json', customer: 'ann' },
      body: JSON.stringify(body),
    }
    const response = await fetch(url + path, init)
    return { status: response.status, ...(await response.json()) }
  }
  const untilTicketIs = (status: string) =>
    eventually(async () => (await get('/api/tickets'))[0]?.status === status, `the ticket is ${status}`)

  t.match(await (await fetch(url)).text(), '<title>Ticket shop</title>')
  const hold = (seats: unknown) => post('/api/hold', { show: 'hamlet', seats })
  const { order, token } = await hold(['A1', 'A2'])
  t.match((await get(`/api/seats?show=hamlet&after=${token}`)).seats[0], { seat: 'A1', status: 'held' })
  t.match(await hold(['A2']), { status: 409, error: /taken/ })
  t.match(await hold(['Z9']), { status: 400, error: /seat map/ })
  t.match(await hold('A3'), { status: 400, error: /expected array/ })

  // The first answer of this card comes after the timeout of the activity.
  t.match(await post('/api/pay', { order, card: 'timeout' }), { status: 200 })
  t.match(await post('/webhook', { id: 'unsigned', reference: `${order}/1` }), { status: 401 })
  await untilTicketIs('paid')
  await eventually(
    async () => output.match(/webhook for ch-1 got 200/g)?.length === 2,
    'both webhooks are delivered',
  )

  t.match(await post('/api/cancel', { show: 'hamlet' }), { status: 200 })
  await untilTicketIs('refunded')
  t.match(await get('/api/tickets'), [{ seats: ['A1', 'A2'], cents: 5000 }])
  t.match(await askInWords(['status', '--data-dir', dataDir]), /^refund +activity +running /m)

  shop.kill('SIGINT')
  t.same(await once(shop, 'exit'), [0, null])
  t.notOk(existsSync(dataDir), 'it removes its data')
})
