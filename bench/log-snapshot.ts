// Measures one node whose log is in PostgreSQL while another session keeps a snapshot open, as `pg_dump` does. PostgreSQL
// then keeps every version of each row that is updated. The load never pauses.
import { Client } from 'pg'
import { formatDuration } from '../src/core/text/format.ts'
import { createDriver } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { startPostgres } from './postgres.ts'
import { inFlightColumn, inMs, inPercent, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const inFlight = 32
/** A row covers the time up to this share of the snapshot's life. */
const shares = [0.05, 0.1, 0.25, 0.5, 0.75, 1]

await runPart(async (settings, cleanUp) => {
  const { folder, durationMs, snapshotMs } = settings
  const server = await startPostgres(folder, cleanUp)
  const flags = ['--store', server]
  const { bank } = await startHttpCluster(folder, cleanUp, { nodes: 1, queries: ['balance.ts'], flags })
  const driver = createDriver(bank, settings)
  await driver.warmUp()
  const ids = await driver.openAccounts()

  const rows: Row[] = []
  let baseline: number | undefined
  async function sample(label: string, forMs: number): Promise<void> {
    const { perSecond, p99Ms } = await driver.sample(ids, inFlight, forMs)
    baseline ??= perSecond
    rows.push(
      row('log-snapshot', label, {
        [`commands per second, ${inFlightColumn(inFlight)}`]: plain(perSecond),
        'of the rate before': inPercent(perSecond / baseline),
        p99: inMs(p99Ms),
      }),
    )
  }

  await sample('before the snapshot', 2 * durationMs)
  const backup = new Client(server)
  await backup.connect()
  cleanUp(() => backup.end())
  await backup.query('begin isolation level repeatable read; select from glyn.cluster')
  for (const [at, share] of shares.entries())
    await sample(`up to ${formatDuration(share * snapshotMs)}`, (share - (shares[at - 1] ?? 0)) * snapshotMs)
  await backup.query('commit')
  await sample('right after its end', 2 * durationMs)
  await driver.verify()
  return rows
})
