// Ten tabs of a real Chromium, each with a live answer, on the public listener of `glyn-node dev`.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { buildClient } from '../../tools/build-client.ts'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { httpAt } from '../features/users/served-users.ts'
import { tls } from '../server/web/visitor.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(600_000)

const [browser, { code }] = await Promise.all([startBrowser(t), buildClient()])

async function start(t: Test, flags: readonly string[]) {
  const workplace = createWorkplace()
  t.teardown(() => workplace.close())
  const [config, dist] = [join(workplace.folder, 'config'), join(workplace.folder, 'dist')]
  for (const folder of [`${config}/aggregates`, `${config}/queries`, dist])
    mkdirSync(folder, { recursive: true })
  for (const [file, name] of Object.entries({
    'aggregates/ticket': 'ticket',
    'queries/desk': 'desk',
    users: 'rules',
  }))
    writeFileSync(
      `${config}/${file}.mjs`,
      `export { ${name} as default } from '${repository}test/features/users/help-desk.ts'`,
    )
  const addresses = ['--http', '127.0.0.1:0', '--web', '127.0.0.1:0', '--web-static', dist]
  const args = ['--users', '--config', config, '--partitions', '1', ...addresses, ...flags]
  const { ready } = await workplace.start('node', args, { command: 'dev' })
  const body = { subject: 'ann', claims: { org: 'acme', role: 'admin' } }
  const { jwt } = (await httpAt(ready.http).ask('POST /v1/dev/sign-in', { body })).json
  // On a busy machine, the query loads long after the node is ready, and the first tab's watch would give up.
  const askDesk = () => httpAt(ready.http).ask('GET /v1/queries/desk/list?org=acme', { as: ready.token })
  await eventually(async () => (await askDesk()).status === 200, 'the query answers')
  writeFileSync(`${dist}/client.js`, code)
  writeFileSync(
    `${dist}/index.html`,
    `<!doctype html><title>Desk</title><output></output><script type="module">
      import { createClient } from '/client.js'
      window.glyn = createClient({ url: location.origin, jwt: () => '${jwt}' })
      for await (const { answer } of glyn.watch('desk', 'list', { org: 'acme' }))
        document.querySelector('output').textContent = JSON.stringify(answer)
    </script>`,
  )
  const context = await browser.newContext({ ignoreHTTPSErrors: true })
  t.teardown(() => context.close())
  context.setDefaultTimeout(120_000)
  const warnings: string[] = []
  context.on('console', message => message.type() === 'warning' && warnings.push(message.text()))
  context.on('weberror', failure => t.fail(`a tab failed: ${failure.error().message}`))
  async function openTabs(count: number) {
    for (let opened = 0; opened < count; opened += 1) {
      const tab = await context.newPage()
      await tab.goto(`${ready.web}/tickets`)
      await tab.getByText('[]').waitFor()
    }
    return context.pages()
  }
  return { openTabs, warnings }
}

t.test('with TLS, a command of the first tab reaches all ten', { timeout: 300_000 }, async t => {
  const { openTabs, warnings } = await start(t, ['--web-cert', tls.cert, '--web-key', tls.key])
  const tabs = await openTabs(10)
  t.match(
    await tabs[0].evaluate(`glyn.execute('ticket', 'acme/1', { type: 'Open', data: { text: 'hello' } })`),
    { type: 'accepted' },
  )
  for (const tab of tabs) await tab.getByText('["hello"]').waitFor()
  t.same(warnings, [])
})

t.test('without TLS, the console of the sixth tab names the cause', { timeout: 300_000 }, async t => {
  const { openTabs, warnings } = await start(t, [])
  const [first] = await openTabs(5)
  await first.close()
  await openTabs(1)
  t.same(warnings, [], 'a closed tab does not count')
  await openTabs(1)
  await eventually(async () => warnings.length > 0, 'the console has a warning')
  t.match(warnings, [/all six HTTP\/1\.1 connections.*Close a tab/])
})
