// Follows the pages about programs that connect to a node.
import t from 'tap'
import type { ConsumerStatus } from '../../src/api/consumers-api.ts'
import { eventually } from '../support/eventually.ts'
import { matches } from './support/compare.ts'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

/** A slow run has more keep-alive comments, and an election moves the token without a command. Only the last token event stays. */
const withoutNoise = (stream: string): string =>
  stream.replaceAll(/^:.*$/gm, '').replaceAll(/event: token\n.*\n.*\n(?=[\s\S]*^data:)/gm, '')

t.test('docs/operate/security.md#access-control', async t => {
  const page = 'docs/operate/security.md#access-control'
  const project = await createBankProject(t, page)
  await follow(t, project, stepsOf(page), {
    // npm's own npx sets this variable, which makes messages suggest commands with `npx`.
    WithDrawMoney: { exitCode: 2 },
    'token list': { output: /^billing .*query balance/ms },
  })
})

t.test('docs/connect/live-queries.md', async t => {
  const page = 'docs/connect/live-queries.md'
  const project = await createProject(t)
  await follow(t, project, stepsOf(page, 'Watch an answer'), {
    // The reader is slower than the query, which must have processed the first command.
    '--watch': {
      before: () => project.succeed("curl -sf 'http://127.0.0.1:8080/v1/queries/balance/top?after=now'"),
      output: /acc-1 +0 /,
    },
  })
  const watch = project.job('--watch')
  await watch.waitFor(/acc-1 +100 +open/)
  t.ok(matches(watch.stdout(), blockWith(page, 'id     amount').text), watch.stdout())
  t.equal(await watch.stop(), 0)

  await follow(t, project, stepsOf(page, 'In a program'))
  const program = project.background(quotedIn(page, 'node watch-balance.ts'))
  await program.waitFor('amount: 100')
  await follow(t, project, stepsOf(page, 'Watch an answer').slice(-1))
  await program.waitFor('amount: 200')
  t.equal(program.output(), blockWith(page, 'amount: 200').text)

  await follow(t, project, stepsOf(page, 'Wait for your own write'))

  await follow(t, project, stepsOf(page, 'Over HTTP'), {
    'curl -N': { output: /"amount":205/ },
    'acc-2 OpenAccount': { before: () => project.job('curl -N').waitFor('"amount":305') },
  })
  const curl = project.job('curl -N')
  await curl.waitFor(/"amount":305.*event: token.*data: \{\}/s)
  t.ok(matches(withoutNoise(curl.stdout()), blockWith(page, 'event: token').text, [/p:\S+/g]), curl.stdout())
})

t.test('docs/connect/subscriptions.md#consumers', async t => {
  const page = 'docs/connect/subscriptions.md#consumers'
  const project = await createBankProject(t, page)
  await project.start(quotedIn(page, 'npx glyn-node start --http 127.0.0.1:8080'))
  const consumerNamed = async (name: string) => {
    const response = await fetch(project.adapt('http://127.0.0.1:8080/v1/consumers'))
    return ((await response.json()) as ConsumerStatus[]).find(consumer => consumer.name === name)
  }
  const untilCaughtUp = (name: string) =>
    eventually(async () => (await consumerNamed(name))?.lag === 0, `${name} has caught up`)

  await follow(t, project, stepsOf(page, 'On the command line'))
  await untilCaughtUp('invoices')
  t.equal(await project.job('consume invoices').stop(), 0)

  await follow(t, project, stepsOf(page, 'In any language, over HTTP'), {
    curl: { masks: [/(?<="lease":")[^"]+/g] },
    '/pull': {
      after: output => project.replace('32.2.2.1798366732754', JSON.parse(output).lease),
    },
  })

  await follow(t, project, stepsOf(page, 'In the library'), {
    'acc-2 OpenAccount': {
      async before() {
        project.background(quotedIn(page, 'node consume.ts'))
        await untilCaughtUp('webhooks')
      },
    },
  })
  const program = project.job('consume.ts')
  await program.waitFor('amount: 100')
  await untilCaughtUp('webhooks')
  t.equal(await program.stop('SIGTERM'), 0)
  t.equal(program.output(), blockWith(page, 'webhooks:').text)

  await follow(t, project, stepsOf(page, 'Order and leases', 'Monitoring and limits'), {
    'glyn-node consumers': {
      // The lag in entries depends on the entries of Raft itself, and the other masked columns are durations.
      masks: [/(?<=running +)\d+( +[\d.]+ [a-z]+)?/g, /[\d.]+ (s|min)\b/g],
    },
  })

  project.replace('1:4711,2:4290', (await consumerNamed('invoices'))?.token ?? '')
  const widen =
    'glyn-node consumers reset invoices --type bank_account --event CustomerDepositedCash --event AccountClosed'
  for (const command of [
    quotedIn(page, 'glyn-node consumers reset invoices --from start'),
    `${quotedIn(page, widen)} ${quotedIn(page, '--backfill AccountClosed')}`,
    quotedIn(page, 'glyn-node consumers create bills --from 1:4711,2:4290 --type bank_account'),
    `glyn-node ${quotedIn(page, 'consumers remove invoices')}`,
    quotedIn(page, "glyn-node token create reports --may 'consume reports' --may events"),
  ])
    await check(t, project, `npx ${command}`)
})

t.test(
  'TLS and appending in docs/connect/http.md, and the streams of docs/connect/subscriptions.md',
  async t => {
    const project = await createBankProject(t, 'docs/connect/http.md')
    await follow(t, project, stepsOf('docs/connect/http.md', 'TLS', 'Append events'))
    await follow(t, project, stepsOf('docs/connect/subscriptions.md', 'Follow one aggregate'))
    await project.succeed('npx glyn-node send-command bank_account acc-1 DepositMoney amount:=5')
    for (const command of ['--follow', 'curl -N'])
      await t.resolves(project.job(command).waitFor('CustomerDepositedCash'), `${command} prints new events`)
  },
)
