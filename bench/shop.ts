// Measures a realistic application in the same run as the comparison: commands to orders of the shop that are not in memory.
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { load, loadInFlight } from './aged/loads.ts'
import { seed } from './aged/seed.ts'
import type { Shop } from './aged/shop-node.ts'
import { perStep } from './aged/workload.ts'
import { formatCount, inFlightColumn, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

await runPart(async ({ aged, shopEvents, folder }, cleanUp) => {
  const steps = Math.ceil(shopEvents / perStep.events)
  const shop: Shop = { folder: join(folder, 'shop'), steps, executable, commands: aged.commands, cleanUp }
  await seed(shop)
  const figures = await load(shop, {})
  const label = `glyn-node, one node, a shop with ${formatCount(steps * perStep.events)} events`
  const column = inFlightColumn(loadInFlight)
  // The part `aged` publishes the rate.
  return [row('cpu-time', label, { [column]: figures['CPU time per command'] })]
})
