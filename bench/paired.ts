// Compares the rates of the README's glyn-node rows with those of another checkout, each with the `connect` of its own
// package. The two clusters take short turns, so that a change in the machine's speed affects both.
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { type ClusterOptions, startHttpCluster } from './load/glyn-bank.ts'
import { measureCommand } from './measure-command.ts'
import { type Figure, inFlightColumn, median, plain, type Row, row } from './report/figures.ts'
import { labels } from './report/labels.ts'
import { createScope, runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

interface Setup extends Pick<ClusterOptions, 'nodes' | 'partitions' | 'group'> {
  /** The labels of its rows with plain requests, and through `connect`. */
  readonly plain?: string
  readonly client: string
}

/** By the name for `--case`. */
const setups: Readonly<Record<string, Setup>> = {
  'one node': { nodes: 1, plain: labels.oneNode, client: labels.oneNodeClient },
  'one partition': { nodes: 3, partitions: 1, plain: labels.onePartition, client: labels.onePartitionClient },
  '32 partitions': { nodes: 3, plain: labels.threeNodes, client: labels.threeNodesClient },
  'one group': { nodes: 3, group: 'bank', client: labels.threeNodesGroup },
}

/** The median ratio of adjacent turns, for one start of both clusters. */
interface Ratio {
  readonly label: string
  readonly inFlight: number
  readonly value: number
}

type Side = Awaited<ReturnType<typeof startSide>>

const secretIn = ({ folder }: BenchSettings): string => join(folder, 'swarm.key')

async function startSide(
  built: string,
  folder: string,
  setup: Setup,
  settings: BenchSettings,
  cleanUp: CleanUp,
) {
  mkdirSync(folder, { recursive: true })
  const { plain: _plain, client: _client, ...options } = setup
  const cluster = await startHttpCluster(folder, cleanUp, {
    ...options,
    queries: ['balance.ts'],
    executable: join(built, 'bin/glyn-node.js'),
    // A secret adds a layer of encryption. On loopback, 0.12.0 would run without one, unlike on several machines.
    flags: ['--secret-file', secretIn(settings)],
  })
  const library: { connect: typeof connect } = await import(pathToFileURL(join(built, 'dist/index.js')).href)
  const useClient = () => cluster.useClient(library.connect)
  if (setup.plain === undefined) await useClient()
  // Opening and verifying further accounts would only take time.
  const driver = createDriver(cluster.bank, { ...settings, accounts: Math.max(...settings.inFlight) })
  const ids = await driver.openAccounts()
  const rateAt = async (inFlight: number): Promise<number> =>
    (await driver.sample(ids, inFlight, 0.15 * settings.durationMs)).perSecond
  return { driver, useClient, rateAt }
}

async function takeTurns(label: string, own: Side, other: Side, settings: BenchSettings): Promise<Ratio[]> {
  const found: Ratio[] = []
  for (const inFlight of settings.inFlight) {
    const ratios: number[] = []
    for (let pair = 0; pair < settings.samples + 1; pair += 1) {
      const [first, second] = pair % 2 === 0 ? [own, other] : [other, own]
      const ratio = (await first.rateAt(inFlight)) / (await second.rateAt(inFlight))
      ratios.push(first === own ? ratio : 1 / ratio)
    }
    found.push({ label, inFlight, value: median(ratios, ratio => ratio) })
  }
  return found
}

async function compare(setup: Setup, own: Side, other: Side, settings: BenchSettings): Promise<Ratio[]> {
  const drivers = [own.driver, other.driver]
  const found: Ratio[] = []
  await warmUpTogether(drivers, (settings.compileMs * (setup.nodes === 1 ? 2 : 3)) / 4)
  if (setup.plain !== undefined) {
    found.push(...(await takeTurns(setup.plain, own, other, settings)))
    for (const side of [own, other]) await side.useClient()
    await warmUpTogether(drivers, settings.compileMs / 6)
  }
  found.push(...(await takeTurns(setup.client, own, other, settings)))
  await Promise.all(drivers.map(driver => driver.verify()))
  return found
}

function geometricMean(ratios: readonly Ratio[]): Figure {
  const product = ratios.reduce((all, { value }) => all * value, 1)
  return { ...plain(product ** (1 / ratios.length)), required: { min: 0.95 }, goal: { min: 1.3 } }
}

function rowOf(label: string, ratios: readonly Ratio[]): Row {
  const loads = Map.groupBy(ratios, ({ inFlight }) => inFlightColumn(inFlight)).set('all loads', [...ratios])
  return row(
    'paired',
    label,
    Object.fromEntries([...loads].map(([load, some]) => [load, geometricMean(some)])),
  )
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage, chosenCases, folder } = settings
  if (otherPackage === null) throw new Error('this part needs --against <another checkout>')
  const names = Object.keys(setups)
  for (const name of chosenCases)
    if (!names.includes(name))
      throw new Error(`--case ${name}: there is no such case; allowed: ${names.join(', ')}`)
  await measureCommand('keygen', secretIn(settings))
  const ratios: Ratio[] = []
  for (const [name, setup] of Object.entries(setups)) {
    if (chosenCases.length > 0 && !chosenCases.includes(name)) continue
    // The cluster that starts second is often faster, so each checkout starts first once.
    for (const isOwnFirst of [true, false]) {
      process.stderr.write(`${name}, ${isOwnFirst ? 'this' : 'the other'} checkout starts first …\n`)
      const scope = createScope(cleanUp)
      const start = (isOwn: boolean): Promise<Side> => {
        const built = isOwn ? dirname(dirname(executable)) : otherPackage
        const home = join(
          folder,
          `${names.indexOf(name)}-${isOwn === isOwnFirst ? 1 : 2}-${isOwn ? 'own' : 'other'}`,
        )
        return startSide(built, home, setup, settings, scope.cleanUp)
      }
      const [first, second] = [await start(isOwnFirst), await start(!isOwnFirst)]
      const [own, other] = isOwnFirst ? [first, second] : [second, first]
      ratios.push(...(await compare(setup, own, other, settings)))
      await scope.end()
    }
  }
  return [...Map.groupBy(ratios, ({ label }) => label)].map(([label, ofRow]) => rowOf(label, ofRow))
})
