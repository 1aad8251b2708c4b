// Follows the pages about handlers, process managers and timers.
import { once } from 'node:events'
import { rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { clientOf } from './support/client.ts'
import { check, follow } from './support/follow.ts'
import { createGuideProject, followGuide } from './support/guide.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/build/reactions.md#list-end-and-await-instances', async t => {
  const project = await createProject(t)
  const express = dirname(fileURLToPath(import.meta.resolve('express')))
  symlinkSync(express, join(project.folder, 'node_modules/express'))
  project.replace('listen(3000', `listen(${new URL(project.adapt('http://127.0.0.1:3000')).port}`)
  await follow(
    t,
    project,
    stepsOf('docs/start/designing-an-application.md#transfer-between-any-two-accounts'),
  )
  await follow(t, project, stepsOf(t.name), {
    curl: { before: () => project.background('exec node server.js').waitFor('listening') },
  })
  const [, curl = ''] = /^\$ (.*)/.exec(blockWith(t.name, '$ curl').text) ?? []
  await check(t, project, curl.replace('bob', 'eve').replace('t-3', 't-4'), {
    output: /"endedBy":"code","isDelivered":false/,
  })
  await project.succeed('npx glyn-node processes pause transfer')
  await check(t, project, curl.replace('t-3', 't-5'), { output: /^\{"transfer":"t-5"\}/ })
})

t.test('docs/build/process-managers.md', async t => {
  const page = t.name
  const project = await createGuideProject(t)
  await followGuide(t, project, stepsOf(page))
  await check(t, project, `npx ${quotedIn(page, 'glyn-node state glyn.process.welcome acc-1')}`, {
    output: /"balance": 5/,
  })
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

t.test('a handler is written, backfilled and renamed, and deleted reactions are handed over', async t => {
  const handlers = 'docs/build/handlers.md'
  const page = 'docs/build/changing-an-application.md'
  const project = await createGuideProject(t)
  const file = 'config/handlers/large-deposits.ts'
  const edit = (line: RegExp, fragment: string): void =>
    project.save(file, project.read(file).replace(line, blockWith(page, fragment).text))

  // One section needs reactions whose files were deleted. They send no command during the test.
  const deleted = new Map([
    ['config/handlers/notices.ts', handlerNamed('notices')],
    ['config/processes/payment.ts', processNamed('payment')],
    ['config/processes/reminder.ts', processNamed('reminder')],
  ])
  for (const [path, text] of deleted) project.save(path, text)

  await followGuide(t, project, stepsOf(handlers), {
    OpenAccount: { before: () => void project.background(quotedIn(handlers, 'node report-service.js')) },
  })
  const service = project.job('report-service.js')
  const body = '{"account":"acc-1","amount":1000}'
  t.match(blockWith(handlers, body).text, /^[0-9a-f-]{36} /)
  await t.resolves(service.waitFor(new RegExp(`[0-9a-f-]{36} ${body}`)))

  const client = clientOf(t, project)
  for (const [type, amount] of [
    ['DepositMoney', 1],
    ['WithDrawMoney', 1001],
    ['DepositMoney', 1002],
  ] as const)
    await client.execute('bank_account', 'acc-1', { type, data: { amount } })
  await service.waitFor('"amount":1002')
  t.notMatch(service.output(), '"amount":1001')
  edit(/filter: .*/, 'backfill:')
  await t.resolves(service.waitFor('"amount":1001'), 'backfill delivers the missed event')

  await check(t, project, 'npx glyn-node processes', {
    output: /^(?=.*payment +running +0 +1 )(?=.*reminder +running +0 +1 )/s,
  })
  await project.node().stop()
  edit(/name: .*/, 'formerly:')
  // The readable key shows which name the keys are derived from.
  project.save(file, project.read(file).replaceAll('idempotencyUuid', 'idempotencyKey'))
  for (const path of deleted.keys()) rmSync(join(project.folder, path))
  project.save('config/handlers/letters.ts', handlerNamed('letters'))
  project.save('config/processes/payment-deadline.ts', processNamed('payment-deadline'))
  await project.start(project.node().command)

  const steps = stepsOf(page, 'What a deleted file leaves behind')
  await follow(t, project, steps.slice(0, 1), {
    'left-behind': {
      poll: true,
      output: /^(?=.*handler +notices)(?=.*process +payment +1)(?=.*process +reminder +1)(?!.*large-)/s,
    },
  })
  await follow(t, project, steps.slice(1), {
    'hand-over handler': { output: /^handed over to letters/ },
    'hand-over process': { output: 'handed over to payment-deadline: 1 timer of process payment' },
    'drop process': { output: 'dropped: 1 timer of process reminder' },
  })

  await project.succeed('npx glyn-node send-command bank_account acc-1 DepositMoney amount:=1003')
  const renamed = service.waitFor('large-deposits:bank_account/acc-1/6')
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
  project.copy('examples/orders/config/aggregates', 'config/aggregates')
  project.copy('examples/outbox/webhook.ts', 'webhook.ts')
  project.save(
    'config/handlers/webhook.ts',
    `import { toWebhook } from '../../webhook.ts'
     const url = 'http://127.0.0.1:${(receiver.address() as AddressInfo).port}'
     const secret = 'for the test'
     export default ${quotedIn(page, 'toWebhook(url, secret)')}`,
  )
  await project.start('npx glyn-node start --topic orders')
  await project.succeed('npx glyn-node send-command order o-1 PlaceOrder sku=widget quantity:=1')
  await eventually(() => keys.length > 0, 'the webhook is called')
  t.match(keys[0], /^[0-9a-f-]{36}$/)
})
