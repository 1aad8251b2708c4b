// Measures three nodes whose accounts form one named group, with the workload of the comparison, through `connect`.
import { comparisonRows, createDriver } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const options = { nodes: 3, queries: ['balance.ts'], group: 'bank' }
  const cluster = await startHttpCluster(settings.folder, cleanUp, options)
  await cluster.useClient()
  const driver = createDriver(cluster.bank, settings)
  await driver.warmUp(2 * settings.compileMs)
  const samples = await driver.measure()
  await driver.verify()
  const { groups } = await cluster.control.placement()
  if (groups?.length !== 1) throw new Error('the accounts did not form a group')
  return comparisonRows(labels.threeNodesGroup, samples)
})
