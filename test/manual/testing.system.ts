// The tests that the pages about testing show or link to.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('the pages about testing', async t => {
  const project = await createProject(t)
  for (const path of ['config', 'examples/testing', 'examples/orders']) project.copy(path)
  await follow(t, project, stepsOf('docs/build/test-cluster.md'), { 'node --test': { output: /pass 1$/m } })
  await follow(t, project, stepsOf('docs/build/simulator.md'), { 'node test/': { timeoutMs: 300_000 } })
  const body = project.read('examples/orders/test/orders.test.ts').replace(/^.*\n/, '')
  t.ok(
    readFileSync(join(checkout, 'docs/build/test-cluster.md'), 'utf8').includes(body),
    'the page shows the whole test',
  )

  const examples = ['balance.test.ts', 'unused-accounts.test.ts', 'welcome-mail.test.ts', 'charges.ts']
  for (const file of examples)
    await check(t, project, `node examples/testing/${file}`, { output: /^ℹ pass [1-9]/m })
  await check(t, project, 'node examples/testing/transfers.ts', { output: '', timeoutMs: 600_000 })

  const bank = 'config/aggregates/bank-account.ts'
  project.save(bank, project.read(bank).replace(' && amount <= balance', ''))
  project.save('test/overdraft.ts', project.read('test/overdraft.ts').replace("'DepositMoney', ", ''))
  await check(t, project, 'node test/overdraft.ts', { output: /ann is overdrawn/, exitCode: 1 })
})
