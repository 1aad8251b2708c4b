// The README's example and its cluster. new-project.edge.ts runs the installation commands.
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsIn, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { followReadmeExample } from './support/readme-example.ts'

t.setTimeout(900_000)

t.test('the demo prints what the README shows', async t => {
  await follow(t, await createProject(t), stepsIn([blockWith('README.md', '$ npx glyn-node demo')]), {
    demo: { masks: [/(?<![\w-])\d[\d,]*/g], timeoutMs: 600_000 },
  })
})

t.test('README.md', async t => {
  const project = await createProject(t)
  project.copy('config')
  await followReadmeExample(t, project)
  await follow(t, project, stepsOf('README.md', 'Add a workflow'), {
    'unused-accounts.ts': { after: () => project.start(project.node().command) },
  })

  project.replace('127.0.0.1:…', await project.node().ready())
  await follow(t, project, stepsOf('README.md', 'Start a cluster'), {
    // On a busy machine, a command could time out while its partition moves to the second node.
    DepositMoney: {
      before: () =>
        check(t, project, 'curl -s --unix-socket data/control.sock http://glyn/v1/placement', {
          poll: true,
          output: /"asWanted":true/,
        }),
    },
  })
  await check(t, project, 'npx glyn-node init my-bank && ls my-bank', {
    output: /^AGENTS\.md\nconfig\npackage\.json\ntest$/m,
  })
})

t.test('a project from init compiles, and passes the check for deployments', async t => {
  const project = await createProject(t)
  await project.succeed('npx glyn-node init')
  await check(t, project, `node ${join(checkout, 'node_modules/typescript/bin/tsc')}`, {
    output: '',
    timeoutMs: 300_000,
  })
  await project.start('npx glyn-node dev --partitions 1')
  await project.succeed('npx glyn-node send-command bank_account acc-1 OpenAccount && cp -R config deployed')
  await check(t, project, 'npx glyn-node check --against deployed', {
    output: /All checks passed/,
  })
})
