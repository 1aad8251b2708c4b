// Follows the React pages of the manual with the installed package and a real Chromium.
import { cpSync, existsSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { checkout } from '../support/test-files.ts'
import { check, follow, type Rules } from './support/follow.ts'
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
