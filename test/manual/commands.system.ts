// The pages about commands. Each starts from a node that runs the bank example and has no events.
import t, { type Test } from 'tap'
import { follow } from './support/follow.ts'
import { blocksOf, blockWith, stepsIn, stepsOf, stepsOutside } from './support/page.ts'
import { createProject, type Project } from './support/project.ts'

t.setTimeout(900_000)

async function createBank(t: Test): Promise<Project> {
  const project = await createProject(t)
  project.copy('config')
  return project
}

t.test('docs/build/commands.md', async t => {
  const project = await createBank(t)
  await project.start('npx glyn-node start')
  await follow(t, project, stepsOutside(t.name, 'Events and outcomes as JSON'))
})

t.test('docs/build/commands.md#events-and-outcomes-as-json', async t => {
  const project = await createBank(t)
  await project.start('npx glyn-node start')
  await follow(t, project, stepsOf('docs/build/commands.md#events-and-outcomes-as-json'))
})

t.test('docs/connect/http.md: the first example, and a batch', async t => {
  const project = await createBank(t)
  await follow(t, project, stepsIn(blocksOf('docs/connect/http.md').slice(0, 2)))
  project.save('deposits.ndjson', blockWith('docs/build/commands.md', '"command": "DepositMoney"').text)
  await follow(t, project, stepsOf('docs/connect/http.md', 'Batches'), {
    '/v1/batch': { output: /\{"key":1,"outcome":\{"type":"accepted"/ },
  })
})
