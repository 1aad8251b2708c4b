// What a new user does first. The commands come from the README and from the product's own advice, and run in cmd.exe.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { exitCodeOf, matches } from '../manual/support/compare.ts'
import { takeDependencies } from '../manual/support/npx.ts'
import { blockWith, type Step, stepsIn, stepsOf } from '../manual/support/page.ts'
import { type Project, untilPassing } from './project.ts'

const stepsWith = (fragment: string): Step[] => stepsIn([blockWith('README.md', fragment)])

/** Saves the files, runs the commands, and compares their results with the page. */
async function follow(project: Project, steps: readonly Step[]): Promise<void> {
  for (const step of steps) {
    if ('file' in step) {
      project.save(step.file, step.text)
      continue
    }
    const check = async (): Promise<void> => {
      const { code, output } = await project.run(step.command)
      const expected = step.output ?? '…'
      assert.ok(
        code === exitCodeOf(expected) && matches(output, expected, [/\+[\d.]+ s/g]),
        `${step.location} shows:\n${expected}\nThe command ended with ${code}, and printed:\n${output}`,
      )
    }
    // Read models and workflows are updated asynchronously.
    await (/^npx glyn-node (query|story) /.test(step.command) ? untilPassing(check) : check())
  }
}

export async function init(project: Project): Promise<void> {
  const [create] = stepsWith('npm run check && npm test')
  const advice = (await project.succeed(create.command)).split('Next:\n')[1]
  takeDependencies(project, join(process.env['npm_config_cache'], '_npx'))
  const commands = advice.match(/(?<=^ {2}).+/gm)
  let printed = ''
  for (const command of commands) {
    if (command === 'npm run dev') await project.start(command)
    else printed += await project.succeed(command)
  }
  assert.match(printed, /^\S* ?pass 1$/m)
  assert.match(printed, /^> tsc$/m)
  assert.match(printed, /CustomerDepositedCash {"amount":100,"balance":100}/)
  assert.deepEqual(await project.ask('query', 'balance', 'total', '--after', 'now'), {
    accounts: 1,
    amount: 100,
  })
}

export async function readme(project: Project): Promise<void> {
  project.copyConfig()
  const startFirst = stepsWith('npm ci && npx glyn-node start')[0].command.replace('npm ci && ', '')
  const withoutWorkflow = await project.start(startFirst)
  await follow(project, [...stepsWith('acc-1 OpenAccount'), ...stepsOf('README.md', 'Drop in a query')])

  const [workflow, ...withWorkflow] = stepsOf('README.md', 'Add a workflow')
  await follow(project, [workflow])
  await withoutWorkflow.kill()
  const first = await project.start(startFirst)
  await untilPassing(async () => assert.deepEqual((await project.ask('status')).problems, []))
  await follow(project, withWorkflow)

  const [joining, ...onTwoNodes] = stepsOf('README.md', 'Start a cluster')
  await project.start(joining.command.replace('127.0.0.1:…', first.address))
  await untilPassing(async () => assert.equal((await project.ask('placement')).asWanted, true))
  await follow(project, onTwoNodes)
}

const depositsQuery = (amount: string): string => `import { defineQuery } from 'glyn-node'

export default defineQuery({
  name: 'deposits',
  filter: { eventTypes: ['CustomerDepositedCash'] },
  init: db => db.exec('create table if not exists deposits (amount real not null)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into deposits values (?)').run(${amount})
  },
  answer: { total: db => db.prepare('select total(amount) from deposits').pluck().get() },
})
`

export async function dev(project: Project): Promise<void> {
  const [query, aggregate] = ['config/queries/deposits.ts', 'config/aggregates/bank-account.ts']
  const untilTotal = (total: number) =>
    untilPassing(async () => assert.equal(await project.ask('query', 'deposits', 'total'), total))
  project.copyConfig()
  project.save(query, depositsQuery('data.amount'))
  const node = await project.start(['dev', '--partitions', '1'])
  const send = (...words: string[]) => project.run(['send-command', 'bank_account', 'acc-1', ...words])
  await send('OpenAccount')
  for (const amount of [100, 7]) await send('DepositMoney', `amount:=${amount}`)
  await untilTotal(107)

  // The corrected query must not inherit the rows of the faulty one.
  project.save(query, depositsQuery('data.amount > 10 ? data.amount * 2 : null'))
  await untilPassing(() => assert.match(node.output(), /NOT NULL/))
  project.save(query, depositsQuery('data.amount * 3'))
  await untilTotal(321)

  project.save(aggregate, project.read(aggregate).replace('it must be above 0`', 'zu wenig für uns`'))
  await untilPassing(async () =>
    assert.match((await send('DepositMoney', 'amount:=0')).output, /^rejected .*zu wenig für uns/),
  )
}

export async function demo(project: Project): Promise<void> {
  const lines = await project.succeed(['demo', '--seconds', '10', '--rate', '50', '--json'])
  const updates = lines
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
  const { ok, acknowledged, unanswered, nodes } = updates.find(({ event }) => event === 'end')
  assert.ok(ok && acknowledged > 0, lines)
  assert.ok(updates.some(({ event, phase }) => event === 'result' && phase === 'kill'))
  assert.equal(nodes.length, 3)
  for (const { readModel, history } of nodes) {
    assert.equal(readModel, history)
    assert.ok(history >= acknowledged && history <= acknowledged + unanswered)
  }
}
