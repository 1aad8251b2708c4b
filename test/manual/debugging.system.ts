// Follows the page on debugging. `test/e2e/pauses.system.ts` tests what it says about breakpoints.
import t from 'tap'
import { attachDebugger } from '../support/debugger.ts'
import { eventually } from '../support/eventually.ts'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/build/debugging.md', async t => {
  const project = await createProject(t)
  await project.succeed('npx glyn-node init')
  project.replace('node --inspect ', 'node --inspect=127.0.0.1:0 ')
  await follow(t, project, stepsOf(t.name), {
    'node --inspect': {
      background: true,
      before: () => project.node().stop(),
      async after() {
        const job = project.job('bin/glyn-node.js dev')
        await job.waitFor('ready')
        const { scripts, detach } = await attachDebugger(job.output())
        await eventually(
          () => scripts.some(url => url.includes('welcome.js')),
          'the debugger sees the handler',
        )
        detach()
        t.equal(await job.stop('SIGTERM'), 0)
      },
    },
  })
  await project.succeed('npx glyn-node send-command bank_account acc-2 OpenAccount')
  await project.node().waitFor('reported: Cannot read properties')
  await project.node().stop()
  t.match(project.node().output(), 'flushed')
})
