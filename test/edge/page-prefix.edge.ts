// The dashboard in Chromium, under a path prefix of a site that answers every other path with its own page.
import { once } from 'node:events'
import { createServer, request as forward } from 'node:http'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(300_000)

t.test('the dashboard works without the last slash of its prefix, and sends nothing to the site', async t => {
  const tcp = { host: '127.0.0.1', port: 0, token: 'master' }
  const server = await createControlServer({ node: await startMemoryNode(t), tcp, log: silentLog })
  t.teardown(() => server.close())
  const ofSite: string[] = []
  let isRedirecting = false
  const proxy = createServer((request, response) => {
    const { url, method, headers } = request
    if (!url.startsWith('/tools/glyn')) {
      ofSite.push(url)
      return response.writeHead(200, { 'content-type': 'text/html' }).end('<h1>Shop</h1>')
    }
    if (isRedirecting) return response.writeHead(302, { location: '/login' }).end()
    const sent = forward(server.url + url.replace('/tools/glyn', ''), { method, headers }, answer =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    )
    return request.pipe(sent.on('error', () => response.destroy()))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close().closeAllConnections())
  const prefix = `http://127.0.0.1:${proxy.address().port}/tools/glyn`
  const page = await (await startBrowser(t)).newPage()

  await page.goto(prefix)
  await page.getByLabel('Access token').fill('master')
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByRole('link', { name: 'Events' }).waitFor()
  t.equal(page.url(), `${prefix}/`)

  // This time, the page has the token from the start.
  await page.goto(`${prefix}?from=mail#/events`)
  await page.getByRole('link', { name: 'Events' }).waitFor()
  t.equal(page.url(), `${prefix}/?from=mail#/events`)

  isRedirecting = true
  await page.getByText('a proxy responded with a redirect').first().waitFor()
  t.same(ofSite, [])
})
