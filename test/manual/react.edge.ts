// Uses the project of `init --minimal` with the installed package and a real Chromium, as the manual and its README.md describe.
import { cpSync, existsSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { inspectPage } from '../edge/inspect-page.ts'
import { startBrowser } from '../edge/start-browser.ts'
import { eventually } from '../support/eventually.ts'
import { checkout } from '../support/test-files.ts'
import { withoutStalls } from '../support/without-stalls.ts'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject, type Project } from './support/project.ts'

t.setTimeout(1_200_000)
const soonMs = 90_000
const browser = await startBrowser(t)

async function createReactProject(t: Test): Promise<Project> {
  const project = await createProject(t)
  const modules = join(project.folder, 'node_modules')
  t.notOk(existsSync(join(modules, 'react')), 'glyn-node does not install React')
  // A bundler follows links, and would look for React in the shared installation.
  const own = join(modules, 'glyn-node')
  const shared = realpathSync(own)
  rmSync(own)
  cpSync(shared, own, { recursive: true })
  for (const name of ['.bin', '@types']) rmSync(join(modules, name))
  for (const name of ['react', 'react-dom', 'esbuild', '@types'])
    symlinkSync(join(checkout, 'node_modules', name), join(modules, name))
  const bin = join(project.folder, '../bin')
  symlinkSync(join(checkout, 'node_modules/.bin/tsc'), join(bin, 'tsc'))
  symlinkSync(join(own, 'bin/glyn-node.js'), join(bin, 'glyn-node'))
  rmSync(join(project.folder, 'package.json'))
  project.replace(/^npx --yes --package \S+ /g, '')
  return project
}

t.test('docs/connect/browsers.md builds a React page', async t => {
  const project = await createReactProject(t)
  const url = project.adapt('http://127.0.0.1:3000')
  const errors: string[] = []
  const seat = (page: Page, name: number, disabled: boolean) =>
    page.getByRole('button', { name: String(name), exact: true, disabled })

  /** Each page has a browser context of its own, as a separate visitor has. */
  async function visit(): Promise<Page> {
    const page = await browser.newPage()
    page.setDefaultTimeout(soonMs)
    page.on('pageerror', error => errors.push(error.message))
    page.on('console', line => /Content Security Policy/i.test(line.text()) && errors.push(line.text()))
    const response = await page.goto(url)
    t.match(response.headers()['content-security-policy'], /^default-src 'self'; /)
    return page
  }

  async function reserveAndWatch(number: number, how: string): Promise<Page> {
    const [ann, bob] = [await visit(), await visit()]
    await seat(bob, number, false).waitFor()
    await seat(ann, number, false).click()
    await ann.getByText(`Seat ${number} is yours.`).waitFor()
    await t.resolves(seat(bob, number, true).waitFor(), `another visitor sees the change under ${how}`)
    await ann.close()
    return bob
  }

  await follow(t, project, stepsOf('docs/connect/browsers.md', 'Build a React page'), {
    // Saving the file again replaces its port.
    'init --minimal': { after: () => project.save('config/glyn.yaml', project.read('config/glyn.yaml')) },
    'npm install': { skip: 'The project links the packages of the checkout instead.' },
    'npm run dev': { background: true },
  })
  const dev = project.job('npm run dev')
  await dev.waitFor('application at')
  const bundle = 'web/public/app.js'
  const isBundled = (text: string) =>
    existsSync(join(project.folder, bundle)) && project.read(bundle).includes(text)
  await eventually(() => isBundled('Choose a seat.'), project.logs, soonMs)
  await (await reserveAndWatch(9, 'dev')).close()
  project.save('web/app.tsx', project.read('web/app.tsx').replace('Choose a seat.', 'Pick a seat.'))
  await eventually(() => isBundled('Pick a seat.'), project.logs, soonMs)
  const signIn = await fetch(`${url}/v1/dev/sign-in`, { method: 'POST' })
  t.equal(signIn.status, 404, 'the public listener has no development sign-in')
  await dev.stop()
  t.notOk(existsSync(join(project.folder, 'data/control.sock')), 'Ctrl-C stops the node in order')

  await follow(t, project, stepsOf('examples/minimal/README.md'), { 'npm start': { background: true } })
  const node = project.job('npm start')
  await node.waitFor('application at')
  const page = await reserveAndWatch(10, 'start')
  t.equal(await seat(page, 9, true).count(), 1, 'the earlier reservation is kept')
  await inspectPage(t, page, 'seats')
  // Both clicks of a double click find the seat free.
  const statuses: number[] = []
  page.on(
    'response',
    response => response.url().endsWith('/reservations') && statuses.push(response.status()),
  )
  await seat(page, 20, false).evaluate(button => [button.click(), button.click()])
  await eventually(() => statuses.length === 2, 'both clicks are answered', soonMs)
  t.same(statuses, [200, 200])
  await page.getByText('Seat 20 is yours.').waitFor()
  await page.route('**/api/reservations', route => route.fetch().then(() => route.abort()), { times: 1 })
  await seat(page, 21, false).click()
  await page.getByText('Seat 21 could not be confirmed.').waitFor()
  await seat(page, 21, false).click()
  await t.resolves(page.getByText('Seat 21 is yours.').waitFor(), 'a lost response can be recovered')
  t.same(errors, [])
  t.notMatch(withoutStalls(node.output()), /"level":[456]0/)
  await node.stop()
  await page.getByText('Reconnecting…').waitFor()
  await seat(page, 22, false).click()
  await t.resolves(page.getByText('Seat 22 could not be confirmed.').waitFor(), 'the node is down')
  await inspectPage(t, page, 'seats-offline')
  await page.close()

  await check(t, project, 'npm run check && npm test', { output: /pass 1\n/, timeoutMs: 300_000 })
})
