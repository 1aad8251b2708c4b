// Follows the pages about programs that connect to a node.
import t from 'tap'
import type { ConsumerStatus } from '../../src/api/readers/consumers-api.ts'
import { eventually } from '../support/eventually.ts'
import { matches } from './support/compare.ts'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

const dev = 'npx glyn-node dev --http 127.0.0.1:8080'

t.test('docs/connect/live-queries.md', async t => {
  const page = t.name
  const project = await createBankProject(t, page)
  await project.start(quotedIn(page, dev))
  await follow(t, project, stepsOf(page), {
    OpenAccount: {
      before: () => project.background(quotedIn(page, 'node watch-balance.ts')).waitFor('null'),
    },
  })
  const program = project.job('watch-balance.ts')
  await program.waitFor('amount: 0')
  t.equal(program.output(), blockWith(page, 'amount: 0').text)

  const watch = project.background(quotedIn(page, 'npx glyn-node query balance top --watch'))
  await watch.waitFor(/acc-1 +0 +open/)
  project.save(
    'deposit.ts',
    `import { connect } from 'glyn-node'
     import balance from './config/queries/balance.ts'
     const client = await connect('./data')
     const outcome = await client.execute('bank_account', 'acc-1', { type: 'DepositMoney', data: { amount: 5 } })
     ${blockWith(page, 'coversToken').text}
     await client.close()`,
  )
  await check(t, project, 'node deposit.ts', { output: "[ { id: 'acc-1', amount: 5, status: 'open' } ]" })
  await watch.waitFor(/acc-1 +5 +open/)
  const table = (amount: number) => `2026-12-27T05:35:51.079Z id amount status acc-1 ${amount} open `
  t.ok(matches(watch.stdout(), table(0) + table(5)), watch.stdout())
  t.equal(await watch.stop(), 0)
})

t.test('docs/connect/consumers.md', async t => {
  const page = t.name
  const project = await createBankProject(t, page)
  await project.start(quotedIn(page, dev))
  const consumerNamed = async (name: string) => {
    const response = await fetch(project.adapt('http://127.0.0.1:8080/v1/consumers'))
    return ((await response.json()) as ConsumerStatus[]).find(consumer => consumer.name === name)
  }
  const untilCaughtUp = (name: string) =>
    eventually(async () => (await consumerNamed(name))?.lag === 0, `${name} has caught up`)

  await follow(t, project, stepsOf(page, 'In the library'), { 'node consume.ts': { background: true } })
  await follow(t, project, stepsOf(page, 'On the command line'))
  await untilCaughtUp('invoices')
  t.equal(await project.job('consume invoices').stop(), 0)

  await follow(t, project, stepsOf(page, 'In any language, over HTTP'), {
    curl: { masks: [/(?<="lease":")[^"]+/g] },
    '/pull': {
      after: output => project.replace('1.2.2.1798366732754', JSON.parse(output).lease),
    },
  })

  const program = project.job('consume.ts')
  await program.waitFor('CustomerDepositedCash')
  await untilCaughtUp('webhooks')
  t.equal(await program.stop('SIGTERM'), 0)
  t.match(program.output(), /^AccountOpened [\da-f-]{36}\nCustomerDepositedCash [\da-f-]{36}\n$/)

  await check(
    t,
    project,
    `npx ${quotedIn(page, 'glyn-node consumers create ledger --from start --order cluster')}`,
  )
  await check(t, project, `npx ${quotedIn(page, 'glyn-node consumers')}`, {
    output: `consumer state behind delay in flight parked last poll last error
      invoices running … ledger running … reports running … webhooks running 0 …`,
  })

  project.replace('1:4711,2:4290', (await consumerNamed('invoices'))?.token ?? '')
  const widen =
    'glyn-node consumers reset invoices --type bank_account --event CustomerDepositedCash --event AccountClosed'
  for (const command of [
    quotedIn(page, 'glyn-node consumers reset invoices --from start'),
    `${quotedIn(page, widen)} ${quotedIn(page, '--backfill AccountClosed')}`,
    quotedIn(page, 'glyn-node consumers create bills --from 1:4711,2:4290 --type bank_account'),
    `glyn-node ${quotedIn(page, 'consumers remove invoices')}`,
    quotedIn(page, "glyn-node token create webhooks --may 'consume webhooks' --may events"),
  ])
    await check(t, project, `npx ${command}`)
})

t.test('docs/connect/http.md', async t => {
  const project = await createBankProject(t, t.name)
  await follow(t, project, stepsOutside(t.name, 'Batches', 'TLS'))
  await follow(t, project, stepsOf('docs/connect/http-streams.md'), { '/v1/watch': { masks: [/p:\S+/g] } })
  const [answers, events] = [project.job('/v1/watch'), project.job('/v1/events')]
  await t.resolves(
    answers.waitFor(/event: token\nid: \S+\ndata: \{\}/),
    'another account moves only the token',
  )

  await follow(t, project, stepsOf(t.name, 'Batches'), {
    '/v1/batch': { output: /\{"key":1,"outcome":\{"type":"accepted"/ },
  })
  await t.resolves(answers.waitFor('"amount":5'), 'the new answer arrives')
  await t.resolves(events.waitFor('CustomerDepositedCash'), 'the new event arrives')
  await follow(t, project, stepsOf(t.name, 'TLS'))
})
