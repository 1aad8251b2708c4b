// Measures Emmett with its PostgreSQL store and one inline projection, through the server in emmett-server.ts.
import { join } from 'node:path'
import { freePort } from '../../test/support/postgres-server.ts'
import { type Bank, comparisonRows, measureBank } from '../load/driver.ts'
import { createHttpClient, requestPerAccount } from '../load/http-client.ts'
import { startPostgres } from '../postgres.ts'
import { labels } from '../report/labels.ts'
import { noteSoftware, runPart } from '../run-part.ts'
import { startServer } from '../server.ts'
import { versionOf } from './installed.ts'

await runPart(async (settings, cleanUp) => {
  noteSoftware(`Emmett ${versionOf('@event-driven-io/emmett')}`)
  const connectionString = await startPostgres(settings.folder, cleanUp)
  const port = await freePort()
  const client = createHttpClient(`http://127.0.0.1:${port}`)
  await startServer(process.execPath, {
    args: [join(import.meta.dirname, 'emmett-server.ts'), `${port}`, connectionString],
    probe: () => client.call('/'),
    cleanUp,
  })
  cleanUp(() => client.close())
  const bank: Bank = {
    open: id => client.call(`/${id}`, { type: 'OpenAccount', data: { id } }),
    deposit: requestPerAccount(id => [client, `/${id}`, { type: 'DepositMoney', data: { id, amount: 1 } }]),
    storedBalance: async id => ((await client.call(`/${id}`)) as { readonly balance: number }).balance,
    readModelTotals: async () => [((await client.call('/')) as { readonly total: number }).total],
  }
  return comparisonRows(labels.emmett, await measureBank(bank, settings))
})
