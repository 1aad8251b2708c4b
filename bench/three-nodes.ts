// Measures three nodes over HTTP, each with the read model. A command is acknowledged when two nodes have synced it.
// Commands are sent as plain requests, and then through `connect`, which combines them.
import { comparisonRows, createDriver, rateRow } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const cluster = await startHttpCluster(settings.folder, cleanUp, { nodes: 3, queries: ['balance.ts'] })
  const driver = createDriver(cluster.bank, settings)
  // Each of the three processes has to compile its code, with a third of the machine.
  await driver.warmUp(2 * settings.compileMs)
  const toLeaders = await driver.measure()
  const hot = await driver.measure({ loads: [32], accounts: 1 })
  cluster.ignoreLeaders()
  await driver.warmUp(settings.compileMs / 2)
  const toAnyNode = await driver.measure()
  await cluster.useClient()
  await driver.warmUp(settings.compileMs / 2)
  const throughClient = await driver.measure()
  await driver.verify()
  return [
    ...comparisonRows(labels.threeNodes, toLeaders),
    ...comparisonRows(labels.threeNodesClient, throughClient),
    rateRow('hot-aggregate', 'one aggregate on three nodes', hot),
    rateRow('variants', 'HTTP, three nodes, commands sent to any node', toAnyNode),
  ]
})
