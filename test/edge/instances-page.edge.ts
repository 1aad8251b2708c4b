// The dashboard's list of instances in a real Chromium. With SCREENSHOTS=<folder> it saves pictures.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../src/index.ts'
import { input, running } from '../features/process-instances/orders.ts'
import { eventually } from '../support/eventually.ts'
import { httpToken, withToken } from '../support/http-token.ts'
import { createFolder } from '../support/memory-io.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(300_000)
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

t.test('an operator pages through the instances, and opens the story of one', async t => {
  const dataDirectory = join(await createFolder(t), 'data')
  const node = await createNode({
    ...running(),
    topic: 'orders',
    dataDirectory,
    http: { host: '127.0.0.1', port: 0, ...withToken },
  })
  t.teardown(() => node.close())
  const odd = 'ann/<b>?#1'
  const ids = [odd, ...Array.from({ length: 105 }, (_, number) => `o-${100 + number}`)]
  await Promise.all(ids.map(id => node.execute('counter', id, input.begin)))
  await eventually(async () => (await node.processes.list())[0].timers === ids.length, 'all have begun')
  await node.processes.endInstance('orders', odd, 'ordered <i>twice</i>')

  const page = await (await startBrowser(t)).newPage({ viewport: { width: 1280, height: 700 } })
  page.setDefaultTimeout(90_000)
  const click = (role: 'link' | 'button', name: string) => page.getByRole(role, { name, exact: true }).click()
  const listed = page.getByRole('list', { name: 'Instances' }).getByRole('link')
  async function look(name: string): Promise<void> {
    await page.evaluate(axe)
    t.same(
      await page.evaluate(`axe.run().then(({ violations }) => violations.map(({ id }) => id))`),
      [],
      name,
    )
    if (process.env['SCREENSHOTS'])
      await page.screenshot({ path: join(process.env['SCREENSHOTS'], `${name}.png`) })
  }
  await page.addInitScript(`sessionStorage.setItem('glyn-token', '${httpToken}')`)
  await page.goto(`${node.http}/#/processing`)
  await click('link', 'Instances')
  await listed.first().waitFor()
  t.same(await listed.allTextContents(), ids.slice(1, 101))
  await click('button', 'Next page')
  await listed.getByText('o-204').waitFor()
  t.same(await listed.allTextContents(), ids.slice(101))
  await look('instances')
  await click('button', 'Idle for an hour')
  await page.getByText('There are none.').waitFor()
  await click('button', 'Ended')
  await click('link', odd)
  await page.getByText('ended by an operator: ordered <i>twice</i>').waitFor()
  await look('instance-story')
})
