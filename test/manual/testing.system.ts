// The tests that docs/build/testing.md shows or links to.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/build/testing.md', async t => {
  const project = await createProject(t)
  for (const path of ['config', 'examples/testing', 'examples/orders']) project.copy(path)
  // The page leaves out the duration and the summary.
  await follow(t, project, stepsOf('docs/build/testing.md'), {
    'node --test': { masks: [/(?<=crashes)[\s\S]*/g] },
  })
  const body = project.read('examples/orders/test/orders.test.ts').replace(/^.*\n/, '')
  t.ok(
    readFileSync(join(checkout, 'docs/build/testing.md'), 'utf8').includes(body),
    'the page shows the whole test',
  )

  const examples = ['balance.test.ts', 'unused-accounts.test.ts', 'welcome-mail.test.ts', 'charges.ts']
  for (const file of ['bank-account.test.ts', ...examples.map(name => `examples/testing/${name}`)])
    await check(t, project, `node ${file}`, { output: /^ℹ pass [1-9]/m })
  await check(t, project, 'node examples/testing/transfers.ts', { output: '', timeoutMs: 600_000 })
})
