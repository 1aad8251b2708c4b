// Compares a route that sends one command with the plain API. Both go to the same node and the same accounts, and take
// turns, so that a change in the machine's speed affects both.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createDriver } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { createHttpClient, requestPerAccount } from './load/http-client.ts'
import { createConfig, usageOf } from './nodes.ts'
import { inFlightColumn, inMicros, plain, type Row, row } from './report/figures.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

const loads = [32, 256]

/** It answers with the whole outcome, as the API does. */
const route = `import { defineRoute } from 'glyn-node'
export default defineRoute({
  method: 'POST',
  path: '/accounts/:id/deposits',
  access: 'anyone',
  maxConcurrent: 1000,
  async handle(request, { params, asApplication }) {
    const data = await request.json()
    return Response.json(await asApplication.execute('bank_account', params.id, { type: 'DepositMoney', data }))
  },
})`

await runPart(async (settings, cleanUp) => {
  const folder = join(createConfig(settings.folder), 'routes')
  mkdirSync(folder)
  writeFileSync(join(folder, 'deposit.ts'), route)
  const queries = ['balance.ts', 'last-seen.ts']
  const flags = ['--web', '127.0.0.1:0']
  const cluster = await startHttpCluster(settings.folder, cleanUp, { nodes: 1, queries, flags })
  const client = createHttpClient(cluster.nodes[0]?.web ?? '')
  cleanUp(() => client.close())
  const driver = createDriver(cluster.bank, settings)
  const ids = await driver.openAccounts()
  const senders = [
    [labels.withToken, cluster.bank.deposit],
    [labels.withRoute, requestPerAccount(id => [client, `/accounts/${id}/deposits`, { amount: 1 }])],
  ] as const

  for (const [, deposit] of senders) {
    cluster.bank.deposit = deposit
    await driver.sample(ids, 256, settings.compileMs)
  }
  // The report takes the median of the rows that the turns repeat. The order alternates, because the history grows.
  const rows: Row[] = []
  for (let turn = 0; turn < 2 * settings.samples; turn += 1) {
    for (const inFlight of loads) {
      for (const [label, deposit] of turn % 2 === 0 ? senders : senders.toReversed()) {
        cluster.bank.deposit = deposit
        const before = await usageOf(cluster.nodes)
        const { perSecond, count } = await driver.sample(ids, inFlight)
        const micros = (((await usageOf(cluster.nodes)).cpuSeconds - before.cpuSeconds) * 1e6) / count
        const column = inFlightColumn(inFlight)
        rows.push(row('routes', label, { [column]: plain(perSecond) }))
        rows.push(row('routes-cpu', label, { [column]: inMicros(micros) }))
      }
    }
  }
  await driver.verify()
  return rows
})
