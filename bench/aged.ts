// Measures a shop with years of history: cold commands, what background reading does to commands, and bulk copies.
// With `--against`, the other checkout seeds the history, so that both can open it, and takes each measurement too.
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { copies } from './aged/copies.ts'
import { loads } from './aged/loads.ts'
import { measureCase } from './aged/measure-case.ts'
import { operations } from './aged/operations.ts'
import { seed } from './aged/seed.ts'
import type { Cases, Shop } from './aged/shop-node.ts'
import { verification } from './aged/verification.ts'
import { wholeOrders } from './aged/whole-orders.ts'
import { perStep } from './aged/workload.ts'
import type { Row, TableName } from './report/figures.ts'
import { runPart } from './run-part.ts'

const ordersCase = 'whole orders'
const tables: readonly (readonly [TableName, Cases])[] = [
  ['aged-loads', { ...loads, [ordersCase]: wholeOrders }],
  ['aged-operations', operations],
  ['aged-copies', copies],
  ['aged-verification', verification],
]
const allCases = tables.flatMap(([table, cases]) =>
  Object.entries(cases).map(([name, measure]) => ({ table, name, measure })),
)

await runPart(async ({ aged, chosenCases, folder, historyFolder, otherPackage }, cleanUp) => {
  const names = allCases.map(({ name }) => name)
  for (const name of chosenCases)
    if (!names.includes(name))
      throw new Error(`--case ${name}: there is no such case; allowed: ${names.join(', ')}`)
  // The verification replays the whole history twelve times, and release 0.13.0 has no workflows.
  const isOptIn = (name: string): boolean =>
    name in verification || (name === ordersCase && otherPackage !== null)
  const chosen = allCases.filter(({ name }) =>
    chosenCases.length === 0 ? !isOptIn(name) : chosenCases.includes(name),
  )
  const other = otherPackage === null ? null : join(otherPackage, 'bin/glyn-node.js')

  const rows: Row[] = []
  for (const wanted of aged.events) {
    const steps = Math.ceil(wanted / perStep.events)
    const events = steps * perStep.events
    const seeded: Shop = {
      folder: join(historyFolder ?? folder, `aged-${events}`),
      steps,
      executable: other ?? executable,
      commands: aged.commands,
      cleanUp,
    }
    await seed(seeded)
    for (const { table, name, measure } of chosen) {
      if (events === 0 && table !== 'aged-loads') continue
      rows.push(...(await measureCase({ table, name, measure }, seeded, { folder, other })))
    }
  }
  return rows
})
