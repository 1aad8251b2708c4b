// Deploys an activity and an aggregate that load only with a variable, to the first node of a cluster.
import t from 'tap'
import { createMachines, formCluster, startNode, stopNode } from './support/cluster.ts'
import { check } from './support/follow.ts'
import { deposit, openAccount, waitForProblem } from './support/node-api.ts'
import { blockWith } from './support/page.ts'

t.setTimeout(900_000)

const page = 'docs/operate/deploying.md'

t.test(`${page}: A node that cannot load its code`, async t => {
  const cluster = await createMachines(t)
  const [first, second] = cluster
  await formCluster(t, cluster, '--partitions 1')
  await openAccount(second, 'acc-1')

  async function restartAndAskWhy(): Promise<void> {
    await first.start(first.command)
    await check(t, first, 'curl --silent http://127.0.0.1:8080/readyz', {
      output: /this node is not ready: 1 of its files has not loaded/,
      poll: true,
    })
    await waitForProblem(first, /PROVIDER_KEY is not set/)
    await deposit(second, 'acc-1', 1)
  }

  await stopNode(t, first)
  const aggregate = 'config/aggregates/bank-account.ts'
  const original = first.read(aggregate)
  const guard = "if (process.env['PROVIDER_KEY'] === undefined) throw new Error('PROVIDER_KEY is not set')"
  first.save(aggregate, `${original}\n${guard}\n`)
  await restartAndAskWhy()

  await stopNode(t, first)
  first.save(aggregate, original)
  first.save(
    'config/handlers/verify-account.ts',
    `import { defineActivity } from 'glyn-node'
     ${guard}
     export default defineActivity({ name: 'verify-account', filter: { eventTypes: ['AccountOpened'] }, async handle() {} })`,
  )
  await restartAndAskWhy()
  await check(t, first, 'npx glyn-node status', { output: `…${blockWith(page, 'does not load').text}…` })

  await stopNode(t, first)
  first.save(aggregate, `${original}\n${guard}\n`)
  first.command = `PROVIDER_KEY=test ${first.command}`
  await startNode(t, first)
})
