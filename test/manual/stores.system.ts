// Follows the examples of the pages about event stores. Their other commands need PostgreSQL.
import t from 'tap'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { createBankProject } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/operate/shared-stores.md', async t => {
  const project = await createBankProject(t, 'docs/operate/shared-stores.md')
  await follow(t, project, stepsOf('docs/operate/shared-stores.md', 'SQLite for the nodes of one machine'))
})

t.test('docs/operate/shared-stores.md#write-your-own-store', async t => {
  const project = await createProject(t)
  // The example leaves its databases in the temporary folder. Some Node.js releases warn that `node:sqlite` is experimental.
  await project.succeed('export TMPDIR="$PWD" NODE_OPTIONS=--disable-warning=ExperimentalWarning')
  await follow(t, project, stepsOf('docs/operate/shared-stores.md#write-your-own-store'))
})
