// Follows the pages about handlers, process managers and timers.
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { check, follow } from './support/follow.ts'
import { blocksOf, blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createProject } from './support/project.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/build/timers.md', async t => {
  const page = 'docs/build/timers.md'
  const project = await createProject(t)
  await follow(t, project, stepsOf(page), {
    's1 Hold': { before: () => project.start(quotedIn(page, 'npx glyn-node start --topic seats')) },
    // On a slow machine, the timer may have fired before this command counts it.
    'glyn-node processes': { masks: [/(?<=running +0 +)[01]/g, /(?<=seat-hold: ).*/g] },
    // Without a terminal, Node.js 22 would print TAP.
    'node --test': { before: () => project.succeed('export NODE_OPTIONS=--test-reporter=spec') },
  })
})

t.test('docs/build/process-managers.md', async t => {
  const page = 'docs/build/process-managers.md'
  const project = await createBankProject(t, page)
  await follow(t, project, stepsOutside(page, 'Change a running process manager'), {
    OpenAccount: { before: () => project.start(quotedIn(page, 'npx glyn-node dev')) },
  })
  await check(t, project, `npx ${quotedIn(page, 'glyn-node state glyn.process.welcome acc-1')}`, {
    output: /"balance": 5/,
  })
})

t.test('docs/build/handlers.md', async t => {
  const page = 'docs/build/handlers.md'
  const project = await createBankProject(t, page)
  await follow(t, project, stepsOutside(page, 'Send events to a webhook or to Kafka'), {
    OpenAccount: {
      async before() {
        project.background(quotedIn(page, 'node report-service.js'))
        await project.start(quotedIn(page, 'npx glyn-node dev'))
      },
    },
  })
  const body = '{"account":"acc-1","amount":1000}'
  t.match(blockWith(page, body).text, /^[0-9a-f-]{36} /)
  await t.resolves(project.job('report-service.js').waitFor(new RegExp(`[0-9a-f-]{36} ${body}`)))
})

/** A process manager that sets a timer for each new account. */
const processNamed = (name: string): string => `
  import { after, defineProcess, send } from 'glyn-node'
  export default defineProcess({
    name: '${name}',
    filter: { aggregateTypes: ['bank_account'], eventTypes: ['AccountOpened'] },
    correlate: event => event.aggregate.id,
    emptyState: {},
    react: (_state, event) => [after('1d', send('bank_account', event.aggregate.id, { type: 'CloseAccount' }))],
  })`

const handlerNamed = (name: string): string => `export default { name: '${name}', handle() {} }`

t.test('docs/build/reactions.md', async t => {
  const page = 'docs/build/reactions.md'
  const project = await createBankProject(t, page)
  const dev = quotedIn(page, 'npx glyn-node dev')
  const file = 'config/handlers/mail.ts'
  const edit = (line: RegExp, fragment: string): void =>
    project.save(file, project.read(file).replace(line, blockWith(page, fragment).text))
  const opened = blockWith(page, 'sending AccountOpened').text.trim()
  const closed = blockWith(page, 'sending AccountClosed').text.trim()

  // The last section needs reactions whose files were deleted. They send no command during the test.
  const deleted = new Map([
    ['config/handlers/notices.ts', handlerNamed('notices')],
    ['config/processes/payment.ts', processNamed('payment')],
    ['config/processes/reminder.ts', processNamed('reminder')],
  ])
  for (const [path, text] of deleted) project.save(path, text)

  await follow(t, project, stepsOf(page, 'An example'), { OpenAccount: { before: () => project.start(dev) } })
  await project.node().waitFor(opened)
  t.notMatch(project.node().output(), closed)

  edit(/filter: .*/, 'backfill:')
  await t.resolves(project.node().waitFor(closed), 'backfill delivers the missed event')

  await check(t, project, 'npx glyn-node processes', {
    output: /^(?=.*payment +running +0 +1 )(?=.*reminder +running +0 +1 )/s,
  })
  await project.node().stop()
  edit(/name: .*/, 'formerly:')
  for (const path of deleted.keys()) rmSync(join(project.folder, path))
  project.save('config/handlers/letters.ts', handlerNamed('letters'))
  project.save('config/processes/payment-deadline.ts', processNamed('payment-deadline'))
  await project.start(dev)

  const steps = stepsOf(page, 'What a deleted file leaves behind')
  await follow(t, project, steps.slice(0, 1), {
    'left-behind': {
      poll: true,
      output: /^(?=.*handler +notices)(?=.*process +payment +1)(?=.*process +reminder +1)(?!.*mail)/s,
    },
  })
  await follow(t, project, steps.slice(1), {
    'hand-over handler': { output: /^handed over to letters/ },
    'hand-over process': { output: 'handed over to payment-deadline: 1 timer of process payment' },
    'drop process': { output: 'dropped: 1 timer of process reminder' },
  })

  await project.succeed('npx glyn-node send-command bank_account acc-2 OpenAccount')
  const renamed = project.node().waitFor(opened.replace('acc-1', 'acc-2'))
  await t.resolves(renamed, 'the renamed handler keeps its idempotency keys')
})

t.test('the webhook of docs/build/handlers.md#send-events-to-a-webhook-or-to-kafka', async t => {
  const page = 'docs/build/handlers.md#send-events-to-a-webhook-or-to-kafka'
  const keys: unknown[] = []
  const receiver = createServer((request, response) => {
    keys.push(request.headers['idempotency-key'])
    response.writeHead(204, { connection: 'close' }).end()
  }).listen(0, '127.0.0.1')
  t.teardown(() => receiver.close())
  await once(receiver, 'listening')

  const project = await createProject(t)
  project.replace('https://example.org', `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`)
  project.copy('examples/orders/config/aggregates', 'config/aggregates')
  project.save(quotedIn(page, 'webhook.ts'), blocksOf(page, 'Webhook')[0]?.text ?? '')
  await follow(t, project, stepsOf(page, 'Webhook'))
  if (project.read('config/handlers/webhook.ts').includes('https://'))
    throw new Error('The handler must call only the receiver of this test.')
  await project.start('npx glyn-node start --topic orders')
  await project.succeed('npx glyn-node send-command order o-1 PlaceOrder sku=widget quantity:=1')
  await eventually(() => keys.length > 0, 'the webhook is called')
  t.match(keys[0], /^[0-9a-f-]{36}$/)
})
