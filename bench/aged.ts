// Measures a shop with years of history: cold commands, what background reading does to commands, and bulk copies.
// With `--against`, the other checkout seeds the history, so that both can open it, and takes each measurement too.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { copies } from './aged/copies.ts'
import { loads } from './aged/loads.ts'
import { operations } from './aged/operations.ts'
import { seed } from './aged/seed.ts'
import type { Cases, Shop } from './aged/shop-node.ts'
import { perStep } from './aged/workload.ts'
import { formatCount, plain, type Row, row, type TableName } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'

const tables: readonly (readonly [TableName, Cases])[] = [
  ['aged-loads', loads],
  ['aged-operations', operations],
  ['aged-copies', copies],
]
const allCases = tables.flatMap(([table, cases]) =>
  Object.entries(cases).map(([name, measure]) => ({ table, name, measure })),
)

const divide = (ours: Row['figures'], theirs: Row['figures']): Row['figures'] =>
  Object.fromEntries(
    Object.entries(ours).flatMap(([column, { value }]) => {
      const ratio = value / (theirs[column]?.value ?? 0)
      return Number.isFinite(ratio) ? [[column, plain(ratio)]] : []
    }),
  )

await runPart(async ({ aged, agedCases, folder, historyFolder, otherPackage }, cleanUp) => {
  const names = allCases.map(({ name }) => name)
  for (const name of agedCases)
    if (!names.includes(name))
      throw new Error(`--case ${name}: there is no such case; allowed: ${names.join(', ')}`)
  const chosen = allCases.filter(({ name }) => agedCases.length === 0 || agedCases.includes(name))
  const other = otherPackage === null ? null : join(otherPackage, 'bin/glyn-node.js')

  async function onCopy(seeded: Shop, program: string, measure: Cases[string]): Promise<Row['figures']> {
    const scope = createScope(cleanUp)
    const copy = join(folder, 'copy')
    scope.cleanUp(() => rmSync(copy, { recursive: true }))
    cpSync(join(seeded.folder, 'data'), join(copy, 'data'), { recursive: true })
    chmodSync(join(copy, 'data'), 0o700)
    // Otherwise the first fsync of the node would write the whole copy.
    execFileSync('sync', ['-f', copy])
    return await measure({ ...seeded, folder: copy, executable: program, cleanUp: scope.cleanUp }).finally(
      scope.end,
    )
  }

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
      const label = `${name}, ${formatCount(events)} events`
      process.stderr.write(`${label} …\n`)
      const ours = await onCopy(seeded, executable, measure)
      rows.push(row(table, label, ours))
      if (other === null) continue
      const theirs = await onCopy(seeded, other, measure)
      rows.push(
        row(table, `${label}, other checkout`, theirs),
        row(table, `${label}, this ÷ other`, divide(ours, theirs)),
      )
    }
  }
  return rows
})
