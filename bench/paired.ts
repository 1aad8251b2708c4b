// Compares this checkout with another one: three nodes with default settings and one read model, with plain requests and
// through the `connect` of their own package. The clusters take short turns, so that a change in the machine's speed affects both.
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, type Sample, warmUpTogether } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { usageOf } from './nodes.ts'
import { inFlightColumn, inMicros, inMs, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

interface Turn extends Sample {
  /** Of all nodes and the client, per command. */
  readonly cpuMicros: number
  readonly syncs: number
}

type Side = Awaited<ReturnType<typeof startSide>>

async function startSide(built: string, folder: string, settings: BenchSettings, cleanUp: CleanUp) {
  mkdirSync(folder)
  const options = { nodes: 3, queries: ['balance.ts'], executable: join(built, 'bin/glyn-node.js') }
  const cluster = await startHttpCluster(folder, cleanUp, options)
  const library: { connect: typeof connect } = await import(pathToFileURL(join(built, 'dist/index.js')).href)
  const driver = createDriver(cluster.bank, settings)
  const ids = await driver.openAccounts()
  async function takeTurn(inFlight: number): Promise<Turn> {
    await driver.untilUnread()
    const before = await usageOf(cluster.nodes)
    const sample = await driver.sample(ids, inFlight, settings.durationMs / 2)
    const after = await usageOf(cluster.nodes)
    return {
      ...sample,
      cpuMicros: ((after.cpuSeconds - before.cpuSeconds) * 1e6) / sample.count + sample.generatorMicros,
      syncs: (after.syncs - before.syncs) / sample.count,
    }
  }
  return { takeTurn, driver, useClient: () => cluster.useClient(library.connect) }
}

function rowOf(label: string, turns: readonly Turn[]): Row {
  const middle = (name: keyof Turn): number => median(turns, turn => turn[name])[name]
  return row('paired', label, {
    'commands per second': plain(middle('perSecond')),
    p50: inMs(middle('p50Ms')),
    p99: inMs(middle('p99Ms')),
    'CPU time per command': inMicros(middle('cpuMicros')),
    'fsyncs per command': plain(middle('syncs')),
  })
}

/** The ratio is the median over pairs of adjacent turns. The side that goes first alternates. */
async function compare(way: string, other: Side, own: Side, settings: BenchSettings): Promise<Row[]> {
  const rows: Row[] = []
  for (const inFlight of settings.inFlight) {
    const theirs: Turn[] = []
    const ours: Turn[] = []
    for (let pair = 0; pair < 2 * settings.samples + 1; pair += 1)
      for (const side of pair % 2 === 0 ? [other, own] : [own, other])
        (side === own ? ours : theirs).push(await side.takeTurn(inFlight))
    const ratios = ours.map((turn, pair) => turn.perSecond / (theirs[pair] as Turn).perSecond)
    const load = `${way}, ${inFlightColumn(inFlight)}`
    rows.push(
      rowOf(`${load}, the other checkout`, theirs),
      rowOf(`${load}, this checkout`, ours),
      row('ratios', `three nodes, ${load}, this checkout ÷ the other`, {
        value: plain(median(ratios, ratio => ratio)),
      }),
    )
  }
  return rows
}

await runPart(async (settings, cleanUp) => {
  if (settings.otherPackage === null) throw new Error('this part needs --against <another checkout>')
  const other = await startSide(settings.otherPackage, join(settings.folder, 'other'), settings, cleanUp)
  const own = await startSide(dirname(dirname(executable)), join(settings.folder, 'own'), settings, cleanUp)
  await warmUpTogether([other.driver, own.driver], 2 * settings.compileMs)
  const rows = await compare('plain requests', other, own, settings)
  for (const side of [other, own]) await side.useClient()
  await warmUpTogether([other.driver, own.driver], settings.compileMs / 2)
  rows.push(...(await compare('through `connect`', other, own, settings)))
  for (const side of [other, own]) await side.driver.verify()
  return rows
})
