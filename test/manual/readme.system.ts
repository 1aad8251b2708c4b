// The README's example and its cluster. install-from-git.edge.ts and tutorial.edge.ts run the installation commands.
import t from 'tap'
import { eventually } from '../e2e/real-node.ts'
import { clientOf } from './support/client.ts'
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

  project.replace('/ip4/127.0.0.1/tcp/…/p2p/12D3Koo…', await project.node().ready())
  const client = clientOf(t, project)
  const hasThreeVoters = async () =>
    (await client.status()).partitions.every(({ voters }) => voters.length === 3)
  await follow(t, project, stepsOf('README.md', 'Start a cluster'), {
    'glyn-node status': { before: () => eventually(hasThreeVoters, 'the new nodes are voters', 300_000) },
    'query balance': { output: /\bacc-1\b.*\b71\b/s },
  })
  const { queries } = await client.status()
  t.ok(queries.length > 1)
  t.strictSame(
    queries.filter(({ lastError }) => lastError !== null),
    [],
    'the queries of the bank accept the events of the seat',
  )
  await check(t, project, 'npx glyn-node init my-bank && ls my-bank', { output: /^AGENTS\.md\nconfig$/m })
})
