// Measures Emmett with its PostgreSQL store and one inline projection.
import { comparisonRows, measureBank } from '../load/driver.ts'
import { startPostgres } from '../postgres.ts'
import { labels } from '../report/labels.ts'
import { runPart } from '../run-part.ts'
import { startEmmett } from './emmett-bank.ts'

await runPart(async (settings, cleanUp) => {
  const bank = await startEmmett(await startPostgres(settings.folder, cleanUp), cleanUp)
  return comparisonRows(labels.emmett, await measureBank(bank, settings))
})
