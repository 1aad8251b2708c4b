// Measures three nodes over HTTP, each with the read model. A command is acknowledged when two nodes have synced it.
// Commands are sent as plain requests, and then through `connect`, which combines them. New projects have one partition.
import { join } from 'node:path'
import { comparisonRows, createDriver, hotAggregateRows } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import type { Row } from './report/figures.ts'
import { labels } from './report/labels.ts'
import { createScope, runPart } from './run-part.ts'

const setups = [
  { partitions: 1, plain: labels.onePartition, client: labels.onePartitionClient },
  { partitions: 32, plain: labels.threeNodes, client: labels.threeNodesClient },
]

await runPart(async (settings, cleanUp) => {
  const rows: Row[] = []
  for (const { partitions, plain, client } of setups) {
    const scope = createScope(cleanUp)
    const options = { nodes: 3, queries: ['balance.ts'], partitions }
    const cluster = await startHttpCluster(join(settings.folder, `${partitions}`), scope.cleanUp, options)
    const driver = createDriver(cluster.bank, settings)
    // Each of the three processes has to compile its code, with a third of the machine.
    await driver.warmUp(2 * settings.compileMs)
    const spread = await driver.measure()
    rows.push(...comparisonRows(plain, spread))
    if (partitions > 1) {
      const hot = await driver.measure({ loads: [32], accounts: 1 })
      rows.push(...hotAggregateRows('three nodes', hot, spread))
    }
    await cluster.useClient()
    await driver.warmUp(settings.compileMs / 2)
    rows.push(...comparisonRows(client, await driver.measure()))
    await driver.verify()
    await scope.end()
  }
  return rows
})
