// Follows the page about visitors and restricted tickets with a real Chromium.
import t from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { eventually } from '../support/eventually.ts'
import { clientOf } from './support/client.ts'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

t.setTimeout(600_000)

t.test('docs/connect/tickets.md', async t => {
  const project = await createBankProject(t, t.name)
  const page = await (await startBrowser(t)).newPage()
  page.setDefaultTimeout(60_000)
  const shows = (text: string) => t.resolves(page.getByText(text).waitFor(), text)

  await follow(t, project, stepsOf(t.name), {
    'get?id=acc-1': { exitCode: 0 },
    'acc-1 OpenAccount': {
      async before() {
        project.background(quotedIn(t.name, 'node server.mjs'))
        const url = project.adapt('http://localhost:3000')
        await eventually(async () => (await project.run(`curl -sf ${url}`)).code === 0, project.logs, 60_000)
        await page.goto(url)
        await shows('Balance: no account')
      },
    },
  })
  await shows('Balance: 0')

  t.comment('The page survives a restart of the node.')
  await project.start(project.node().command)
  await clientOf(t, project).execute('bank_account', 'acc-1', { type: 'DepositMoney', data: { amount: 100 } })
  await shows('Balance: 100')

  t.comment('The ticket opens no other account.')
  project.save('page.html', project.read('page.html').replace('acc-1', 'acc-2'))
  const [error] = await Promise.all([page.waitForEvent('pageerror'), page.reload()])
  t.match(
    error.message,
    'this ticket opens only the question "get" of the query balance, with the parameters',
  )
})
