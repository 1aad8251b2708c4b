// Measures one node over HTTP with one read model, on a shared store in PostgreSQL.
import { measureBank, rateRow } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { startPostgres } from './postgres.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const { folder } = settings
  const flags = ['--store', await startPostgres(folder, cleanUp)]
  const { bank } = await startHttpCluster(folder, cleanUp, { nodes: 1, queries: ['balance.ts'], flags })
  return [rateRow('variants', labels.onPostgres, await measureBank(bank, settings))]
})
