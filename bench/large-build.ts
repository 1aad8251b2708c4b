// Measures how the build of a new query grows with the history. The node runs no reader but the new query.
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { measureCase } from './aged/measure-case.ts'
import { observe } from './aged/operations.ts'
import { queriesCaughtUp, type Shop, startShop } from './aged/shop-node.ts'
import { perStep } from './aged/workload.ts'
import { fillOrders, writeConfig } from './fill-orders.ts'
import type { Row } from './report/figures.ts'
import { runPart } from './run-part.ts'

async function measure(shop: Shop): Promise<Row['figures']> {
  const node = await startShop(shop, { config: writeConfig(shop, 'queries/orders.ts') })
  return await observe(node, shop, () => queriesCaughtUp(node, ['orders']))
}

await runPart(async ({ largeBuildEvents, folder, historyFolder, otherPackage }, cleanUp) => {
  const other = otherPackage === null ? null : join(otherPackage, 'bin/glyn-node.js')
  const rows: Row[] = []
  for (const events of largeBuildEvents) {
    const shop: Shop = {
      folder: join(historyFolder ?? folder, `orders-${events}`),
      steps: Math.ceil(events / perStep.events),
      executable: other ?? executable,
      commands: 0,
      cleanUp,
    }
    await fillOrders(shop)
    rows.push(
      ...(await measureCase({ table: 'large-build', name: 'orders', measure }, shop, { folder, other })),
    )
  }
  return rows
})
