// Compares one node on a Store of plain SQL with one on the native adapter for PostgreSQL. Both have one read model, get
// their commands over HTTP, and use the same server. They take turns, so that a change in the machine's speed affects both.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkStore } from '../src/testing/store/check-store.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { plainSqlStore } from './plain-sql-store.ts'
import { createDatabase, startPostgres } from './postgres.ts'
import { atLeast, inFlightColumn, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const inFlight = 32
const column = inFlightColumn(inFlight)

await runPart(async (settings, cleanUp) => {
  const { folder, samples, durationMs } = settings
  const server = await startPostgres(folder, cleanUp)
  // A store that is fast because it is wrong would prove nothing.
  await checkStore(() => plainSqlStore(server))
  const module = join(folder, 'store.mjs')
  writeFileSync(
    module,
    `import { plainSqlStore } from ${JSON.stringify(new URL('./plain-sql-store.ts', import.meta.url))}
export default await plainSqlStore(${JSON.stringify(await createDatabase(server, 'plain'))})`,
  )

  async function startSide(name: string, label: string, store: string) {
    const options = { nodes: 1, queries: ['balance.ts'], flags: ['--store', store] }
    const driver = createDriver((await startHttpCluster(join(folder, name), cleanUp, options)).bank, settings)
    return { label, driver, accounts: await driver.openAccounts(), perSecond: 0 }
  }
  const native = await startSide('native', 'the native adapter', await createDatabase(server, 'native'))
  const custom = await startSide('plain', 'a Store of plain SQL', module)
  await warmUpTogether([native.driver, custom.driver], settings.compileMs)

  // The report takes the median of the rows that the turns repeat.
  const rows: Row[] = []
  for (let turn = 0; turn < 2 * samples + 1; turn += 1) {
    for (const side of turn % 2 === 0 ? [native, custom] : [custom, native]) {
      side.perSecond = (await side.driver.sample(side.accounts, inFlight, durationMs)).perSecond
      rows.push(row('store', side.label, { [column]: plain(side.perSecond) }))
    }
    const ratio = { ...atLeast(0.9, plain(custom.perSecond / native.perSecond)), required: { min: 0.6 } }
    rows.push(row('ratios', `${custom.label} ÷ ${native.label}, ${column}`, { value: ratio }))
  }
  for (const { driver } of [native, custom]) await driver.verify()
  return rows
})
