// The CPU time of each test file, which balances the shards. Run this file to update the record from tables of times.
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { parseTimes } from './file-times.ts'
import { exitWithUsageError } from './parse-flags.ts'
import { checkout } from './test-files.ts'

/** CPU seconds by the path of the test file. */
type Times = Readonly<Record<string, number>>

const record = join(import.meta.dirname, 'recorded-times.json')
const tapTimeoutMs = 30_000
/** The timeouts of all system tests add up to about 20 times their CPU time. */
const timeoutPerCpuTime = 20

const usage = `Usage: npx node test/support/recorded-times.ts [table...]
Updates the times that balance --shard. The default tables are those of the last runs, .tap/times-*.txt.`

export const readRecordedTimes = (): Times => JSON.parse(readFileSync(record, 'utf8'))

/** For a file without a record, the timeout that it sets for itself is the only hint of its cost. */
export function expectedSeconds(file: string, times: Times): number {
  const recorded = times[file]
  if (recorded !== undefined) return recorded
  const timeout = /^t\.setTimeout\(([\d_* ]+)\)/m.exec(readFileSync(join(checkout, file), 'utf8'))?.[1]
  const factors = timeout?.replaceAll('_', '').split('*').map(Number) ?? [tapTimeoutMs]
  return factors.reduce((product, factor) => product * factor) / 1000 / timeoutPerCpuTime
}

/** Files that the tables omit keep their times, so the table of a partial run is enough. Removed files are dropped. */
function updateRecord(tables: readonly string[]): void {
  if (tables.length === 0) exitWithUsageError('.tap has no table of times. Run the tests, or name a table.')
  const measured = tables.flatMap(table => {
    if (!existsSync(table)) exitWithUsageError(`${table} does not exist.\n${usage}`)
    const rows = parseTimes(readFileSync(table, 'utf8'))
    if (rows.length === 0) exitWithUsageError(`${table} lists no times of test files.\n${usage}`)
    return rows
  })
  const times = Object.entries({ ...readRecordedTimes(), ...Object.fromEntries(measured) })
    .filter(([file]) => existsSync(join(checkout, file)))
    .sort(([a], [b]) => (a < b ? -1 : 1))
  writeFileSync(record, `${JSON.stringify(Object.fromEntries(times), null, 2)}\n`)
  process.stdout.write(`${relative('.', record)} now has the times of ${times.length} files.\n`)
}

if (import.meta.main) {
  const args = process.argv.slice(2)
  if (args.includes('--help')) process.stdout.write(`${usage}\n`)
  else if (args.length > 0) updateRecord(args)
  else updateRecord(globSync('.tap/times-*.txt', { cwd: checkout }).map(table => join(checkout, table)))
}
