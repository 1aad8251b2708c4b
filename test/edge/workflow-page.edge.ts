// The dashboard's pages of workflows in a real Chromium, on three nodes. With SCREENSHOTS=docs/images it retakes their pictures.
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { startMockServices } from '../../examples/claims/mock-services.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace, eventually, repository, settled } from '../e2e/real-node.ts'
import { httpToken } from '../support/http-token.ts'
import { inspectPage } from './inspect-page.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(600_000)
const soonMs = 60_000
const workplace = createWorkplace()
const services = await startMockServices()
t.teardown(() => workplace.close().then(() => services[Symbol.asyncDispose]()))
process.env['SERVICES_URL'] = services.url

const markup = (text: string) => `<img src=x onerror=alert(1)>${text}`
const config = join(workplace.folder, 'config')
/** The carrier works once this file exists. */
const repaired = join(workplace.folder, 'repaired')
cpSync(join(repository, 'examples/claims/config'), config, {
  recursive: true,
  filter: path => !/(queries|report\.ts)$/.test(path),
})
writeFileSync(
  join(config, 'aggregates/parcel.ts'),
  `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'parcel',
  emptyState: {},
  handle: (_, { type, data }) => ({ type: type === 'Post' ? 'Posted' : 'Delivered', data }),
  apply: state => state,
})`,
)
writeFileSync(
  join(config, 'processes/ship.ts'),
  `import { existsSync } from 'node:fs'
import { defineWorkflow, PermanentError, RetryAfterError } from 'glyn-node'
export default defineWorkflow({
  name: 'ship',
  filter: { eventTypes: ['Posted', 'Delivered'] },
  startOn: 'Posted',
  async run({ data: { fault, pages = 0 } }, flow) {
    await Promise.all([
      flow.step('label', () => '${markup('result')}'),
      flow.step('${markup('name')}', () => ({ text: 'W'.repeat(300) })),
    ])
    await flow.step('book', ({ attempt }) => {
      if (fault === 'refusal') throw new PermanentError('${markup('refusal')}')
      if (fault === 'outage' && !existsSync(${JSON.stringify(repaired)}))
        throw new RetryAfterError(attempt < 5 ? '1ms' : '1h', '${markup('error')}')
      if (fault === 'hiccup' && attempt < 3) throw new RetryAfterError('1ms')
    })
    if (fault === 'bug') throw new TypeError('${markup('bug')}')
    await Promise.all(Array.from({ length: pages }, (_, page) => flow.step('page', () => page)))
    await flow.waitFor('Delivered', { timeout: '3d' })
    return '${markup('outcome')}'
  },
})`,
)

const [first, browser] = await Promise.all([
  workplace.start('node-1', ['--config', config, '--partitions', '3', '--http', '127.0.0.1:0']),
  startBrowser(t),
])
const joining = ['--config', config, '--bootstrap', first.ready.addresses[0]]
const [, third] = await Promise.all(['node-2', 'node-3'].map(name => workplace.start(name, joining)))
await settled(first, 3)
const client = createControlClient({ socketPath: first.ready.control })
t.teardown(() => client.close())
const send = (aggregate: string, id: string, type: string, data: object = {}) =>
  client.execute(aggregate, id, { type, data }, { timeoutMs: soonMs })

const context = await browser.newContext({ viewport: { width: 1280, height: 800 } })
context.setDefaultTimeout(soonMs)
const faults: string[] = []
context.on('weberror', error => faults.push(error.error().message))
context.on('request', request => request.resourceType() === 'image' && faults.push(request.url()))

async function open(t: Test, route: string, token = httpToken): Promise<Page> {
  const page = await context.newPage()
  t.teardown(() => page.close())
  await page.addInitScript(token => sessionStorage.setItem('glyn-token', token), token)
  await page.goto(`${first.ready.http}/#/${route}`)
  return page
}

const go = (page: Page, route: string) => page.evaluate(route => location.assign(`#/${route}`), route)
const see = (within: Page | Locator, text: string | RegExp) => within.getByText(text).first().waitFor()
const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true })
const card = (page: Page, name: string) => page.getByRole('article', { name, exact: true })
const region = (page: Page, name: string) => page.getByRole('region', { name })
const listed = (page: Page) => page.getByRole('rowheader').allTextContents()
const untilListed = (page: Page, ...ids: string[]) =>
  eventually(async () => String(await listed(page)) === String(ids), `the list has ${ids}`, soonMs)
const hasFocus = (target: Locator) => target.evaluate(element => element === document.activeElement)

/** Reaches the element with the Tab key alone, and presses Enter. */
async function choose(page: Page, target: Locator): Promise<void> {
  await target.waitFor()
  for (let presses = 0; !(await hasFocus(target)); presses += 1) {
    if (presses === 100) throw new Error(`the keyboard does not reach ${target}`)
    await page.keyboard.press('Tab')
  }
  await page.keyboard.press('Enter')
}

t.test('a claim shows its steps and what comes next, and loses its results with its claimant', async t => {
  await send('policy', 'home-1', 'Issue', { cents: 500_000 })
  const data = { person: 'p-1', policy: 'home-1', cents: 40_000, iban: 'DE01', text: 'A pipe burst.' }
  await send('claim', 'c-1', 'Submit', data)
  const page = await open(t, 'workflows/settle/c-1')
  await see(card(page, 'Granted or Declined'), /waiting .* until /)
  await see(region(page, 'What comes next'), 'Granted or Declined')
  await see(card(page, 'scan fraud'), '"fraud: nothing unusual"')
  await inspectPage(t, page, 'run')

  for (const by of ['bob', 'eve']) await send('claim', 'c-1', 'Approve', { by })
  await see(region(page, 'Outcome'), 'payment-1')
  await client.forget('p-1', { timeoutMs: soonMs })
  await see(card(page, 'scan fraud'), 'The result is erased.')
  t.notMatch(await page.content(), /nothing unusual|credible/)
})

t.test('a timeline has parallel steps side by side, keeps text as text, and is live', async t => {
  const page = await open(t, 'workflows/ship/p-0')
  await page.getByRole('alert').getByText('ENTITY_NOT_FOUND').waitFor()
  await send('parcel', 'p-0', 'Post', { fault: 'hiccup' })
  await see(card(page, 'book'), /^done · [\d.]+ m?s · 3 attempts$/)
  await see(card(page, 'label'), /^done · [\d.]+ m?s · 1 attempt$/)
  await see(card(page, 'label'), markup('result'))
  await see(card(page, 'Delivered'), /waiting .* until /)
  await choose(page, card(page, markup('name')).locator('summary'))
  for (const width of [360, 1280]) {
    await page.setViewportSize({ width, height: 800 })
    const [label, named, book] = await Promise.all(
      ['label', markup('name'), 'book'].map(name => card(page, name).boundingBox()),
    )
    t.ok(label.y === named.y && label.x + label.width <= named.x, `side by side at ${width} pixels`)
    t.ok(book.y >= label.y + label.height, 'the next step is below')
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), width)
  }

  await send('parcel', 'p-0', 'Deliver')
  await see(region(page, 'Outcome'), markup('outcome'))
  await see(card(page, 'Delivered'), /^done/)
  t.ok(await card(page, markup('name')).getByText('W'.repeat(300)).isVisible(), 'the result stays open')
  t.same(
    [await region(page, 'What comes next').count(), await page.getByRole('main').getByRole('button').count()],
    [0, 0],
  )
})

t.test('the list counts and filters the runs of all nodes', async t => {
  for (const [index, fault] of ['outage', 'outage', 'bug', 'refusal', 'none'].entries())
    await send('parcel', `p-${index + 1}`, 'Post', { fault })
  const page = await open(t, '')
  await choose(page, link(page, 'Workflows'))
  await choose(page, link(page, 'ship'))
  for (const name of [
    '6 all',
    '1 running',
    '2 failing',
    '1 stopped',
    '1 finished',
    '1 failed',
    'Delivered 1',
  ])
    await link(page, name).waitFor()
  await untilListed(page, 'p-0', 'p-1', 'p-2', 'p-3', 'p-4', 'p-5')
  await inspectPage(t, page, 'run-list')
  await choose(page, link(page, '1 stopped'))
  await untilListed(page, 'p-3')
  await choose(page, link(page, 'book 2 (2 failing)'))
  await page.reload()
  await untilListed(page, 'p-1', 'p-2')
  await link(page, '1 failed').click()
  await link(page, 'p-4').click()
  await see(card(page, 'book'), markup('refusal'))
  t.match(await region(page, 'Outcome').textContent(), 'The run has failed.')
  await go(page, 'workflows/shop')
  await see(page, 'There is no workflow shop.')
})

t.test(
  'while a leader indexes the runs, the list stays, and the old counts give way to a notice',
  async t => {
    const page = await open(t, 'workflows/ship')
    await link(page, '6 all').waitFor()
    const error = { code: 'UNAVAILABLE', message: 'counting is under way', details: { isIndexing: true } }
    await page.route(/instances\/count/, route => route.fulfill({ status: 503, json: { error } }))
    await see(page, 'Counting the runs')
    await link(page, '… all').waitFor()
    t.notMatch(await page.getByRole('main').textContent(), 'UNAVAILABLE')
    t.equal((await listed(page)).length, 6)
    await page.unrouteAll()
    await link(page, '6 all').waitFor()
    t.equal(await page.getByText('Counting the runs').count(), 0)
  },
)

t.test('the story ends with the failing step, and leads to its run', async t => {
  const page = await open(t, 'story/parcel%2Fp-1')
  const waits = region(page, 'What it is waiting for')
  await see(waits, markup('error'))
  t.match(await waits.textContent(), /book.*ship\.ts:\d+.*glyn-node processes retry ship p-1/s)
  await link(page, 'The timeline of the run ship/p-1').waitFor()
  await inspectPage(t, page, 'waiting-story')
  await choose(page, page.getByRole('button', { name: 'Show what it is waiting for' }))
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await see(card(page, 'book'), /^failing · .* · 5 failed attempts · next attempt at /)
  await see(card(page, 'book'), markup('error'))
  await inspectPage(t, page, 'failing-run')
})

t.test('the map and the Speed view include the workflow and its steps', async t => {
  const page = await open(t, 'speed')
  await page
    .getByRole('table', { name: 'Steps of workflows' })
    .getByRole('row', { name: /^ship book .* 1\d$/ })
    .waitFor()
  await page
    .getByRole('table', { name: 'Workflows', exact: true })
    .getByRole('row', { name: /^ship .* 1 0$/ })
    .waitFor()
  await go(page, 'map')
  const box = page.getByRole('link', {
    name: /^ship workflow 3 stuck runs .*book 1\d failed of \d+ label \d/,
  })
  await box.waitFor()
  await inspectPage(t, page, 'workflow-map')
  await box.click()
  await t.resolves(region(page, 'Runs of ship').waitFor())
})

t.test('a restricted token sees no results, no errors and no buttons', async t => {
  const tokenOf = async (name: string, ...may: string[]) => (await client.tokens.create(name, { may })).token
  const page = await open(t, 'workflows/ship?status=failing', await tokenOf('monitor', 'status'))
  await untilListed(page, 'p-1', 'p-2')
  t.equal(await page.getByRole('main').getByRole('button').count(), 0)
  await link(page, 'p-1').click()
  await see(card(page, 'label'), 'You may not read the result.')
  await see(card(page, 'book'), '5 failed attempts')
  t.notMatch(await page.getByRole('main').textContent(), />(result|error)|WWW/)
  t.equal(await page.getByRole('main').getByRole('button').count(), 0)

  const support = await open(t, 'story/parcel%2Fp-1', await tokenOf('support', 'events parcel/*'))
  await see(region(support, 'What it is waiting for'), 'book')
  t.notMatch(await support.getByRole('main').textContent(), />error|Show the run/)
  await go(support, 'workflows/ship/p-1')
  await see(support, 'This view needs the permission status.')
})

t.test('with the keyboard, an operator retries a run, and ends another after a confirmation', async t => {
  const page = await open(t, 'workflows/ship?status=failing')
  const end = page.getByRole('button', { name: 'End: p-2' })
  await choose(page, end)
  await see(page.getByRole('dialog'), 'nothing is compensated')
  await page.keyboard.press('Enter')
  await page.keyboard.type('by mistake')
  await page.keyboard.press('Escape')
  t.ok(await hasFocus(end), 'a cancelled dialog returns the focus')

  writeFileSync(repaired, '')
  await choose(page, page.getByRole('button', { name: 'Retry now: p-1' }))
  await see(page.getByRole('status'), 'Retry of p-1 requested.')
  await untilListed(page, 'p-2')
  await choose(page, link(page, 'p-2'))
  await see(card(page, 'book'), /^failing/)
  await choose(page, end)
  await page.getByRole('dialog').waitFor()
  await page.keyboard.type(markup('reason'))
  await inspectPage(t, page, 'end-run')
  await page.keyboard.press('Enter')
  await see(region(page, 'Outcome'), markup('reason'))
  await see(card(page, 'book'), /^abandoned/)
  t.match(await page.locator(':focus').textContent(), /^The run p-2 is ended\./)

  await go(page, 'workflows/ship/p-1')
  await see(card(page, 'book'), /^done · .* · 6 attempts$/)
  await go(page, 'workflows/ship/p-3')
  await see(region(page, 'What comes next'), markup('bug'))
  await t.resolves(page.getByRole('button', { name: 'Retry now: p-3' }).waitFor())
})

t.test('long lists and long runs have pages', async t => {
  const ids = Array.from({ length: 50 }, (_, number) => `q-${10 + number}`)
  await Promise.all(ids.map(id => send('parcel', id, 'Post', { pages: id === 'q-59' ? 500 : 0 })))
  const page = await open(t, 'workflows/ship?step=Delivered')
  await link(page, 'Delivered 52').waitFor()
  await untilListed(page, 'p-1', 'p-5', ...ids.slice(0, 48))
  await link(page, 'Next page').click()
  await untilListed(page, 'q-58', 'q-59')
  await link(page, 'q-59').click()
  await card(page, 'Delivered').waitFor()
  t.equal(await card(page, 'label').count(), 0)
  await link(page, 'Earlier steps').click()
  await card(page, 'label').waitFor()
  await link(page, 'Newest steps').click()
  await card(page, 'Delivered').waitFor()
})

t.test('the pages continue when a node dies, and every id opens', async t => {
  const page = await open(t, 'workflows/ship?status=finished')
  await untilListed(page, 'p-0')
  await third.kill('SIGKILL')
  const odd = `../${markup('id')}?#`
  await send('parcel', odd, 'Post')
  for (const id of [odd, 'p-5']) await send('parcel', id, 'Deliver')
  await untilListed(page, odd, 'p-0', 'p-5')
  await link(page, '3 finished').waitFor()
  await link(page, odd).click()
  await t.resolves(see(region(page, 'Outcome'), 'The run has finished.'))
})

t.test('no page has thrown an error, or loaded an image that a text has named', async t => t.same(faults, []))
