// The example with tickets of docs/connect/browsers.md, run as printed with the built package and a real Chromium. Only the ports differ.
import { spawn } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { blocksOf } from '../manual/support/page.ts'
import { buildPackage } from '../support/build-package.ts'
import { freePort } from '../support/postgres-server.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(240_000)
if (process.env['PACKAGE_UNDER_TEST'] === undefined) {
  process.env['PACKAGE_UNDER_TEST'] = t.testdir()
  buildPackage(process.env['PACKAGE_UNDER_TEST'])
}
const { askInWords, createWorkplace, eventually } = await import('../e2e/real-node.ts')

t.test('the page shows a live balance, survives a restart, and cannot see another account', async t => {
  const workplace = createWorkplace()
  t.teardown(() => workplace.close())
  const cwd = workplace.folder
  const [nodePort, pagePort] = [await freePort(), await freePort()]
  const withPorts = (text: string): string =>
    text.replace(/\b(8080|3000)\b/g, port => String(port === '8080' ? nodePort : pagePort))
  const snippets = blocksOf('docs/connect/browsers.md', 'Show a live balance in a page')
  const textOf = (name: string): string => withPorts(snippets.find(({ file }) => file === name)?.text ?? '')
  for (const name of ['server.mjs', 'page.html']) writeFileSync(join(cwd, name), textOf(name))
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(process.env['PACKAGE_UNDER_TEST'] ?? '', join(cwd, 'node_modules/glyn-node'))
  const [start = [], ...commands] = snippets
    .flatMap(({ text }) => [...withPorts(text).matchAll(/npx glyn-node (.+)/g)])
    .map(([, line = '']) => line.split(' '))

  const [node, browser] = await Promise.all([workplace.start('node', start.slice(1)), startBrowser(t)])
  const server = spawn(...withoutTapHooks(process.execPath, ['server.mjs']), { cwd, stdio: ['ignore', 2, 2] })
  t.teardown(() => server.kill('SIGKILL'))
  const url = `http://localhost:${pagePort}`
  await eventually(async () => (await fetch(url)).ok, 'the server listens')
  const page = await browser.newPage()
  page.setDefaultTimeout(60_000)
  const shows = (text: string) => t.resolves(page.getByText(text).waitFor(), text)
  const send = (command: readonly string[] = []) => askInWords([...command, '--data-dir', node.dataDir])
  await page.goto(url)
  await shows('Balance: no account')
  for (const command of commands) await send(command)
  await shows('Balance: 100')

  await node.kill('SIGTERM')
  await node.restart()
  await send(commands.at(-1))
  await shows('Balance: 200')

  writeFileSync(join(cwd, 'page.html'), textOf('page.html').replace('acc-1', 'acc-2'))
  const [error] = await Promise.all([page.waitForEvent('pageerror'), page.reload()])
  const printed = snippets.find(({ language }) => language === 'text')?.text.trim()
  t.equal(`Uncaught GlynError: ${error.message}`, printed)
})
