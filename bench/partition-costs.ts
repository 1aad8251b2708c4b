// Counts what a command costs three nodes with one query, depending on how the commands spread over partitions and leaders.
// They are sent through `connect`, with 32 in flight. With `--against`, the other checkout's cluster takes turns with this one's.
import { createConnection } from 'node:net'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import type { connect } from '../src/client/connect.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import { executable } from '../test/support/executable.ts'
import { createDriver, warmUpTogether } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { type ChildNode, usageOf } from './nodes.ts'
import { median, mergeRows, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const nodeCount = 3
const inFlight = 32
const ownPackage = dirname(dirname(executable))
const probe = join(import.meta.dirname, 'partition-costs/probe.cjs')

type Spread = 'one partition' | '32 partitions, one leader' | '32 partitions, three leaders'
type ProbeCounts = Readonly<Record<'requests' | 'frames' | 'closeRequests' | 'threadMessages', number>>

/** Sums the counts of all nodes. */
async function countsOf(nodes: readonly ChildNode[]): Promise<Readonly<Record<string, number>>> {
  const sockets = nodes.map(node => createConnection(`\0glyn-partition-costs-${node.pid()}`))
  const all = (await Promise.all(sockets.map(json))) as ProbeCounts[]
  const sum = (name: keyof ProbeCounts): number => all.reduce((total, counts) => total + counts[name], 0)
  return {
    requests: sum('requests'),
    frames: sum('frames'),
    'commits, with one fsync each': (await usageOf(nodes)).syncs,
    'closing rounds': sum('closeRequests') / (nodeCount - 1),
    'thread messages': sum('threadMessages'),
  }
}

async function startSide(built: string, partitions: number, settings: BenchSettings, cleanUp: CleanUp) {
  const checkout = built === ownPackage ? 'this' : 'the other'
  const cluster = await startHttpCluster(join(settings.folder, crypto.randomUUID().slice(0, 8)), cleanUp, {
    nodes: nodeCount,
    partitions,
    queries: ['balance.ts'],
    executable: join(built, 'bin/glyn-node.js'),
    nodeFlags: ['--require', probe],
  })
  const library: { connect: typeof connect } = await import(pathToFileURL(join(built, 'dist/index.js')).href)
  await cluster.useClient(library.connect)
  const driver = createDriver(cluster.bank, settings)
  // Even one partition then has an account for each command in flight.
  const ids = await driver.openAccounts(3 * settings.accounts)
  const leaders = new Map((await cluster.control.status()).partitions.map(({ id, leader }) => [id, leader]))
  const partitionOfId = (id: string): number => partitionOf({ type: 'bank_account', id }, partitions)
  const accounts: Record<Spread, readonly string[]> = {
    'one partition': ids.filter(id => partitionOfId(id) === 1),
    '32 partitions, one leader': ids.filter(id => leaders.get(partitionOfId(id)) === leaders.get(1)),
    '32 partitions, three leaders': ids.slice(0, settings.accounts),
  }
  const rows: Row[] = []

  /** Returns the commands per second. */
  async function takeTurn(spread: Spread): Promise<number> {
    const before = await countsOf(cluster.nodes)
    const { perSecond, count } = await driver.sample(accounts[spread], inFlight, settings.durationMs)
    const costs = Object.entries(await countsOf(cluster.nodes)).map(([name, total]) => [
      name,
      plain((total - (before[name] ?? 0)) / count),
    ])
    const figures = { 'commands per second': plain(perSecond), ...Object.fromEntries(costs) }
    rows.push(row('partition-costs', `${spread}, ${checkout} checkout`, figures))
    return perSecond
  }

  async function finish(): Promise<Row[]> {
    await driver.verify()
    return mergeRows(rows)
  }
  return { driver, takeTurn, finish }
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage, samples } = settings
  const scope = createScope(cleanUp)
  const [own, other] = await Promise.all([
    startSide(ownPackage, 32, settings, scope.cleanUp),
    otherPackage === null ? undefined : startSide(otherPackage, 32, settings, scope.cleanUp),
  ])
  await warmUpTogether(other ? [own.driver, other.driver] : [own.driver], 2 * settings.compileMs)
  const rows: Row[] = []
  const turns = [
    ['32 partitions, three leaders', 3 * samples],
    ['one partition', samples],
  ] as const
  for (const [spread, pairs] of turns) {
    const ratios: number[] = []
    for (let pair = 0; pair < pairs; pair += 1) {
      const before = pair % 2 === 0 ? await other?.takeTurn(spread) : undefined
      const ours = await own.takeTurn(spread)
      if (other !== undefined) ratios.push(ours / (before ?? (await other.takeTurn(spread))))
    }
    if (other === undefined) continue
    const value = plain(median(ratios, ratio => ratio))
    rows.push(row('ratios', `commands per second, ${spread}, this checkout ÷ the other`, { value }))
  }
  rows.push(...(await own.finish()), ...((await other?.finish()) ?? []))
  await scope.end()

  // Leaderships are always balanced, so one node leads 32 partitions only in a larger cluster.
  const wide = await startSide(ownPackage, 32 * nodeCount, settings, cleanUp)
  await wide.driver.warmUp(2 * settings.compileMs)
  for (let turn = 0; turn < samples; turn += 1) await wide.takeTurn('32 partitions, one leader')
  return [...rows, ...(await wide.finish())]
})
