// Measures one node over HTTP with one read model: commands to many accounts, and to a single one.
import { comparisonRows, createDriver, rateRow } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const { bank } = await startHttpCluster(settings.folder, cleanUp, { nodes: 1, queries: ['balance.ts'] })
  const driver = createDriver(bank, settings)
  await driver.warmUp()
  const spread = await driver.measure()
  const hot = await driver.measure({ loads: [32], accounts: 1 })
  await driver.verify()
  return [
    ...comparisonRows(labels.oneNode, spread),
    rateRow('hot-aggregate', 'one aggregate on one node', hot),
  ]
})
