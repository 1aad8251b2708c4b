// Emmett as a system under test, with its PostgreSQL store and one inline projection, through emmett-server.ts.
import { join } from 'node:path'
import { freePort } from '../../test/support/postgres-server.ts'
import type { Bank } from '../load/driver.ts'
import { createHttpClient, requestPerAccount } from '../load/http-client.ts'
import { noteSoftware } from '../run-part.ts'
import { startServer } from '../server.ts'
import type { CleanUp } from '../settings.ts'
import { versionOf } from './installed.ts'

export async function startEmmett(connectionString: string, cleanUp: CleanUp): Promise<Bank> {
  noteSoftware(`Emmett ${versionOf('@event-driven-io/emmett')}`)
  const port = await freePort()
  const client = createHttpClient(`http://127.0.0.1:${port}`)
  await startServer(process.execPath, {
    args: [join(import.meta.dirname, 'emmett-server.ts'), `${port}`, connectionString],
    probe: () => client.call('/'),
    cleanUp,
  })
  cleanUp(() => client.close())
  return {
    open: id => client.call(`/${id}`, { type: 'OpenAccount', data: { id } }),
    deposit: requestPerAccount(id => [client, `/${id}`, { type: 'DepositMoney', data: { id, amount: 1 } }]),
    storedBalance: async id => ((await client.call(`/${id}`)) as { readonly balance: number }).balance,
    readModelTotals: async () => [((await client.call('/')) as { readonly total: number }).total],
  }
}
