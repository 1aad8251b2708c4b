// Measures what the causal order costs, against another checkout: the command rate, and a command that is followed by a
// read of its result. The two clusters take short turns, so that a change in the machine's speed affects both.
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { measure } from './measure.ts'
import { createDatabase, startPostgres } from './postgres.ts'
import { atLeast, atMost, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const setups = [
  { label: 'one node', nodes: 1, isOnPostgres: false, readRatioMax: 1.25 },
  { label: 'three nodes', nodes: 3, isOnPostgres: false, readRatioMax: 1.25 },
  { label: 'three nodes on PostgreSQL', nodes: 3, isOnPostgres: true, readRatioMax: 1.6 },
]
const rateRatioMin = 0.9
const inFlight = 32

type Side = Awaited<ReturnType<typeof toSide>>

async function toSide(
  { bank, control }: Awaited<ReturnType<typeof startHttpCluster>>,
  settings: BenchSettings,
) {
  const driver = createDriver(bank, settings)
  const ids = await driver.openAccounts()
  const turnMs = settings.durationMs / 2
  let opened = 0
  async function writeAndRead(): Promise<void> {
    opened += 1
    const id = `read-${opened}`
    const outcome = await control.execute('bank_account', id, { type: 'OpenAccount', data: {} })
    if (outcome.type === 'rejected') throw new Error(`${id} was not opened`)
    if ((await control.query('balance', 'get', { id }, { after: outcome.token })) === null)
      throw new Error(`${id} is missing from the read model`)
  }
  return {
    driver,
    rate: async (): Promise<number> => (await driver.sample(ids, inFlight, turnMs)).perSecond,
    readMs: async (): Promise<number> =>
      (await measure({ inFlight: 1, warmUpMs: 0, durationMs: turnMs, send: writeAndRead })).p50Ms,
  }
}

/** The median over pairs of adjacent turns. The side that goes first alternates. */
async function ratioOf(figure: 'rate' | 'readMs', own: Side, other: Side, pairs: number): Promise<number> {
  const ratios: number[] = []
  for (let pair = 0; pair < pairs; pair += 1) {
    const before = pair % 2 === 0 ? await other[figure]() : undefined
    ratios.push((await own[figure]()) / (before ?? (await other[figure]())))
  }
  return median(ratios, ratio => ratio)
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage, folder, compileMs, samples } = settings
  if (otherPackage === null) throw new Error('this part needs --against <another checkout>')
  const server = await startPostgres(folder, cleanUp)
  const rows: Row[] = []
  const stops: Parameters<CleanUp>[0][] = []
  const stopClusters = async (): Promise<void> => {
    for (const stop of stops.splice(0).reverse()) await stop()
  }
  cleanUp(stopClusters)
  for (const { label, nodes, isOnPostgres, readRatioMax } of setups) {
    const start = async (name: string, program: string): Promise<Side> => {
      const flags = isOnPostgres ? ['--store', `${await createDatabase(server, name)}?mode=log`] : []
      const options = { nodes, queries: ['balance.ts'], flags, executable: program }
      const home = join(folder, `${name}-${rows.length}`)
      return await toSide(await startHttpCluster(home, stop => void stops.push(stop), options), settings)
    }
    const [own, other] = await Promise.all([
      start('own', executable),
      start('other', join(otherPackage, 'bin/glyn-node.js')),
    ])
    await warmUpTogether([own.driver, other.driver], compileMs)
    const rate = await ratioOf('rate', own, other, 3 * samples)
    const read = await ratioOf('readMs', own, other, 3 * samples)
    rows.push(
      row('ratios', `${label}, commands per second, this checkout ÷ the other`, {
        value: atLeast(rateRatioMin, plain(rate)),
      }),
      row('ratios', `${label}, a command and its read, this checkout ÷ the other`, {
        value: atMost(readRatioMax, plain(read)),
      }),
    )
    for (const side of [own, other]) await side.driver.verify()
    await stopClusters()
  }
  return rows
})
