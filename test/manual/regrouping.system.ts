// Follows the page about regrouping, and starts the new cluster with the command that it prints.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/operate/regrouping.md', async t => {
  const project = await createProject(t)
  await project.succeed('npx glyn-node init')
  await project.start('npx glyn-node start')
  await project.succeed('npx glyn-node send-command bank_account acc-1 OpenAccount')
  await follow(t, project, stepsOf(t.name))
  await project.start('npx glyn-node start --topic bank_events --data-dir new --config config')
  await check(t, project, 'npx glyn-node status --data-dir new --json', { output: /"partitions": ?4/ })
})
