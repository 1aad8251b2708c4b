// Runs programs/recipes.ts with the installed package. `npm test` checks the failure cases of these examples on the source.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { check } from './support/follow.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('the examples that are modules work in a program', async t => {
  const project = await createProject(t)
  project.copy('examples')
  const program = 'test/manual/programs/recipes.ts'
  project.save(program, readFileSync(join(import.meta.dirname, 'programs/recipes.ts'), 'utf8'))
  await check(t, project, `node ${program}`, { output: /^ℹ pass 3$/m })
})
