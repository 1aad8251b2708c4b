// Compares single commands through `connect` with plain HTTP requests, on one node with one read model. Both take short
// turns, so that a change in the machine's speed affects both. As in the README's table, no client reads the read model.
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, meanCpuMicros } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { measure } from './measure.ts'
import { inMicros, median, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

interface Turn {
  readonly count: number
  readonly seconds: number
  readonly callerMicros: number
  readonly nodeMicros: number
}

const warmUpInFlight = 16

const rateOf = ({ count, seconds }: Turn): number => count / seconds

function figuresOf(turns: readonly Turn[]) {
  const sumOf = (field: keyof Turn): number => turns.reduce((sum, turn) => sum + turn[field], 0)
  return {
    'per second': plain(sumOf('count') / sumOf('seconds')),
    'CPU time of the caller': inMicros(sumOf('callerMicros') / sumOf('count')),
    'CPU time of the node': inMicros(sumOf('nodeMicros') / sumOf('count')),
  }
}

await runPart(async (settings, cleanUp) => {
  const { bank, useClient } = await startHttpCluster(settings.folder, cleanUp, {
    nodes: 1,
    queries: ['balance.ts'],
  })
  const driver = createDriver(bank, settings)
  const ids = await driver.openAccounts()
  const built = pathToFileURL(join(dirname(executable), '../dist/index.js'))
  const library: { connect: typeof connect } = await import(built.href)
  const overHttp = bank.deposit
  async function connected(): Promise<typeof overHttp> {
    await useClient(library.connect)
    return bank.deposit
  }
  const throughClient = await connected()

  async function turn(deposit: typeof overHttp, durationMs: number, inFlight = 1): Promise<Turn> {
    bank.deposit = deposit
    const before = { node: meanCpuMicros(bank.pids), caller: process.cpuUsage() }
    const send = (number: number) => driver.deposit(ids[number % ids.length] as string)
    const { count, seconds } = await measure({ inFlight, warmUpMs: 0, durationMs, send })
    const { user, system } = process.cpuUsage(before.caller)
    return { count, seconds, callerMicros: user + system, nodeMicros: meanCpuMicros(bank.pids) - before.node }
  }

  // One client would combine concurrent commands, which takes other paths through its code. So many clients warm it up.
  const free = [overHttp, throughClient]
  while (free.length < warmUpInFlight) free.push(await connected())
  async function throughAny(id: string): Promise<void> {
    const deposit = free.shift() as typeof overHttp
    await deposit(id)
    free.push(deposit)
  }
  await turn(throughAny, 2 * settings.compileMs, warmUpInFlight)
  for (const deposit of [overHttp, throughClient]) await turn(deposit, settings.warmUpMs)
  const turnMs = settings.durationMs / 8
  const pairs: { readonly http: Turn; readonly client: Turn }[] = []
  while (pairs.length < 8 * settings.samples) {
    if (pairs.length % 2 === 0)
      pairs.push({ http: await turn(overHttp, turnMs), client: await turn(throughClient, turnMs) })
    else pairs.push({ client: await turn(throughClient, turnMs), http: await turn(overHttp, turnMs) })
  }
  await driver.verify()
  const ratios = pairs.map(({ http, client }) => rateOf(client) / rateOf(http))
  const value = { ...plain(median(ratios, ratio => ratio)), required: { min: 0.8 }, goal: { min: 1 } }
  return [
    row('lone-command', 'plain HTTP', figuresOf(pairs.map(({ http }) => http))),
    row('lone-command', 'through `connect`', figuresOf(pairs.map(({ client }) => client))),
    row('ratios', 'one node through `connect` ÷ plain HTTP, 1 in flight', { value }),
  ]
})
