// Creates the project of `init --web` from the tarball, and uses it in a real Chromium as its README.md describes.
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import t from 'tap'
import { inspectPage } from '../edge/inspect-page.ts'
import { startBrowser } from '../edge/start-browser.ts'
import { startProvider } from '../edge/start-provider.ts'
import { eventually } from '../support/eventually.ts'
import { matches } from './support/compare.ts'
import { check, follow } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { redirectNpx, takeDependencies } from './support/npx.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(1_800_000)
const timeoutMs = 400_000
const soonMs = 90_000
const browser = await startBrowser(t)
const project = await createProject(t, { isInstalled: false })
const [url, dashboard] = [3000, 8080].map(port => project.adapt(`http://127.0.0.1:${port}`))
const readme = 'examples/subscriptions/project/README.md'
// Every test file runs. examples.system.ts has the two slow tests about a rolling deployment.
const npmTest = "NODE_OPTIONS='--test-skip-pattern=node.by.node|rolled.back' npm test"
let token = ''

const button = (page: Page, name: string) => page.getByRole('button', { name })

async function openAs(name: string, address = url): Promise<Page> {
  const page = await browser.newPage()
  page.setDefaultTimeout(soonMs)
  await page.goto(address)
  await button(page, name).click()
  return page
}

async function createLink(page: Page): Promise<string> {
  await button(page, 'Create a link').click()
  return page.getByLabel('Copy this link').inputValue()
}

async function downloadCsv(page: Page): Promise<string> {
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download CSV').click()])
  return readFileSync(await download.path(), 'utf8')
}

async function invite(t, ann: Page, name: string): Promise<void> {
  const invited = await openAs(name, await createLink(ann))
  await button(invited, 'Accept').click()
  await t.resolves(
    invited.getByRole('heading', { name: 'acme', exact: true }).waitFor(),
    `${name} has joined`,
  )
  await Promise.all([ann.close(), invited.close()])
}

t.test(
  'docs/connect/browsers.md creates a web application in an empty folder',
  { timeout: 900_000 },
  async t => {
    project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
    await project.succeed(`export PORT=${new URL(url).port} GLYN_HTTP=${new URL(dashboard).host}`)
    await project.succeed(`export NODE_COMPILE_CACHE=${join(project.folder, '../compile-cache')}`)
    const npxFolder = await redirectNpx(project)
    const steps = stepsOf('docs/connect/browsers.md', 'Create a web application')
    await follow(t, project, steps, {
      'init --web': {
        timeoutMs,
        after() {
          takeDependencies(project, npxFolder)
          project.save(
            'config/routes/cut.ts',
            `import { defineRoute } from 'glyn-node'
             const handle = () => new Response(new ReadableStream({ start: body => body.enqueue(Buffer.from('a')) }))
             export default defineRoute({ path: '/api/cut', access: 'anyone', timeoutMs: 3000, handle })`,
          )
          const file = 'config/aggregates/organisation.ts'
          project.save(
            file,
            project.read(file).replace('const sender', "console.log('handling', command.type)\n$&"),
          )
        },
      },
      // The output is compared below, because an installation can take longer than `follow` waits.
      'npm run dev': { background: true, output: null },
    })
    const dev = project.job('npm run dev')
    await eventually(
      () => dev.stdout().includes('with the access token') || !dev.isRunning(),
      project.logs,
      timeoutMs,
    )
    t.ok(matches(dev.stdout(), project.adapt(steps.at(-1).output)), 'it prints the addresses', {
      output: dev.output(),
    })
    token = /access token (\w{32})/.exec(dev.output())[1]

    const ann = await openAs('Ann')
    await ann.getByLabel('New organisation').fill('acme')
    await button(ann, 'Create').click()
    await button(ann, 'Choose Pro').click()
    await ann.getByRole('cell', { name: 'Due' }).waitFor()
    await follow(t, project, stepsOf(readme, 'The billing demo').slice(0, 1), {
      'run pay': { output: /^200 ok$/m },
    })
    await ann.getByRole('cell', { name: 'Paid' }).waitFor()
    await ann.getByLabel('Title').fill('Help')
    await button(ann, 'Open ticket').click()
    t.match(await downloadCsv(ann), '"Help","Ann"', 'Vite forwards a route for users')
    await invite(t, ann, 'Bob')
    const cut = await fetch(`${url}/api/cut`, { signal: AbortSignal.timeout(soonMs) })
    t.equal(cut.status, 200)
    await t.rejects(cut.text(), { name: 'TypeError' }, 'a response that the node has cut ends')
    rmSync(join(project.folder, 'config/routes/cut.ts'))
    await t.resolves(dev.waitFor('handling Accept'), 'console.log is shown')
    t.match(dev.output(), /^\[[\d:]{8}\] INFO: /m)
    t.notMatch(dev.output(), '{"level"')
    t.equal((await fetch(`${url}/@fs${project.folder}/data/dev-token`)).status, 403, 'Vite serves no data')
    await dev.stop()
    t.notOk(existsSync(join(project.folder, 'data/control.sock')), 'Ctrl-C stops the node in order')

    await check(t, project, `npm run check && ${npmTest}`, { output: /pass 13\n/, timeoutMs })
  },
)

t.test(
  'the deployed starter serves sign-in, an invitation, a webhook and a download on one port',
  { timeout: 900_000 },
  async t => {
    const site = project.adapt('https://localhost:8443')
    const provider = await startProvider(t, {
      clientId: 'portal',
      site,
      audience: 'https://portal.example.org',
    })
    project.replace('https://login.example.org', provider.issuer)
    project.replace('whsec_from-your-payment-provider', `whsec_${'a'.repeat(44)}`)
    await check(t, project, 'npm start', {
      exitCode: 2,
      output: /OIDC_ISSUER is not set.*The page is not built/s,
    })
    await project.succeed(
      `export GLYN_DATA_DIR=../deployed-data && openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=localhost \\
       -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout key.pem -out cert.pem`,
    )
    t.teardown(() => project.succeed('unset GLYN_DATA_DIR'))
    await follow(t, project, stepsOf(readme, 'Deploy'), {
      'npm run build': { timeoutMs },
      'npm start': { background: true },
    })
    const node = project.job('npm start')
    await node.waitFor('application at https://')

    const errors: string[] = []
    async function openBrowser(address: string): Promise<Page> {
      const context = await browser.newContext({ ignoreHTTPSErrors: true })
      t.teardown(() => context.close())
      context.setDefaultTimeout(soonMs)
      context.on('weberror', error => errors.push(error.error().message))
      context.on('console', line => /Content Security Policy/i.test(line.text()) && errors.push(line.text()))
      const page = await context.newPage()
      await page.goto(address)
      return page
    }
    async function signIn(page: Page, name: string): Promise<void> {
      await button(page, 'Sign in').click()
      await page.getByLabel('Name').fill(name)
      await button(page, 'Continue').click()
    }

    const ann = await openBrowser(site)
    const headersOf = async (path: string) => (await ann.request.get(site + path)).headers()
    t.equal((await headersOf('/'))['strict-transport-security'], 'max-age=3600')
    t.match((await headersOf('/orders/7'))['content-security-policy'], /^default-src 'self'; /)
    for (const name of readdirSync(join(project.folder, 'dist/assets')))
      t.match((await headersOf(`/assets/${name}`))['cache-control'], 'immutable', name)
    await signIn(ann, 'Ann Archer')
    await ann.getByLabel('New organisation').fill('acme')
    await button(ann, 'Create').click()
    await ann.getByLabel('Role').selectOption('Administrator')
    const link = await createLink(ann)
    await inspectPage(t, ann, 'inviting')

    const bob = await openBrowser(link)
    await bob.getByText('You are invited to acme').waitFor()
    await inspectPage(t, bob, 'invited')
    await signIn(bob, 'Bob Baker')
    await button(bob, 'Accept').waitFor()
    await inspectPage(t, bob, 'joining')
    await button(bob, 'Accept').click()
    await ann.getByText('Bob Baker').waitFor()
    const secret = link.split('/').at(-1)
    t.notMatch(provider.requests.join(), secret, 'the provider has not seen the secret')

    // With a full list of tickets, each tab has the largest number of watches.
    const tickets = Array.from({ length: 25 }, (_, n) => ({
      type: 'ticket',
      id: `acme/${n}`,
      command: 'Open',
      data: { title: `Request ${n}` },
    }))
    project.save('../tickets.json', JSON.stringify(tickets))
    await project.succeed('npx glyn-node send-command --batch ../tickets.json')
    const tabs = [bob]
    while (tabs.length < 10) {
      tabs.push(await bob.context().newPage())
      await tabs.at(-1).goto(site)
      await eventually(
        async () => (await button(tabs.at(-1), 'Close').count()) === 25,
        'the tab has all rows',
        soonMs,
      )
    }
    t.equal(await bob.evaluate('performance.getEntriesByType("navigation")[0].nextHopProtocol'), 'h2')
    const inEveryTab = (name: string) =>
      Promise.all(tabs.map(tab => tab.getByRole('cell', { name }).waitFor()))
    await button(bob, 'Choose Pro').click()
    await inEveryTab('Due')
    const pay = `NODE_EXTRA_CA_CERTS=cert.pem node --env-file=.env pay.ts acme 1 3500 ${site}`
    await check(t, project, `${pay} && ${pay}`, { output: '200 ok\n200 ok' })
    await inEveryTab('Paid')
    await check(t, project, 'npx glyn-node events subscription acme | grep -c Paid', { output: /^1$/m })

    /** Makes the stored JWT count as expired, so that the next request renews it with the refresh token, which works once. */
    const expire = (page: Page, changes = {}) =>
      page.evaluate(changes => {
        const key = Object.keys(localStorage).find(key => key.startsWith('oidc.user'))
        localStorage[key] = JSON.stringify({ ...JSON.parse(localStorage[key]), expires_at: 1, ...changes })
      }, changes)
    await expire(bob)
    await Promise.all(
      ['=1+2', 'Add "VAT", please'].map(async (title, tab) => {
        await tabs[tab].getByLabel('Title').fill(title)
        await button(tabs[tab], 'Open ticket').click()
        await bob.getByText(title).waitFor()
      }),
    )
    t.equal(provider.renewals(), 1)
    const csv = await downloadCsv(tabs[9])
    t.match(csv, `,"'=1+2","Bob Baker","open"\r\n`)
    t.match(csv, ',"Add ""VAT"", please","Bob Baker","open"\r\n')
    t.equal(await tabs[9].getByRole('alert').count(), 0)
    await inspectPage(t, bob, 'paid')

    await ann.goto(link)
    await button(ann, 'Accept').click()
    t.match(await ann.getByRole('alert').textContent(), 'was used')
    await expire(ann, { refresh_token: 'revoked' })
    await button(ann, 'Accept').click()
    await t.resolves(button(ann, 'Sign in').waitFor(), 'a session that the provider has ended is signed out')
    await button(bob, 'Sign out').click()
    await button(bob, 'Yes, sign me out').click()
    for (const tab of [bob, tabs[9]]) await button(tab, 'Sign in').waitFor()
    t.same(errors, [])
    t.notMatch(node.output(), /"level":[56]0/)
    await check(t, project, 'npx glyn-node check --against config')
    await node.stop('SIGTERM')
  },
)

t.test(
  'without the billing demo, it compiles, passes its tests, and runs on the same data with React 18',
  { timeout: 900_000 },
  async t => {
    const older = 'npm install react@18 react-dom@18 @types/react@18 @types/react-dom@18'
    await follow(t, project, stepsOf(readme, 'Remove it'))
    await check(
      t,
      project,
      'grep -rilE "billing|invoice" config web test *.ts *.env README.md package.json',
      { exitCode: 1, output: '' },
    )
    await check(t, project, `${older} && npm run check && ${npmTest}`, { output: /pass 8\n/, timeoutMs })
    const dev = project.background('echo $$ > ../npm.pid && exec npm run dev')
    await dev.waitFor('with the access token')
    const headers = { authorization: `Bearer ${token}` }
    t.equal((await fetch(`${dashboard}/v1/access`, { headers })).status, 200)
    await invite(t, await openAs('Ann'), 'Gina')
    await check(t, project, 'npx glyn-node status')

    process.kill(Number(readFileSync(join(project.folder, '../npm.pid'), 'utf8')), 'SIGTERM')
    await dev.exited()
    t.notOk(
      existsSync(join(project.folder, 'data/control.sock')),
      'one SIGTERM to npm stops the node in order',
    )
    const direct = project.background('exec node dev.ts')
    await direct.waitFor('with the access token')
    t.equal(await direct.stop('SIGTERM'), 0)
    t.match(direct.output(), 'node: stopped', 'after SIGTERM, the script waits for the node')
  },
)
