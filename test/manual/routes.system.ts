// The page about routes.
import t from 'tap'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(600_000)

t.test('docs/connect/routes.md', async t => await follow(t, await createProject(t), stepsOf(t.name)))
