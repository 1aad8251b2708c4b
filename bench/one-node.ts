// Measures one node over HTTP with one read model: commands to many accounts, and to a single one.
// Commands are sent as plain requests, and then through `connect`, which combines them.
import { comparisonRows, createDriver, hotAggregateRows } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const cluster = await startHttpCluster(settings.folder, cleanUp, { nodes: 1, queries: ['balance.ts'] })
  const driver = createDriver(cluster.bank, settings)
  await driver.warmUp()
  const spread = await driver.measure()
  const hot = await driver.measure({ loads: [32], accounts: 1 })
  await cluster.useClient()
  await driver.warmUp(settings.compileMs / 2)
  const throughClient = await driver.measure()
  await driver.verify()
  return [
    ...comparisonRows(labels.oneNode, spread),
    ...comparisonRows(labels.oneNodeClient, throughClient),
    ...hotAggregateRows('one node', hot, spread),
  ]
})
