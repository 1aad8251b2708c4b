// Compares this checkout with another one: three nodes with default settings and one read model, each through the
// `connect` of its own package. The clusters take short turns, so that a change in the machine's speed affects both.
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { usageOf } from './nodes.ts'
import { inMicros, inMs, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const inFlight = 32

interface Turn {
  readonly perSecond: number
  readonly p99Ms: number
  /** Of all nodes and the client, per command. */
  readonly cpuMicros: number
  readonly syncs: number
  /** The median latency with one command in flight. */
  readonly loneMs: number
}

async function startSide(built: string, folder: string, settings: BenchSettings, cleanUp: CleanUp) {
  mkdirSync(folder)
  const options = { nodes: 3, queries: ['balance.ts'], executable: join(built, 'bin/glyn-node.js') }
  const cluster = await startHttpCluster(folder, cleanUp, options)
  const library: { connect: typeof connect } = await import(pathToFileURL(join(built, 'dist/index.js')).href)
  await cluster.useClient(library.connect)
  const driver = createDriver(cluster.bank, { ...settings, inFlight: [inFlight] })
  const ids = await driver.openAccounts()
  const turns: Turn[] = []
  async function takeTurn(): Promise<void> {
    const before = await usageOf(cluster.nodes)
    const { perSecond, p99Ms, count, generatorMicros } = await driver.sample(ids, inFlight)
    const after = await usageOf(cluster.nodes)
    const lone = await driver.sample(ids, 1, settings.durationMs / 4)
    turns.push({
      perSecond,
      p99Ms,
      cpuMicros: ((after.cpuSeconds - before.cpuSeconds) * 1e6) / count + generatorMicros,
      syncs: (after.syncs - before.syncs) / count,
      loneMs: lone.p50Ms,
    })
  }
  return { turns, takeTurn, driver }
}

function rowOf(label: string, turns: readonly Turn[]): Row {
  const middle = (name: keyof Turn): number => median(turns, turn => turn[name])[name]
  return row('paired', label, {
    [`commands per second, ${inFlight} in flight`]: plain(middle('perSecond')),
    p99: inMs(middle('p99Ms')),
    'CPU time per command': inMicros(middle('cpuMicros')),
    'fsyncs per command': plain(middle('syncs')),
    'p50 of a lone command': inMs(middle('loneMs')),
  })
}

await runPart(async (settings, cleanUp) => {
  if (settings.otherPackage === null) throw new Error('this part needs --against <another checkout>')
  const other = await startSide(settings.otherPackage, join(settings.folder, 'other'), settings, cleanUp)
  const own = await startSide(dirname(dirname(executable)), join(settings.folder, 'own'), settings, cleanUp)
  await warmUpTogether([other.driver, own.driver], 2 * settings.compileMs)
  for (let turn = 0; turn < 2 * settings.samples - 1; turn += 1)
    for (const side of turn % 2 === 0 ? [other, own] : [own, other]) await side.takeTurn()
  for (const side of [other, own]) await side.driver.verify()
  const ratioOf = (name: keyof Turn) =>
    plain(
      median(
        own.turns.map((turn, index) => turn[name] / (other.turns[index]?.[name] ?? Number.NaN)),
        ratio => ratio,
      ),
    )
  return [
    rowOf('the other checkout', other.turns),
    rowOf('this checkout', own.turns),
    row('ratios', `three nodes through \`connect\`, ${inFlight} in flight, this checkout ÷ the other`, {
      value: ratioOf('perSecond'),
    }),
    row('ratios', 'latency of a lone command, this checkout ÷ the other', { value: ratioOf('loneMs') }),
  ]
})
