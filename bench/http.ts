// Measures what a request over HTTP costs, against a bare `node:http` server. The servers take turns, so that a
// change in the machine's speed affects all of them.
import { join } from 'node:path'
import { freePort } from '../test/support/postgres-server.ts'
import { createDriver } from './load/driver.ts'
import { type HttpCluster, startHttpCluster } from './load/glyn-bank.ts'
import { createHttpClient, requestPerAccount } from './load/http-client.ts'
import { type Measurement, measure } from './measure.ts'
import { usageOf } from './nodes.ts'
import { inFlightColumn, inMicros, plain, type Row, row } from './report/figures.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'
import { startServer } from './server.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

interface Target {
  readonly label: string
  readonly loads: readonly number[]
  sample(inFlight: number): Promise<Measurement>
  cpuSeconds(): Promise<number>
}

const cpuOf = (cluster: HttpCluster) => async (): Promise<number> => (await usageOf(cluster.nodes)).cpuSeconds

async function startNode(settings: BenchSettings, cleanUp: CleanUp, queries: readonly string[]) {
  const folder = join(settings.folder, `queries-${queries.length}`)
  const cluster = await startHttpCluster(folder, cleanUp, { nodes: 1, queries })
  const driver = createDriver(cluster.bank, settings)
  await driver.warmUp()
  const ids = await driver.openAccounts()
  const commands = { sample: (inFlight: number) => driver.sample(ids, inFlight), cpuSeconds: cpuOf(cluster) }
  return { cluster, driver, ids, commands }
}

await runPart(async (settings, cleanUp) => {
  const { durationMs, inFlight: loads } = settings
  const example = await startNode(settings, cleanUp, ['balance.ts', 'last-seen.ts'])
  const withoutQueries = await startNode(settings, cleanUp, [])

  const port = await freePort()
  const bare = createHttpClient(`http://127.0.0.1:${port}`)
  const bareCpuSeconds = async (): Promise<number> => Number(await bare.call('/'))
  await startServer(process.execPath, {
    args: [join(import.meta.dirname, 'bare-http-server.ts'), `${port}`],
    probe: bareCpuSeconds,
    cleanUp,
  })
  cleanUp(() => bare.close())

  async function warmSampler(describe: Parameters<typeof requestPerAccount>[0]): Promise<Target['sample']> {
    const request = requestPerAccount(describe)
    const send = (number: number) => request(example.ids[number % example.ids.length] ?? '')
    await measure({ inFlight: 32, warmUpMs: settings.compileMs / 3, durationMs: 0, send })
    return inFlight => measure({ inFlight, warmUpMs: 0, durationMs, send })
  }
  const deposit = { command: 'DepositMoney', data: { amount: 1 } }
  const targets: readonly Target[] = [
    { label: labels.exampleCommands, loads, ...example.commands },
    // Both nodes get the same loads. Otherwise, only one would have its code fully compiled and its log files grown.
    { label: labels.commandsOnly, loads, ...withoutQueries.commands },
    {
      label: labels.queryReads,
      loads: [32],
      sample: await warmSampler(id => [example.cluster.http, `/v1/queries/balance/get?id=${id}`]),
      cpuSeconds: cpuOf(example.cluster),
    },
    {
      label: labels.bareHttp,
      loads: [32, 256],
      sample: await warmSampler(id => [bare, `/v1/aggregates/bank_account/${id}/commands`, deposit]),
      cpuSeconds: bareCpuSeconds,
    },
  ]

  // The report takes the median of the rows that the turns repeat.
  const rows: Row[] = []
  for (let turn = 0; turn < settings.samples; turn += 1) {
    for (const { label, loads, sample, cpuSeconds } of targets) {
      for (const inFlight of loads) {
        const before = await cpuSeconds()
        const { perSecond, count } = await sample(inFlight)
        const micros = (((await cpuSeconds()) - before) * 1e6) / count
        const column = inFlightColumn(inFlight)
        rows.push(row('http', label, { [column]: plain(perSecond) }))
        rows.push(row('http-cpu', label, { [column]: inMicros(micros) }))
      }
    }
  }
  for (const { driver } of [example, withoutQueries]) await driver.verify()
  return rows
})
