// Follows the React pages of the manual with the installed package and a real Chromium.
import { cpSync, existsSync, readdirSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { eventually } from '../support/eventually.ts'
import { checkout } from '../support/test-files.ts'
import { matches } from './support/compare.ts'
import { check, follow, type Rules } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject, type Project } from './support/project.ts'

t.setTimeout(1_200_000)
const browser = await startBrowser(t)

const installed: Rules = {
  'npm install': { skip: 'The project links the packages of the checkout instead.' },
}

async function createReactProject(t: Test): Promise<Project> {
  const project = await createProject(t)
  const modules = join(project.folder, 'node_modules')
  t.notOk(existsSync(join(modules, 'react')), 'glyn-node does not install React')
  // A bundler follows links, and would look for React in the shared installation.
  const own = join(modules, 'glyn-node')
  const shared = realpathSync(own)
  rmSync(own)
  cpSync(shared, own, { recursive: true })
  for (const name of ['react', 'react-dom', 'esbuild'])
    symlinkSync(join(checkout, 'node_modules', name), join(modules, name))
  symlinkSync(join(checkout, 'node_modules/.bin/esbuild'), join(project.folder, '../bin/esbuild'))
  return project
}

/** Makes npx install beside the project, and returns that folder. Downloads still use npm's own cache. */
async function redirectNpx(project: Project): Promise<string> {
  const cache = join(project.folder, '../npm-cache')
  await project.succeed(
    `downloads="$(npm config get cache)/_cacache" && mkdir -p "$downloads" ${cache} &&
     ln -s "$downloads" ${cache} && export npm_config_cache=${cache} npm_config_update_notifier=false`,
  )
  return join(cache, '_npx')
}

/**
 * Moves the dependencies that npx has just installed into the project, so that npm does not unpack them twice. The copy of
 * glyn-node itself is deleted, because the project must get it from the source that its package.json names.
 */
function takeDependencies(project: Project, npxFolder: string): void {
  const [installation] = readdirSync(npxFolder)
  const modules = join(project.folder, 'node_modules')
  renameSync(join(npxFolder, installation, 'node_modules'), modules)
  for (const name of ['.bin/glyn-node', 'glyn-node', '.package-lock.json'])
    rmSync(join(modules, name), { recursive: true })
  rmSync(npxFolder, { recursive: true })
}

async function openPage(url: string) {
  const page = await browser.newPage()
  page.setDefaultTimeout(90_000)
  await page.goto(url)
  return page
}

t.test('docs/connect/browsers.md builds a React page', async t => {
  const project = await createReactProject(t)
  await project.succeed('npx glyn-node init')
  const steps = stepsOf('docs/connect/browsers.md', 'Build a React page')
  const serving = steps.at(-1)
  await follow(t, project, steps.slice(0, -1), installed)
  // esbuild stops when its input is closed, and the test has no terminal.
  await project
    .background(`tail -f /dev/null | ${serving && 'command' in serving ? serving.command : ''}`)
    .waitFor('Local:')

  const url = project.adapt('http://127.0.0.1:3000')
  const [page, second] = [await openPage(url), await openPage(url)]
  await page.getByRole('button', { name: 'Open' }).click()
  await page.getByText('Balance: 0').waitFor()
  await page.getByRole('button', { name: 'Deposit' }).click()
  for (const each of [page, second]) await t.resolves(each.getByText('Balance: 100').waitFor())
  await page.getByRole('button', { name: 'Withdraw' }).click()
  await t.resolves(page.getByRole('alert').getByText('500').waitFor(), 'the rejection is shown')
  await Promise.all([page.close(), second.close()])

  project.save(
    'ask.ts',
    `const url = 'http://127.0.0.1:8080'
     const signIn = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"subject":"ann"}' }
     const jwt = async () => (await (await fetch(url + '/v1/dev/sign-in', signIn)).json()).jwt
     ${blockWith('docs/connect/browser-client.md', 'createClient(').text}
     console.log(account?.amount)`,
  )
  await check(t, project, 'node ask.ts', { output: '100' })

  const compiler = `node ${join(checkout, 'node_modules/typescript/bin/tsc')}`
  const types = join(checkout, 'node_modules/@types')
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    allowImportingTsExtensions: true,
    module: 'preserve',
    jsx: 'react-jsx',
    paths: { 'react/*': [`${types}/react/*.d.ts`], 'react-dom/*': [`${types}/react-dom/*.d.ts`] },
  }
  project.save(
    'tsconfig.json',
    JSON.stringify({ compilerOptions, files: ['web/app.tsx', 'config/users.ts', 'ask.ts'] }),
  )
  await check(t, project, `${compiler} -p .`, { output: '', timeoutMs: 300_000 })
})

t.test(
  'docs/connect/browsers.md creates a web application in an empty folder',
  { timeout: 900_000 },
  async t => {
    const project = await createProject(t, { isInstalled: false })
    project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
    const [url, dashboard] = [3000, 8080].map(port => project.adapt(`http://127.0.0.1:${port}`))
    await project.succeed(`export PORT=${new URL(url).port} GLYN_HTTP=${new URL(dashboard).host}`)
    await project.succeed(`export NODE_COMPILE_CACHE=${join(project.folder, '../compile-cache')}`)
    const timeoutMs = 400_000
    const npxFolder = await redirectNpx(project)
    const steps = stepsOf('docs/connect/browsers.md', 'Create a web application')
    await follow(t, project, steps, {
      'init --web': { timeoutMs, after: () => takeDependencies(project, npxFolder) },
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
    const [, token] = /access token (\w{32})/.exec(dev.output())

    async function signIn(name: string) {
      const page = await openPage(url)
      await page.getByRole('button', { name }).click()
      return page
    }
    async function invite(ann, name: string) {
      const invited = await signIn(name)
      await ann.getByLabel('Person').selectOption(name)
      await ann.getByRole('button', { name: 'Invite' }).click()
      await t.resolves(invited.getByRole('heading', { name: 'acme' }).waitFor(), `${name} is a member`)
      await Promise.all([ann.close(), invited.close()])
    }
    const ann = await signIn('Ann')
    await ann.getByLabel('New organisation').fill('acme')
    await ann.getByRole('button', { name: 'Create' }).click()
    await invite(ann, 'Bob')
    t.equal((await fetch(`${url}/@fs${project.folder}/data/dev-token`)).status, 403, 'Vite serves no data')
    await dev.stop()
    // Every test file runs. examples.system.ts has the two slow tests about a rolling deployment.
    const test = "NODE_OPTIONS='--test-skip-pattern=node.by.node|rolled.back' npm test"
    await check(t, project, `npm run check && ${test} && npm run build`, {
      output: /pass 6\n.*built in/s,
      timeoutMs,
    })

    t.comment('After a restart, the project has the same data and token. It also works with React 18.')
    const older = 'npm install react@18 react-dom@18 @types/react@18 @types/react-dom@18'
    await check(t, project, `${older} && npm run check`, { timeoutMs })
    await project.background('npm run dev').waitFor('with the access token')
    const headers = { authorization: `Bearer ${token}` }
    t.equal((await fetch(`${dashboard}/v1/access`, { headers })).status, 200)
    await invite(await signIn('Ann'), 'Gina')
  },
)
