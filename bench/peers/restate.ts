// Measures a Restate server through its HTTP ingress. Restate has no read models, so it keeps only the state.
import { join } from 'node:path'
import { freePort } from '../../test/support/postgres-server.ts'
import { type Bank, comparisonRows, measureBank } from '../load/driver.ts'
import { createHttpClient, requestPerAccount } from '../load/http-client.ts'
import { labels } from '../report/labels.ts'
import { noteSoftware, runPart } from '../run-part.ts'
import { startServer } from '../server.ts'
import { versionOf } from './installed.ts'

/** The binary itself, because npm's launcher would leave it running when the launcher is killed. */
const binary = join(
  import.meta.dirname,
  `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
)

await runPart(async (settings, cleanUp) => {
  noteSoftware(`Restate ${versionOf('@restatedev/restate-server')}`)
  const address = async (): Promise<string> => `127.0.0.1:${await freePort()}`
  const [node, ingress, admin, service] = [await address(), await address(), await address(), await freePort()]
  const client = createHttpClient(`http://${ingress}`)
  const adminClient = createHttpClient(`http://${admin}`)
  await startServer(binary, {
    args: ['--no-logo', '--node-name', 'bench', '--base-dir', join(settings.folder, 'restate'), '--listen-mode', 'tcp'],
    environment: {
      RESTATE_BIND_ADDRESS: node,
      RESTATE_ADVERTISED_ADDRESS: `http://${node}`,
      RESTATE_INGRESS__BIND_ADDRESS: ingress,
      RESTATE_ADMIN__BIND_ADDRESS: admin,
      RESTATE_DISABLE_TELEMETRY: 'true',
      RESTATE_LOG_FILTER: 'error',
    },
    probe: () => Promise.all([adminClient.call('/health'), client.call('/restate/health')]),
    cleanUp,
  })
  await startServer(process.execPath, {
    args: [join(import.meta.dirname, 'restate-service.ts'), `${service}`],
    probe: () => adminClient.call('/deployments', { uri: `http://127.0.0.1:${service}` }),
    cleanUp,
  })
  adminClient.close()
  cleanUp(() => client.close())
  const bank: Bank = {
    open: id => client.call(`/Account/${id}/open`, {}),
    deposit: requestPerAccount(id => [client, `/Account/${id}/deposit`, { amount: 1 }]),
    storedBalance: async id => (await client.call(`/Account/${id}/balance`, {})) as number,
  }
  return comparisonRows(labels.restate, await measureBank(bank, settings))
})
