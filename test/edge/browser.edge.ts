// A real Chromium, behind nginx with the configuration of the manual: the JavaScript of examples/browser, and the page of a node.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BrowserContext, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace } from '../e2e/real-node.ts'
import { freePort } from '../support/postgres-server.ts'
import { root } from '../support/snippets.ts'
import { startBrowser } from './start-browser.ts'
import { startDocumentedNginx } from './start-nginx.ts'

const soonMs = 60_000
const token = 'token-of-the-test'

const workplace = createWorkplace()
t.teardown(() => workplace.close())
const tokenFile = join(workplace.folder, 'token')
writeFileSync(tokenFile, token)
const port = await freePort()
const node = await workplace.start('a', [
  '--http',
  `127.0.0.1:${port}`,
  '--http-token-file',
  tokenFile,
  '--partitions',
  '4',
])
const client = createControlClient({ url: `http://127.0.0.1:${port}`, token })
t.teardown(() => client.close())
const openAccount = (id: string) =>
  client.execute('bank_account', id, { type: 'OpenAccount', data: {} }, { timeoutMs: soonMs })

const browser = await startBrowser(t)
const { url } = await startDocumentedNginx(t, port)

async function openPage(t: Test, path: string): Promise<Page> {
  const context: BrowserContext = await browser.newContext({ ignoreHTTPSErrors: true })
  t.teardown(() => context.close())
  context.setDefaultTimeout(soonMs)
  const page = await context.newPage()
  await page.goto(`${url}${path}`)
  // What the server of an application does, which has the token.
  const getTicket = async () => {
    const headers = { authorization: `Bearer ${token}` }
    const answer = await fetch(`http://127.0.0.1:${port}/v1/tickets`, { method: 'POST', headers })
    return ((await answer.json()) as { readonly ticket: string }).ticket
  }
  await page.exposeFunction('getTicket', getTicket)
  return page
}

/** `export` is for modules, and this is put into a function. */
const text = readFileSync(join(root, 'examples', 'browser', 'follow.js'), 'utf8').replace('export ', '')

t.test('the JavaScript of the example has each event once, though the node is killed', async t => {
  const page = await openPage(t, '/healthz')
  await page.evaluate(`(() => {
    ${text}
    seen = []
    follow('start', event => seen.push(event.id))
  })()`)
  const hasSeen = (id: string) => page.waitForFunction(`seen.includes('bank_account/${id}/1')`)
  await openAccount('a')
  await hasSeen('a')
  await node.kill('SIGKILL')
  await node.restart()
  await openAccount('b')
  await hasSeen('b')
  t.same(await page.evaluate('seen'), ['bank_account/a/1', 'bank_account/b/1'])
})

t.test('the JavaScript of the example stops when a retry cannot help, and says why', async t => {
  const page = await openPage(t, '/healthz')
  const refused = page.evaluate(`(() => { ${text}; return follow('99:1', () => {}) })()`)
  await t.rejects(refused, { message: /the address of the stream is wrong/ })
})

/** Opens a stream as a page does that knows nothing of all this, and waits until the browser gives up. */
async function watch(
  page: Page,
  query: string,
): Promise<{ readonly opened: number; readonly seen: readonly string[] }> {
  let opened = 0
  page.on('request', request => (opened += Number(request.resourceType() === 'eventsource')))
  await page.evaluate(`seen = []; source = new EventSource('/v1/events?browser=true&${query}')
    for (const name of ['ready', 'message', 'end', 'failure']) source.addEventListener(name, () => seen.push(name))`)
  await page.waitForFunction('source.readyState === EventSource.CLOSED')
  return { opened, seen: (await page.evaluate('seen')) as readonly string[] }
}

t.test('a browser does not open a stream for ever that has ended, or that it may not have', async t => {
  await openAccount('c')
  const page = await openPage(t, '/healthz')
  const ticket = (await page.evaluate('getTicket()')) as string
  t.match(await watch(page, `until=now&ticket=${ticket}`), {
    opened: 2,
    seen: ['ready', ...Array(3).fill('message'), 'end'],
  })
  t.match(await watch(page, `from=99:1&ticket=${ticket}`), { opened: 1, seen: [] })
  t.match(await watch(page, 'ticket=none'), { opened: 1, seen: [] })
})

t.test('the page of a node shows the node and its events', async t => {
  const page = await openPage(t, '/')
  const faults: string[] = []
  page.on('pageerror', error => faults.push(String(error)))
  await page.getByLabel('Access token', { exact: true }).fill('another one')
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByText('Invalid access token').waitFor()
  await page.getByLabel('Access token', { exact: true }).fill(token)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByText('Healthy').waitFor()
  await page.getByRole('link', { name: 'Events' }).click()
  await openAccount('shown')
  await page.getByText('bank_account/shown').first().waitFor()
  t.same(faults, [])
})
