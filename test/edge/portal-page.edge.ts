// The React page of examples/subscriptions in a real Chromium, against `glyn-node dev --users` on another origin.

import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { build } from 'esbuild'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { connect } from '../../src/client/connect.ts'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { freePort } from '../support/postgres-server.ts'
import { startingWith } from '../support/starting-with.ts'
import { inspectPage } from './inspect-page.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(600_000)
const soonMs = 90_000

/** Serves the page from the source of the checkout. test/manual/starter.edge.ts runs it with Vite. */
async function servePage(nodeUrl: string, isDevelopment = true) {
  const web = join(repository, 'examples/subscriptions/web')
  const { outputFiles } = await build({
    entryPoints: [join(web, 'main.tsx')],
    write: false,
    bundle: true,
    jsx: 'automatic',
    define: { NODE_URL: JSON.stringify(nodeUrl), IS_DEVELOPMENT: String(isDevelopment) },
  })
  const files = {
    '/main.tsx': ['text/javascript', outputFiles[0].text],
    '/style.css': ['text/css', readFileSync(join(web, 'style.css'))],
  }
  const server = createServer(({ url }, response) => {
    const [type, body] = files[url] ?? ['text/html', readFileSync(join(web, 'index.html'))]
    response.writeHead(200, { 'content-type': type }).end(body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { url: `http://127.0.0.1:${server.address().port}`, close: () => void server.close() }
}

const workplace = createWorkplace()
t.teardown(() => workplace.close())
const config = join(workplace.folder, 'config')
cpSync(join(repository, 'examples/subscriptions/config'), config, { recursive: true })
const address = `127.0.0.1:${await freePort()}`
const flags = ['--users', '--config', config, '--partitions', '4', '--http', address]
const [node, browser, site] = await Promise.all([
  workplace.start('node', flags, { command: 'dev' }),
  startBrowser(t),
  servePage(`http://${address}`),
])
t.teardown(() => site.close())
const operator = await connect(node.ready.control)
t.teardown(() => operator.close())

const pageErrors: string[] = []

async function openPage(t: Test, url = site.url): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 } })
  t.teardown(() => context.close())
  const page = await context.newPage()
  page.setDefaultTimeout(soonMs)
  page.on('pageerror', error => pageErrors.push(error.message))
  // React reports misused hooks on the console. Chromium reports failed requests there too.
  page.on('console', message => {
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      pageErrors.push(message.text())
  })
  await page.goto(url)
  return page
}

const button = (page: Page, name: string) => page.getByRole('button', { name })
const card = (page: Page, name: string) => page.getByRole('region', { name })
const row = (page: Page, title: string) =>
  page.getByRole('listitem').filter({ has: page.getByText(title, { exact: true }) })
const untilPlan = (page: Page, name: string) =>
  page.getByRole('article', { name }).getByText('Current plan').waitFor()

async function signIn(page: Page, name: string): Promise<Page> {
  await button(page, name).click()
  await page.getByLabel('Title').waitFor()
  return page
}

async function submitTicket(page: Page, title: string): Promise<void> {
  await page.getByLabel('Title').fill(title)
  await button(page, 'Open ticket').click()
}

async function openTicket(page: Page, title: string): Promise<void> {
  await submitTicket(page, title)
  await row(page, title).waitFor()
  await page.waitForFunction("document.querySelector('input').value === ''")
}

const openAsSupport = (id: string, title: string) =>
  operator.execute('ticket', id, { type: 'Open', data: { title } }, { timeoutMs: soonMs })

const [ann, bob, gina] = (await Promise.all([openPage(t), openPage(t), openPage(t)])) as [Page, Page, Page]

t.test('users sign in, create organisations and invite members', async t => {
  await button(ann, 'Ann').waitFor()
  await inspectPage(t, ann, 'sign-in')
  const error = { code: 'INVALID_ARGUMENT', message: 'a gateway refuses the first save of the name' }
  const headers = { 'access-control-allow-origin': site.url }
  await bob.route('**/commands', route => route.fulfill({ status: 400, headers, json: { error } }), {
    times: 1,
  })
  await button(bob, 'Bob').click()
  await bob.getByText('Your name is not saved yet').waitFor()
  await inspectPage(t, bob, 'welcome')
  const hank = await openPage(t)
  await button(hank, 'Hank').click()
  for (const [page, name, org, invited, invitedName] of [
    [ann, 'Ann', 'acme', bob, 'Bob'],
    [gina, 'Gina', 'globex', hank, 'Hank'],
  ] as const) {
    await button(page, name).click()
    await page.getByLabel('New organisation').fill('.')
    await button(page, 'Create').click()
    t.match(await page.getByRole('alert').textContent(), 'Use only the letters a to z')
    await page.getByLabel('New organisation').fill(`${org.toUpperCase()} `)
    await button(page, 'Create').click()
    await button(page, 'Create a link').click()
    await invited.goto(await page.getByLabel('Copy this link').inputValue())
    await button(invited, 'Accept').click()
    await row(page, invitedName).waitFor()
    await button(page, 'Revoke').waitFor({ state: 'detached' })
  }
  await row(bob, 'Ann').waitFor()
  t.equal(await card(bob, 'Members').getByRole('button').count(), 0)
  t.equal(await button(ann, 'Remove Ann').count(), 0, 'the last administrator cannot be removed')
})

t.test('a command of an administrator reaches the pages of one tenant', async t => {
  // Record whether the button is ever enabled again before the page shows the new plan.
  await ann.evaluate(`{
    const plan = document.querySelector('[aria-label=Plan]')
    states = []
    new MutationObserver(() => states.push(plan.querySelector('.current') ? 'shown' : plan.querySelector(':disabled') ? 'pending' : 'idle'))
      .observe(plan, { subtree: true, childList: true, attributes: true })
  }`)
  await button(ann, 'Choose Pro').click()
  await Promise.all([
    untilPlan(ann, 'Pro'),
    untilPlan(bob, 'Pro'),
    ann.getByRole('cell', { name: '€35.00' }).waitFor(),
  ])
  t.same(await ann.evaluate('[...new Set(states)]'), ['pending', 'shown'])
  t.match(await card(bob, 'Plan').textContent(), /Basic€12\.00 a month.*Pro€35\.00 a month/)
  await bob.getByText(/^Pro is billed until \w+ \d+, \d+, and a payment is due\. Then it renews\.$/).waitFor()
  await operator.execute('subscription', 'acme', { type: 'Pay', data: { invoice: 1, cents: 3500 } })
  await bob.getByText('Pro is paid until').waitFor()
  t.equal(await card(bob, 'Invoices').count(), 0)
  t.equal(await gina.getByText('Current plan').count(), 0)
  t.match(
    await operator.loadEvents('subscription', 'acme'),
    startingWith({ type: 'Subscribed', metadata: { 'glyn.by': /ann/ } }),
  )
})

t.test('the page shows rejections, and a title is unique only within its tenant', async t => {
  await openTicket(ann, 'Add our VAT number to the invoices')
  await openTicket(bob, 'The CSV export lacks a column')
  await openTicket(bob, 'Sign-in with a hardware key')
  await openTicket(gina, 'The CSV export lacks a column')
  await row(ann, 'Sign-in with a hardware key').getByRole('button').click()
  await row(bob, 'Sign-in with a hardware key').getByText('Closed').waitFor()
  await inspectPage(t, ann, 'administrator')

  const closeButtons = (title: string) => row(bob, title).getByRole('button').count()
  t.equal(
    await closeButtons('Add our VAT number to the invoices'),
    0,
    'a member cannot close the ticket of another',
  )
  t.equal(await closeButtons('The CSV export lacks a column'), 1)
  await submitTicket(bob, '   ')
  t.equal(await bob.getByRole('alert').textContent(), 'Please check your input. Enter a title.')
  await submitTicket(bob, 'The CSV export lacks a column')
  await bob.getByText('An open ticket already has this title.').waitFor()
  await inspectPage(t, bob, 'member')
})

t.test('over twenty live answers share one request, and leave connections for commands', async t => {
  for (let number = 1; number <= 17; number += 1) await openAsSupport(`globex/${number}`, `Request ${number}`)
  const shared = gina.waitForRequest(
    request => request.url().endsWith('/v1/watches') && request.postDataJSON()?.watches.length === 25,
  )
  await gina.reload()
  await shared
  await row(gina, 'Request 1').getByRole('button').click()
  for (let number = 2; number <= 17; number += 1)
    await operator.execute('ticket', `globex/${number}`, { type: 'Close', data: {} }, { timeoutMs: soonMs })
  await eventually(async () => (await gina.getByText('Closed').count()) === 17, 'every row has changed')
  t.equal(await gina.getByRole('alert').count(), 0)
})

t.test('open tickets come first, every ticket is on a page, and a double click closes one', async t => {
  for (let number = 18; number <= 43; number += 1)
    await openAsSupport(`globex/${number}`, `Request ${number}`)
  const titles = () => card(gina, 'Support tickets').locator('li strong').allTextContents()
  await row(gina, 'Request 43').waitFor()
  await gina.getByLabel('Title').fill('A draft')
  await button(gina, 'Next page').click()
  await gina.getByText('Page 2').waitFor()
  await eventually(async () => !(await titles()).includes('…'), 'the rows have loaded')
  const second = await titles()
  t.same(
    [second.length, ...second.slice(0, 3)],
    [19, 'Request 18', 'The CSV export lacks a column', 'Request 17'],
  )
  t.equal(await button(gina, 'Next page').count(), 0)
  t.equal(await gina.getByLabel('Title').inputValue(), 'A draft')
  await inspectPage(t, gina, 'paging')

  await row(gina, 'Request 18').getByRole('button').click()
  await row(gina, 'Request 18').getByText('Closed').waitFor()
  await eventually(async () => (await titles())[0] !== 'Request 18', 'the next ticket is under the pointer')
  await gina.mouse.down({ clickCount: 2 })
  await gina.mouse.up({ clickCount: 2 })
  await button(gina, 'Open ticket').click()
  await row(gina, 'A draft').waitFor()
  const { ids } = await operator.query('portal', 'tickets', { org: 'globex', page: 1 })
  t.match(await operator.loadAggregate('ticket', ids[1]), { state: { title: /CSV/, status: 'open' } })
})

t.test('the page continues when its JWT expires', async t => {
  const page = await openPage(t)
  let issued = 0
  await page.route('**/v1/dev/sign-in', route => {
    issued += 1
    // Only the first JWT is short-lived, so that a slow machine cannot make every JWT expire on its way.
    const body = { ...route.request().postDataJSON(), ...(issued === 1 && { validForMs: 3000 }) }
    return route.continue({ postData: JSON.stringify(body) })
  })
  await signIn(page, 'Bob')
  await eventually(async () => issued > 1, 'the page gets a new JWT')
  await openAsSupport('acme/renewed', 'After the renewal')
  await row(page, 'After the renewal').waitFor()
  await openTicket(page, 'A command with the new JWT')
  t.equal(await page.getByRole('alert').count(), 0)
})

t.test("after a change of user, the page never shows the previous user's answers", async t => {
  const page = await signIn(await openPage(t), 'Ann')
  await row(page, 'After the renewal').waitFor()
  // Bob asks the same questions as Ann. While his JWT is held back, an answer on the page can only be hers.
  const { promise: released, resolve: release } = Promise.withResolvers<void>()
  await page.route('**/v1/dev/sign-in', route => released.then(() => route.continue()))
  await page.getByLabel('User').selectOption('bob')
  await page.getByText('Signed in.').waitFor()
  t.notMatch(await page.getByRole('main').textContent(), /Current plan|After the renewal|€/)
  release()
  await row(page, 'After the renewal').waitFor()

  await page.getByLabel('User').selectOption('hank')
  await row(page, 'Request 43').waitFor()
  t.notMatch(await page.getByRole('main').textContent(), /Current plan|After the renewal/)
  await button(page, 'Sign out').click()
  await page.getByRole('heading', { name: 'Sign in' }).waitFor()
})

t.test('while the node restarts, the page keeps its answers and marks them as out of date', async t => {
  await node.kill('SIGKILL')
  await card(ann, 'Plan').getByText('Out of date').waitFor()
  await untilPlan(ann, 'Pro')
  await node.restart()
  await openAsSupport('acme/restarted', 'After the restart')
  await row(ann, 'After the restart').waitFor()
  await eventually(async () => (await ann.getByText('Out of date').count()) === 0, 'all answers are current')
  await button(ann, 'Choose Basic').click()
  await t.resolves(untilPlan(bob, 'Basic'))
  // After a slow restart, the hooks have reported errors, and clear them one by one.
  await eventually(async () => (await ann.getByRole('alert').count()) === 0, 'no error is left')
})

t.test(
  'a broken answer affects only its own section, and a rollback repairs it without a reload',
  async t => {
    const file = join(config, 'queries/invoices.ts')
    const working = readFileSync(file, 'utf8')
    writeFileSync(file, working.replace('select invoice,', 'select secret_column,'))
    const alert = card(ann, 'Invoices').getByRole('alert')
    await alert.getByText('Something went wrong').waitFor()
    t.notMatch(await ann.content(), 'secret_column')
    await openTicket(ann, 'The invoices do not load')
    await inspectPage(t, ann, 'broken')

    writeFileSync(file, working)
    await alert.waitFor({ state: 'detached' })
    t.match(await card(ann, 'Invoices').textContent(), /^InvoicesNo\.From.*€35\.00$/)
  },
)

t.test('after lost responses, outcomes settle automatically, and the next ticket is a new one', async t => {
  const clerk = await signIn(await openPage(t), 'Bob')
  const pages = [ann, bob, clerk]
  for (const page of pages)
    await page.route('**/{ticket,organisation}/*/commands', route => route.fetch().then(() => route.abort()))
  await submitTicket(bob, 'Sent from a train')
  await submitTicket(clerk, 'Sent from a tunnel')
  await button(ann, 'Create a link').click()
  for (const page of pages) await page.getByText('could not be confirmed yet').waitFor()
  await inspectPage(t, bob, 'unconfirmed')
  await submitTicket(clerk, 'Sent from a station')
  for (const page of pages) await page.unrouteAll({ behavior: 'wait' })
  for (const page of [bob, clerk]) await page.waitForFunction("document.querySelector('input').value === ''")
  for (const page of pages) await page.getByRole('alert').waitFor({ state: 'detached' })
  await ann.getByLabel('Copy this link').waitFor()
  t.equal(await button(ann, 'Revoke').count(), 1)
  await row(bob, 'Sent from a station').waitFor()
  t.equal(await bob.getByText('Sent from a').count(), 3)
})

/** Clicks twice, and says no to the first confirmation and yes to the second. Returns the question. */
async function hesitate(t: Test, page: Page, name: string): Promise<string> {
  const commands: string[] = []
  page.on('request', request => request.url().endsWith('/commands') && commands.push(request.url()))
  const answer = async (how: 'dismiss' | 'accept') => {
    const asked = page.waitForEvent('dialog').then(dialog => dialog[how]().then(() => dialog.message()))
    await button(page, name).click()
    return asked
  }
  await answer('dismiss')
  t.same(commands, [], `${name} waits for a confirmation`)
  return answer('accept')
}

t.test('cancelling asks first, and choosing a plan again does not bill the month twice', async t => {
  t.equal(await hesitate(t, ann, 'Cancel subscription'), 'Cancel the subscription of acme?')
  await ann.getByText('Current plan').waitFor({ state: 'detached' })
  await button(ann, 'Choose Pro').click()
  await untilPlan(ann, 'Pro')
  await eventually(async () => {
    const { lag, timers } = (await operator.status()).reactions.find(({ name }) => name === 'billing')
    return lag === 0 && timers === 1
  }, 'the process manager has set its schedule again')
  t.same(
    (await operator.loadEvents('subscription', 'acme')).map(({ type }) => type),
    ['Subscribed', 'Billed', 'Paid', 'PlanChanged', 'Cancelled', 'Subscribed'],
  )
})

t.test('each tab keeps its organisation after a reload, and when the user gets another', async t => {
  const heading = (page: Page) => page.getByRole('heading', { level: 1 }).textContent()
  const other = await signIn(await openPage(t), 'Gina')
  for (const org of ['a-first', 'z-last']) {
    await gina.getByLabel('New organisation').fill(org)
    await gina.getByRole('button', { name: 'Create', exact: true }).click()
    await gina.getByRole('heading', { name: org }).waitFor()
  }
  await button(other, 'z-last').waitFor()
  t.equal(await heading(other), 'globex')
  await gina.reload()
  await openTicket(gina, 'After the reload')
  t.equal(await heading(gina), 'z-last')
  t.equal((await operator.query('portal', 'tickets', { org: 'z-last' })).ids.length, 1)
})

t.test("an invitation's link outlasts a change of organisation", async t => {
  await button(gina, 'Create a link').click()
  const link = await gina.getByLabel('Copy this link').inputValue()
  for (const org of ['a-first', 'z-last']) {
    await button(gina, org).click()
    await gina.getByRole('heading', { name: org }).waitFor()
  }
  t.equal(await gina.getByLabel('Copy this link').inputValue(), link)
})

t.test('an upgrade is billed at once, and a downgrade says until when the plan stays', async t => {
  await button(gina, 'Choose Basic').click()
  await gina.getByRole('cell', { name: '€12.00' }).waitFor()
  await button(gina, 'Choose Pro').click()
  // The amount is lower if a day ends between the two clicks.
  await gina.getByRole('cell', { name: /€2[23]\.\d\d/ }).waitFor()
  await button(gina, 'Choose Basic').click()
  await gina.getByText(/^Pro is billed until .* Then it continues as Basic\.$/).waitFor()
  await inspectPage(t, gina, 'upgraded')
})

t.test('users erase their names after a confirmation, and can still be told apart', async t => {
  const hank = await signIn(await openPage(t), 'Hank')
  await button(gina, 'globex').click()
  t.match(await hesitate(t, hank, 'Erase my name'), 'This cannot be undone.')
  await hank.getByText('Your name was erased.').waitFor()
  await hank.reload()
  await hank.getByText('Signed in as Former user').waitFor()
  t.notMatch(await hank.getByRole('main').textContent(), 'Hank')
  await hesitate(t, gina, 'Erase my name')
  const names = () => card(hank, 'Members').locator('li strong').allTextContents()
  await eventually(async () => !(await names()).includes('Gina'), 'the second name is gone')
  t.match([...new Set(await names())], [/^Former user \w+$/, /^Former user \w+$/])
  t.equal(await hank.getByRole('alert').count(), 0)
  await inspectPage(t, hank, 'erased')
})

t.test('a refused sign-in and a failing provider are explained in plain words', async t => {
  const deployed = await servePage('', false)
  t.teardown(() => deployed.close())
  const page = await openPage(t, 'about:blank')
  const issuer = `${deployed.url}/provider`
  await page.route('**/api/sign-in', route =>
    route.fulfill({ json: { issuer, clientId: 'portal', scope: 'openid' } }),
  )
  const discovery = '**/.well-known/openid-configuration'
  await page.route(discovery, route =>
    route.fulfill({ json: { authorization_endpoint: `${issuer}/authorize` } }),
  )
  await page.route(discovery, route => route.fulfill({ status: 500, json: {} }), { times: 1 })
  await page.route(`${issuer}/authorize*`, route => route.fulfill({ contentType: 'text/html', body: '' }))
  await page.goto(deployed.url)
  await button(page, 'Sign in').click()
  t.match(await page.getByRole('alert').textContent(), /^The sign-in service did not work\. [\w ,]+\.$/)
  await button(page, 'Sign in').click()
  await page.waitForURL(`${issuer}/authorize*`)
  await page.goto(
    `${deployed.url}/?error=access_denied&state=${new URL(page.url()).searchParams.get('state')}`,
  )
  t.equal(
    await page.getByRole('alert').textContent(),
    'The sign-in was cancelled or refused. Please try again.',
  )
})

t.test('the organisation disappears from the page of a removed member', async t => {
  t.equal(await hesitate(t, ann, 'Remove Bob'), 'Remove Bob from acme?')
  await bob.getByRole('heading', { name: 'Welcome' }).waitFor()
  t.notMatch(await bob.getByRole('main').textContent(), /acme|train/)
})

t.test('the pages have reported no error', async t => t.same(pageErrors, []))
