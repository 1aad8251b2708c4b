// Builds the manual's site in a clean clone, checks every link, and uses it in Chromium. With SCREENSHOTS=<folder>, it saves
// pictures of the site. With SITE_UNDER_TEST=tools/site/dist, it tests a site that was built with `--base /manual/`.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { operations } from '../../src/api/operations/operations.ts'
import { checkout } from '../support/test-files.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(1_500_000)

/** A site below a path fails on every link that wrongly starts at the root. */
const base = '/manual/'
const mediaTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}

async function buildInClone(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-site-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const run = (cwd: string, program: string, ...args: string[]) =>
    promisify(execFile)(...withoutTapHooks(program, args), { cwd, timeout: 1_200_000 })
  // A new repository also has the changes that are not yet committed in the checkout.
  const git = [
    '--git-dir=origin.git',
    `--work-tree=${checkout}`,
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.org',
  ]
  await run(folder, 'git', 'init', '--bare', 'origin.git')
  await run(folder, 'git', ...git, 'add', '--all')
  await run(folder, 'git', ...git, 'commit', '--quiet', '--no-verify', '--no-gpg-sign', '--message=test')
  await run(folder, 'git', 'clone', 'origin.git', 'clone')
  const clone = join(folder, 'clone')
  // These links stand for the root's `npm ci`. The site installs its own dependencies.
  for (const path of ['node_modules', 'tools/api-docs/node_modules'])
    symlinkSync(join(checkout, path), join(clone, path))
  await run(clone, 'npm', 'run', 'site', '--', '--base', base)
  return join(clone, 'tools/site/dist')
}

const site = process.env['SITE_UNDER_TEST'] ?? (await buildInClone())
const read = (path: string): string => readFileSync(join(site, path), 'utf8')

/** Returns the file that a plain web server would send for this path. */
function fileOf(pathname: string): string | undefined {
  const file = decodeURIComponent(pathname).replace(/\/$/, '/index.html').slice(base.length)
  return pathname.startsWith(base) && existsSync(join(site, file)) ? file : undefined
}

const server = createServer((request, response) => {
  const file = fileOf(new URL(request.url ?? '', 'http://localhost').pathname)
  if (file === undefined) return void response.writeHead(404).end()
  response.writeHead(200, { 'content-type': mediaTypes[extname(file)] ?? 'application/octet-stream' })
  response.end(readFileSync(join(site, file)))
}).listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const browser = await startBrowser(t)
t.teardown(() => void server.close())

/** Errors of the pages, failed requests, and requests to other hosts, which are blocked. */
const faults: string[] = []

async function open(
  t: Test,
  path: string,
  options: Parameters<typeof browser.newContext>[0] = {},
): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
  t.teardown(() => context.close())
  context.setDefaultTimeout(120_000)
  await context.route(
    url => url.origin !== origin,
    route => {
      faults.push(`request to ${route.request().url()}`)
      return route.abort()
    },
  )
  const page = await context.newPage()
  page.on('pageerror', error => faults.push(String(error)))
  page.on('console', message => message.type() === 'error' && faults.push(message.text()))
  await visit(page, path)
  return page
}

/** Waits until the page reacts to input, which is later than its `load` event. */
async function visit(page: Page, path: string): Promise<void> {
  await page.goto(origin + base + path)
  await page.locator('.VPSwitchAppearance[title^="Switch"]').first().waitFor({ state: 'attached' })
}

t.test('every link, anchor, image and script of every page exists in the site', async t => {
  const pages = new Map(globSync('**/*.html', { cwd: site }).map(path => [path, read(path)]))
  const broken = new Set<string>()
  let anchors = 0
  for (const [path, html] of pages) {
    for (const [, tag, target = ''] of html.matchAll(/<(\w+) [^>]*?\b(?:href|src)="([^"]*)"/g)) {
      const url = new URL(target, origin + base + path)
      if (url.protocol === 'data:' || (url.origin !== origin && tag === 'a')) continue
      const file = url.origin === origin ? fileOf(url.pathname) : undefined
      const anchor = decodeURIComponent(url.hash.slice(1))
      if (anchor !== '') anchors += 1
      if (file === undefined || (anchor !== '' && !pages.get(file)?.includes(` id="${anchor}"`)))
        broken.add(`${path}: ${target}`)
    }
  }
  t.strictSame([...broken].slice(0, 50), [])
  t.ok(pages.size > 300 && anchors > 1000, `${pages.size} pages, ${anchors} links to anchors`)
})

t.test('the sidebar and llms.txt list every page of the manual', async t => {
  const manual = globSync('*/*.md', { cwd: join(checkout, 'docs'), exclude: ['api', 'contributing'] })
  const sidebar = /<aside class="VPSidebar".*?<\/aside>/s.exec(read('index.html'))?.[0] ?? ''
  const listed = [...read('llms.txt').matchAll(/\]\((.+?)\)/g)].map(([, target = '']) => target)
  t.ok(manual.length > 40)
  t.strictSame(
    manual.filter(page => !sidebar.includes(`"${base}${page.replace(/md$/, 'html')}"`)),
    [],
  )
  t.strictSame(
    manual.filter(page => !listed.includes(base + page)),
    [],
  )
  t.strictSame(
    listed.filter(target => fileOf(target) === undefined),
    [],
  )
  t.match(read('llms.txt'), /^# glyn-node\n\n> glyn-node is /)
  t.match(read('llms-full.txt'), /^# Loss of quorum$/m)
})

t.test('the references have every route, and the exports of the library', async t => {
  const overview = read('http/index.html')
  const routes = Object.keys(operations).map(route => route.replace(/:(\w+)/g, '{$1}'))
  t.strictSame(
    routes.filter(route => !overview.includes(`<code>${route}</code>`)),
    [],
  )
  t.match(read('http/aggregates.html'), 'Requires the permission <code>execute</code>')
  t.match(read('http/schemas.html'), /<code>replayed<\/code><\/td><td>boolean<\/td><td>True if/)
  t.equal(JSON.parse(read('openapi.json')).openapi, '3.1.1')
  t.match(read('api/index/functions/defineAggregate.html'), 'Validates an aggregate definition')
})

t.test('a reader searches, and follows a result', async t => {
  const page = await open(t, '')
  for (const [words, result, path] of [
    ['How do I rotate the secret?', /Rotate secrets/, 'operate/security.html#'],
    ['createTestCluster', /Function: createTestCluster/, 'api/testing/functions/createTestCluster.html#'],
  ] as const) {
    await page.getByRole('button', { name: 'Search' }).click()
    await page.getByRole('searchbox').fill(words)
    await page.getByRole('listbox').getByRole('link', { name: result }).first().click()
    await page.getByRole('main').getByRole('heading', { name: result }).first().waitFor()
    t.match(page.url(), origin + base + path)
  }
})

t.test('a reader on a phone opens the menu, and goes on to the next page', async t => {
  const page = await open(t, '', { viewport: { width: 390, height: 844 } })
  await page.getByRole('button', { name: 'Menu' }).click()
  const sidebar = page.getByRole('navigation', { name: 'Sidebar Navigation' })
  t.ok((await sidebar.getByRole('link').count()) < 15, 'only the first section is open')
  await sidebar.getByText('Build', { exact: true }).click()
  await sidebar.getByRole('link', { name: 'Aggregates', exact: true }).click()
  await page.getByRole('heading', { level: 1, name: /^Aggregates/ }).waitFor()
  await page.getByRole('link', { name: 'Next page Commands' }).click()
  await page.getByRole('heading', { level: 1, name: /^Commands/ }).waitFor()
  t.equal(page.url(), `${origin}${base}build/commands.html`)
})

t.test('diagrams are drawn, and pages fit a desktop and a phone, in light and dark', async t => {
  const diagrams = globSync('**/*.html', { cwd: site }).filter(path => read(path).includes('class="diagram"'))
  t.ok(diagrams.length > 0)
  for (const [device, viewport, colorScheme] of [
    ['desktop', { width: 1440, height: 900 }, 'light'],
    ['desktop', { width: 1440, height: 900 }, 'dark'],
    ['phone', { width: 390, height: 844 }, 'light'],
    ['phone', { width: 390, height: 844 }, 'dark'],
  ] as const) {
    const page = await open(t, '', { viewport, colorScheme })
    for (const path of ['index.html', 'http/aggregates.html', ...diagrams]) {
      await visit(page, path)
      await page.locator('pre.diagram').first().waitFor({ state: 'detached' })
      if (diagrams.includes(path)) await page.locator('figure.diagram svg').first().scrollIntoViewIfNeeded()
      t.strictSame(
        await page.evaluate(
          '[document.documentElement.scrollWidth <= innerWidth, document.documentElement.matches(".dark")]',
        ),
        [true, colorScheme === 'dark'],
        `${path}, ${device}, ${colorScheme}`,
      )
      const folder = process.env['SCREENSHOTS']
      const name = `${path.replaceAll(/\W/g, '-')}-${device}-${colorScheme}.png`
      if (folder !== undefined) await page.screenshot({ path: join(folder, name) })
    }
  }
})

t.test('no page has failed, or has asked another host', async t => {
  t.strictSame(faults, [])
})
