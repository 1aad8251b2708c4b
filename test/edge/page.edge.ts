// The page of a node in a real Chromium, as people use it: by what they see and by the roles that a screen reader names, never by the
// insides of the page. With SCREENSHOTS=docs/images it makes the pictures of the manual anew.
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { ask, createWorkplace, eventually, repository, runHere, settled } from '../e2e/real-node.ts'
import { httpToken, withToken } from '../support/http-token.ts'
import { freePort } from '../support/postgres-server.ts'
import { savePicture } from './save-picture.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(900_000)
const soonMs = 90_000
const workplace = createWorkplace()
t.teardown(() => workplace.close())
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

// The orders of the example, a query with a bug that the tests switch on, and a handler that fails at one order.
const config = join(workplace.folder, 'config')
const bug = join(workplace.folder, 'bug')
const invoices = join(workplace.folder, 'invoices')
cpSync(join(repository, 'examples/orders/config'), config, { recursive: true })
writeFileSync(invoices, '')
writeFileSync(
  join(config, 'queries/payments.ts'),
  `import { existsSync } from 'node:fs'
import { defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
export default defineQuery({
  name: 'payments',
  filter: { eventTypes: ['OrderPaid'] },
  onError: 'park',
  attempts: 1,
  // It keeps the node from rebuilding the query, so that the note about late entries stays.
  onMessage() {},
  init(db) { db.exec('create table if not exists payments (id text not null)') },
  handle(id, events, { db }) {
    db.prepare('insert into payments values (?)').run(existsSync(${JSON.stringify(bug)}) ? null : id)
  },
  answer: {
    all: db => db.prepare('select * from payments').all(),
    to: {
      parameters: z.strictObject({ order: z.string(), limit: z.int().optional() }),
      answer: (db, { order }) => db.prepare('select id, 1 as payments from payments where id = ?').all(order),
    },
  },
})`,
)
writeFileSync(
  join(config, 'handlers/invoice.ts'),
  `import { appendFileSync } from 'node:fs'
import { defineHandler } from 'glyn-node'
export default defineHandler({
  name: 'invoice',
  filter: { eventTypes: ['OrderPlaced'] },
  onError: 'retry',
  async handle({ aggregate: { id }, data }) {
    if (data.sku === 'gadgte') throw new Error('there is no article gadgte')
    appendFileSync(${JSON.stringify(invoices)}, id + '\\n')
  },
})`,
)

const port = await freePort()
const url = `http://127.0.0.1:${port}`
writeFileSync(
  join(config, 'handlers/refund.ts'),
  `import { defineActivity } from 'glyn-node'
export default defineActivity({ name: 'refund', filter: { eventTypes: ['OrderCancelled'] }, handle: () => [] })`,
)
mkdirSync(join(config, 'routes'))
for (const [name, call] of Object.entries({
  restock: `execute('stock', params.id, { type: 'Restock', data: { quantity: 1 } })`,
  paid: `query('payments', 'to', { order: params.id })`,
}))
  writeFileSync(
    join(config, `routes/${name}.js`),
    `import { defineRoute } from 'glyn-node'
export default defineRoute({
  method: 'POST', path: '/api/${name}/:id', access: 'anyone',
  handle: async (_, { params, asApplication }) => Response.json(await asApplication.${call}),
})`,
  )
const args = ['--config', config, '--partitions', '1']
const first = await workplace.start('node-1', [...args, '--http', `127.0.0.1:${port}`])
const join1 = ['--config', config, '--bootstrap', first.ready.addresses[0] ?? '']
const second = await workplace.start('node-2', [...join1, '--web', '127.0.0.1:0'])
const third = await workplace.start('node-3', join1)
await settled(first, 3)
const client = createControlClient({ url, ...withToken })
t.teardown(() => client.close())
const send = (id: string, type: string, data: object = {}) =>
  client.execute('order', id, { type, data }, { timeoutMs: 60_000 })
const stock = (sku: string, quantity: number) =>
  client.execute('stock', sku, { type: 'Restock', data: { quantity } }, { timeoutMs: 60_000 })

const browser = await startBrowser(t)

const faults: string[] = []

async function openPage(
  t: Test,
  options: Parameters<typeof browser.newContext>[0] = {},
  address = url,
): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options })
  t.teardown(() => context.close())
  context.setDefaultTimeout(soonMs)
  await context.addInitScript(
    `if (location.protocol === 'http:') sessionStorage.setItem('glyn-token', '${httpToken}')`,
  )
  const page = await context.newPage()
  page.on('pageerror', error => faults.push(String(error)))
  page.on('console', message => message.type() === 'error' && faults.push(message.text()))
  await page.goto(address)
  return page
}

const view = (page: Page, name: string) =>
  page
    .getByRole('navigation')
    .getByRole('link', { name: new RegExp(`^${name}`) })
    .click()

/**
 * At a desk and on a phone, light and dark: nothing for axe to complain of, and nothing wider than the screen. A picture
 * ends below the element `last`.
 */
async function look(
  t: Test,
  page: Page,
  name: string,
  last = page.locator('main > :last-child'),
): Promise<void> {
  if (await page.evaluate(`typeof axe === 'undefined'`)) await page.evaluate(axe)
  for (const [device, viewport] of [
    ['desk', { width: 1280, height: 900 }],
    ['phone', { width: 390, height: 844 }],
  ] as const) {
    await page.setViewportSize(viewport)
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme })
      // Describing the elements that pass would take longer than checking them.
      const found = (await page.evaluate(`axe.run({ resultTypes: ['violations'] })`)) as {
        readonly violations: readonly {
          readonly id: string
          readonly nodes: readonly { readonly html: string }[]
        }[]
      }
      const violations = found.violations.map(({ id, nodes }) => [
        id,
        ...nodes.map(({ html }) => html.slice(0, 200)),
      ])
      t.same(violations, [], `${name}, ${device}, ${colorScheme}`)
      const width = (await page.evaluate('document.documentElement.scrollWidth')) as number
      t.ok(width <= viewport.width, `${name} fits a ${device}`)
      await savePicture(page, `${name}-${device}-${colorScheme}`, last)
    }
  }
  await page.setViewportSize({ width: 1280, height: 900 })
  await page.emulateMedia({ colorScheme: 'light' })
}

const find = async (page: Page, text: string): Promise<void> => {
  await page.getByRole('searchbox').fill(text)
  await page.getByRole('searchbox').press('Enter')
}

t.test(
  'a customer asks about order 300: it waits for its payment, and when it will be cancelled',
  async t => {
    await stock('gadget', 1000)
    await send('o-300', 'PlaceOrder', { sku: 'gadget', quantity: 1 })
    const page = await openPage(t)
    await page.getByRole('status').getByText('Healthy').waitFor()
    await find(page, 'o-300')
    await look(t, page, 'find')
    await page.getByRole('link', { name: 'The story of order/o-300' }).click()
    await page.getByText(/^Waiting for payment: at .*, CancelOrder is sent to order\/o-300\.$/).waitFor()
    const reserved = page.getByRole('article', { name: 'stock/gadget: StockReserved' })
    await reserved.waitFor()
    await send('o-300', 'PayOrder')
    await page.getByRole('article', { name: 'order/o-300: OrderConfirmed' }).waitFor()
    await page.getByText('finished').waitFor()
    await page.getByText('timer payment set, and cancelled later').waitFor()
    await look(t, page, 'story')
    await reserved.getByText('StockReserved').click()
    await reserved.getByText('"orderId": "o-300"').waitFor()
    await reserved.getByRole('link', { name: 'The event with its metadata' }).click()
    await page.getByText('glyn.causationId').waitFor()

    await stock('rare', 1)
    await send('o-301', 'PlaceOrder', { sku: 'rare', quantity: 2 })
    await find(page, 'order/o-301')
    await page.getByRole('link', { name: 'The story of order/o-301' }).click()
    await page.getByText('stock/rare refused Reserve: 1 are there, asked for 2.').waitFor()
    await look(t, page, 'refused')
    await view(page, 'Map')
    await page.getByRole('link', { name: 'fulfilment' }).waitFor()
    await look(t, page, 'healthy-map')
  },
)

t.test('from a red line to the event that causes it, put aside, and the orders behind it done', async t => {
  await send('typo', 'PlaceOrder', { sku: 'gadgte', quantity: 1 })
  for (let number = 1; number <= 7; number += 1)
    await send(`o-${number}`, 'PlaceOrder', { sku: 'gadget', quantity: 1 })
  const page = await openPage(t)
  await page.getByRole('link', { name: 'Show the failures' }).first().click()
  const invoice = page.getByRole('region', { name: 'handler invoice' })
  await invoice.getByText('there is no article gadgte', { exact: true }).waitFor()
  await invoice.getByText('7 orders wait behind order/typo.').waitFor()
  await invoice.getByText('The event', { exact: true }).click()
  await invoice.getByText('"sku": "gadgte"').waitFor()
  await look(t, page, 'failing', invoice.getByRole('link', { name: 'Story', exact: true }))
  await view(page, 'Map')
  await page.getByRole('link', { name: 'fulfilment' }).waitFor()
  await page.getByRole('link', { name: 'refund activity' }).waitFor()
  await look(t, page, 'map')
  await page.getByText('Show as a table').click()
  await page.getByRole('row', { name: /^order handler invoice \d+$/ }).waitFor()
  await page.getByRole('row', { name: /^process fulfilment stock \d+$/ }).waitFor()
  await page.getByRole('link', { name: 'invoice 1 failure' }).click()
  await invoice.getByRole('button', { name: 'Park' }).click()
  await invoice.getByText('Later events of order/typo wait behind it.').waitFor()
  await eventually(
    async () => readFileSync(invoices, 'utf8').includes('o-7\n'),
    'the orders behind it are done',
  )
  t.match(readFileSync(invoices, 'utf8'), /o-1\no-2\no-3\no-4\no-5\no-6\no-7\n$/)
  await invoice.getByRole('button', { name: 'Drop', exact: false }).first().click()
  await page.getByRole('dialog').getByRole('button', { name: 'Drop' }).click()
  await invoice.waitFor({ state: 'detached' })
})

for (const name of ['receipt', 'fulfilment'])
  t.test(`an operator pauses and resumes ${name}`, async t => {
    const page = await openPage(t)
    await view(page, 'Processing')
    await page.getByRole('button', { name: `Pause ${name}` }).click()
    await page.getByText('Paused on all nodes.').waitFor()
    const statuses = () =>
      Promise.all([first, second, third].map(({ dataDir }) => ask(['status', '--data-dir', dataDir])))
    const isPaused = async (): Promise<boolean> =>
      (await statuses()).some(({ reactions }) =>
        reactions.some(one => one.name === name && one.pausedBy === 'operator'),
      )
    t.ok(await isPaused())
    await page.getByRole('button', { name: `Resume ${name}` }).click()
    await page.getByText('Resumed on all nodes.').waitFor()
    t.notOk(await isPaused())
  })

t.test('somebody retries what the query of each node could not do', async t => {
  writeFileSync(bug, '')
  await send('o-1', 'PayOrder')
  await send('o-2', 'PayOrder')
  const page = await openPage(t)
  await page.getByRole('status').getByText('1 problem').waitFor()
  await view(page, 'Processing')
  const payments = page.getByRole('region', { name: 'query payments' })
  await payments.getByText('on node-1, node-2, node-3').first().waitFor()
  await look(t, page, 'processing', payments)
  rmSync(bug)
  await payments.getByRole('button', { name: 'Retry all' }).click()
  await payments.waitFor({ state: 'detached' })
  await page.getByRole('status').getByText('Healthy').waitFor()
  for (const { ready } of [first, second, third]) {
    const node = createControlClient({ socketPath: ready.control })
    const rows = (await node.query('payments', 'all', {})) as readonly { readonly id: string }[]
    t.same(new Set(rows.map(({ id }) => id)), new Set(['o-300', 'o-1', 'o-2']), 'each node has them now')
    await node.close()
  }
})

t.test('the command line retries it on every node, too', async t => {
  writeFileSync(bug, '')
  await send('o-3', 'PayOrder')
  const isParked = async (): Promise<boolean> => {
    const { owners } = await client.failures.list()
    return owners.some(({ failures }) => failures.some(({ nodes }) => nodes.length === 3))
  }
  await eventually(isParked, 'each node has put it aside')
  rmSync(bug)
  const { code, stdout } = await runHere(['queries', 'retry', 'payments', '--all', '--url', url])
  t.same([code, stdout], [0, '3 handled on node-1, node-2, node-3; 0 left\n'])
})

t.test('the routes of another node are on the map, and have a speed', async t => {
  for (const path of ['restock/spare', 'paid/o-300'])
    t.equal((await fetch(`${second.ready.web}/api/${path}`, { method: 'POST' })).status, 200)
  const page = await openPage(t)
  await view(page, 'Map')
  await page.getByRole('link', { name: 'paid POST /api/paid/:id' }).waitFor()
  await look(t, page, 'routes')
  await page.getByText('Show as a table').click()
  for (const name of ['route restock stock 1', 'query payments route paid 1'])
    await page.getByRole('row', { name }).waitFor()
  await page.getByRole('link', { name: /^restock/ }).click()
  await page
    .getByRole('table', { name: 'Routes' })
    .getByRole('row', { name: /^\/api\/restock\/:id .* ms/ })
    .waitFor()
})

t.test('from "it is slow" to the command that is', async t => {
  const page = await openPage(t)
  await view(page, 'Speed')
  const commands = page.getByRole('table', { name: 'Commands' })
  await commands.getByRole('row', { name: /^order PlaceOrder .* ms/ }).waitFor()
  // Sent by the process, and by nobody else.
  await commands.getByRole('row', { name: /^stock Reserve .* ms/ }).waitFor()
  await page
    .getByRole('table', { name: 'Handlers' })
    .getByRole('row', { name: /^invoice / })
    .waitFor()
  await look(t, page, 'speed')
})

t.test('somebody looks at an aggregate, understands a refusal, and sends a command', async t => {
  await send('o-300', 'PayOrder')
  const page = await openPage(t)
  await view(page, 'Aggregates')
  await page.getByRole('region', { name: 'Types' }).getByText('stock').waitFor()
  await look(t, page, 'types')
  await page.getByRole('combobox', { name: 'Type' }).fill('order')
  await page.getByLabel('Id', { exact: true }).fill('o-300')
  await page.getByRole('button', { name: 'Find' }).click()
  const refused = page.getByRole('list', { name: 'Refused commands' })
  await refused.getByText('PayOrder: an order that is confirmed cannot be paid').waitFor()
  await page.getByRole('region', { name: 'State' }).getByText('"status": "confirmed"').waitFor()
  const state = page.getByRole('region', { name: 'State' })
  await state.getByRole('slider', { name: 'After event' }).press('ArrowLeft')
  await state.getByText('as it was after event 2').waitFor()
  await state.getByText('OrderPaid').waitFor()
  await state.getByRole('row', { name: 'status "placed" "paid"' }).waitFor()
  t.match(page.url(), /order\/o-300\?event=2$/, 'the address names the event')
  await look(t, page, 'aggregate-then')
  await state.getByRole('link', { name: 'Now' }).click()
  await state.getByText('now, after event 3').waitFor()
  const events = page.getByRole('region', { name: 'Events' })
  await events.getByText('OrderPlaced').click()
  await events.getByText('"quantity": 1').waitFor()
  await look(t, page, 'aggregate')
  await find(page, 'gadget')
  await page.getByRole('link', { name: 'State and events' }).first().click()
  const form = page.getByRole('form', { name: 'Send a command' })
  await form.getByLabel('Command').selectOption('Restock')
  await form.getByLabel('quantity').fill('30')
  await form.getByRole('button', { name: 'Send' }).click()
  await form.getByText('Accepted: 1 event, Restocked.').waitFor()
})

t.test('somebody asks a query, and a colleague opens the address of the answer', async t => {
  const page = await openPage(t)
  await view(page, 'Questions')
  await look(t, page, 'questions')
  await page.getByLabel('Question').selectOption('payments to')
  const form = page.getByRole('form', { name: 'Ask' })
  await form.getByLabel('order').fill('o-300')
  await form.getByRole('button', { name: 'Ask' }).click()
  const answer = page.getByRole('table', { name: 'Answer' })
  await answer.getByRole('row', { name: 'o-300 1' }).waitFor()
  t.match(page.url(), /#\/questions\/payments\/to\?order=o-300$/)
  const colleague = await openPage(t, {}, page.url())
  await colleague.getByRole('table', { name: 'Answer' }).getByRole('row', { name: 'o-300 1' }).waitFor()

  await page.getByLabel('Question').selectOption('orders count')
  await page.getByLabel('Parameters, as JSON').fill('{')
  await form.getByRole('button', { name: 'Ask' }).click()
  await form.getByText('The data is not valid JSON').waitFor()
  await page.getByLabel('Parameters, as JSON').fill('{}')
  await form.getByRole('button', { name: 'Ask' }).click()
  await answer.getByRole('row', { name: /^confirmed \d+$/ }).waitFor()
  await look(t, page, 'answer')
})

t.test('an answer on the dashboard is live until it is paused', async t => {
  const page = await openPage(t)
  await view(page, 'Questions')
  await page.getByLabel('Question').selectOption('orders get')
  await page.getByLabel('Parameters, as JSON').fill('{"id":"o-watched"}')
  await page.getByRole('form', { name: 'Ask' }).getByRole('button', { name: 'Ask' }).click()
  await page.getByText('This answer is live.').waitFor()
  await stock('watched', 1)
  await send('o-watched', 'PlaceOrder', { sku: 'watched', quantity: 1 })
  const answer = page.getByRole('table', { name: 'Answer' })
  await answer.getByRole('row', { name: /^o-watched / }).waitFor()

  await page.getByRole('button', { name: 'Pause' }).click()
  await page.getByText('This answer is paused.').waitFor()
  await send('o-watched', 'PayOrder')
  for await (const update of client.watch('orders', 'get', { id: 'o-watched' }, { after: 'now' }))
    if (update.answer.status === 'confirmed') break
  const confirmed = answer.getByRole('row', { name: 'o-watched confirmed' })
  t.equal(await confirmed.count(), 0)
  await page.getByRole('button', { name: 'Resume' }).click()
  await confirmed.waitFor()
})

t.test('somebody follows the events of one type, and what is read stays where it is', async t => {
  const page = await openPage(t)
  await view(page, 'Events')
  const latest = page.getByRole('region', { name: 'Latest events' })
  await latest.getByText('OrderPaid').first().waitFor()
  await page.getByLabel('Event type').fill('OrderPlaced')
  await page.getByRole('button', { name: 'Filter' }).click()
  await latest.getByText('OrderPaid').first().waitFor({ state: 'detached' })
  t.match(page.url(), /eventType=OrderPlaced$/, 'the filter has an address')
  await latest.getByText('order/o-7').first().click()
  await send('o-live', 'PlaceOrder', { sku: 'gadget', quantity: 1 })
  await latest.getByRole('button', { name: 'Show 1 newer event' }).click()
  await latest.getByText('order/o-live').first().waitFor()
  await look(t, page, 'events')
})

t.test('five thousand events change nothing about that', async t => {
  // Many at once share a commit. In a batch, each command of an aggregate would wait for the one before.
  for (let sent = 0; sent < 5000; sent += 100)
    await Promise.all(Array.from({ length: 100 }, () => stock('bulk', 1)))
  const page = await openPage(t)
  await find(page, 'bulk')
  await page.getByRole('link', { name: 'State and events' }).first().click()
  await page.getByText('5,000 events').waitFor()
  await page.getByRole('button', { name: 'Show older events' }).click()
  await page.getByText('#4890').waitFor()
  await page.getByRole('button', { name: 'Previous event' }).click()
  await page.getByRole('row', { name: 'available 4998 4999' }).waitFor()
  await look(t, page, 'many-events')
  await page.getByRole('link', { name: 'Story', exact: true }).click()
  await page.getByText('The first 4900 events of stock/bulk are left out.').waitFor()
  await look(t, page, 'many-steps')
  await view(page, 'Events')
  await page.getByRole('region', { name: 'Latest events' }).getByText('stock/bulk').first().waitFor()
  await look(t, page, 'many-latest')
})

t.test('a token that may only look is offered nothing else', async t => {
  const { token } = await client.tokens.create('looking', { may: ['events order/*', 'load order/*'] })
  const context = await browser.newContext()
  t.teardown(() => context.close())
  context.setDefaultTimeout(soonMs)
  await context.addInitScript(`sessionStorage.setItem('glyn-token', ${JSON.stringify(token)})`)
  const page = await context.newPage()
  await page.goto(`${url}/#/story/${encodeURIComponent('order/o-300')}`)
  await page
    .getByText('The token looking has these permissions: events order/*, load order/*.', { exact: false })
    .waitFor()
  await page.getByRole('article', { name: 'order/o-300: OrderConfirmed' }).waitFor()
  t.equal(await page.getByText('stock/gadget').count(), 0, 'nothing of the stock')
  t.equal(await page.getByRole('link', { name: /Processing|Questions/ }).count(), 0)
})

t.test('the note about the entries that were retried out of order is marked', async t => {
  const page = await openPage(t)
  await page.getByRole('status').getByText('Healthy, with 1 note to act on').waitFor()
  t.match(await page.locator('.problems li').allTextContents(), [/^Needs action.*payments .* out of order/])
})

t.test('somebody sees that the cluster is healthy, and which node is dead after one was killed', async t => {
  const page = await openPage(t)
  const status = page.getByRole('status')
  await status.getByText('Healthy').waitFor()
  await page.getByText('The partition and the controller have a leader and their replicas.').waitFor()
  await page.getByText(/^the whole cluster, since /).waitFor()
  await look(t, page, 'cluster')
  await third.kill('SIGKILL')
  await status.getByText('1 problem').waitFor()
  await page.getByText(/Node node-3 cannot be reached, for/i).waitFor()
  await page
    .getByRole('row', { name: /node-3/ })
    .getByText('unreachable for')
    .waitFor()
  await page.getByText('2 with a replica missing').waitFor()
  await page
    .getByText('The cluster accepts commands. If another node fails, commands will be blocked.')
    .waitFor()
  await look(t, page, 'dead-node', page.getByText('Leaders and replicas'))
})

t.test('nothing failed in the page meanwhile', async t => {
  t.same(faults, [])
})
