// `npm run bench`: every part in a process of its own, one after the other, then a table with ratios, and JSON if wanted.
import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildPackage } from '../test/support/build-package.ts'
import { exitWithUsageError, parseFlags } from '../test/support/parse-flags.ts'
import { postgresIsMissing } from '../test/support/postgres-server.ts'
import type { CheckResult } from './check.ts'
import type { CostsResult } from './costs.ts'
import type { FailoverResult } from './failover.ts'
import type { Figure } from './goals.ts'
import type { GrowthResult } from './growth.ts'
import type { HistoryResult } from './history.ts'
import type { JoiningResult } from './joining.ts'
import { machineFacts } from './machine.ts'
import type { Measurement } from './measure.ts'
import type { OrdersResult } from './orders.ts'
import type { ProjectionResult } from './projection.ts'
import type { QueriesResult } from './queries.ts'
import { medianMeasurements, ratiosOf } from './ratios.ts'
import type { RebuildResult } from './rebuild.ts'
import type { BenchSettings } from './settings.ts'
import type { SqlEventsResult } from './sql-events.ts'
import type { StreamsResult } from './streams.ts'
import { type BenchReport, formatReport, type MeasuredPart } from './table.ts'
import type { ThreadsResult } from './threads.ts'
import type { TimersResult } from './timers.ts'
import type { VisibilityResult } from './visibility.ts'
import type { WatchResult } from './watch.ts'

const here = fileURLToPath(new URL('.', import.meta.url))
const peers = join(here, 'peers')
const partTimeoutMs = 20 * 60_000
/** Twenty million events are written, on a machine that may have other work. */
const historyTimeoutMs = 90 * 60_000
const cleanUpTimeoutMs = 10_000

const measuredParts = [
  { name: 'raw-limit', title: 'raw limit: SQLite group commit', file: 'raw-limit.ts' },
  { name: 'one-node', title: 'glyn-node, one node', file: 'one-node.ts' },
  { name: 'three-nodes', title: 'glyn-node, three nodes', file: 'three-nodes.ts' },
  { name: 'three-nodes', title: 'three nodes, a client beside them', file: 'three-nodes-client.ts' },
  { name: 'postgres-store', title: 'PostgreSQL store, appends only', file: 'postgres-store.ts' },
  { name: 'shared', title: 'glyn-node, one node on PostgreSQL', file: 'shared.ts' },
  { name: 'emmett', title: 'Emmett, PostgreSQL store', file: 'peers/emmett.ts' },
  { name: 'restate', title: 'Restate, virtual objects', file: 'peers/restate.ts' },
  { name: 'nats', title: 'NATS JetStream, no fsync, no logic', file: 'peers/nats.ts' },
  { name: 'isolation', title: 'one node and a counting query', file: 'beside-counting.ts' },
  { name: 'isolation', title: 'the same, and a looping query', file: 'beside-looping.ts' },
] as const
const partNames: readonly string[] = [
  ...new Set([
    ...measuredParts.map(({ name }) => name),
    'failover',
    'visibility',
    'rebuild',
    'projection',
    'streams',
    'watch',
    'queries',
    'timers',
    'growth',
    'joining',
    'threads',
    'orders',
    'costs',
    'check',
    'activities',
    'fan-out',
    'sql-events',
    'history',
  ]),
]

const usage = `  npm run bench                       raw limit, one node, three nodes, failover, visibility, isolation, rebuild, projection, streams, watch, queries, timers, growth, joining, threads, orders, costs, check, activities, fan-out, sql-events: some 40 minutes
  npm run bench -- --peers            Emmett, Restate and NATS JetStream too; installs them into bench/peers/node_modules, except nats-server
  npm run bench -- --quick            a second per figure, three kills: to see that it works
  npm run bench -- --rounds 1         how often the parts are measured, one after the other; 3 if left out, the median counts
  npm run bench -- --only one-node    one part (${partNames.join(', ')}); several times
  npm run bench -- --only history     a long history in rows and in blocks; only when it is named, some 20 minutes
  npm run bench -- --events <count>   of that history; 20,000,000 if left out, which take 8 GB
  npm run bench -- --history <folder> keeps that history (or that of sql-events) there, and uses it again if it is there
  npm run bench -- --json <file>      the report as JSON
  npm run bench -- --dir <folder>     measures on the disk of this folder (bench/results if left out)`

const flags = parseFlags(usage, {
  peers: { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
  rounds: { type: 'string' },
  json: { type: 'string' },
  events: { type: 'string', default: '20000000' },
  history: { type: 'string' },
  dir: { type: 'string', default: join(here, 'results') },
  only: { type: 'string', multiple: true, default: [] },
})
for (const name of flags.only) {
  if (!partNames.includes(name))
    exitWithUsageError(`--only ${name}: there is no such part; allowed: ${partNames.join(', ')}`)
}
const roundsMax = 99
/** Fewer fill no blocks. */
const historyEventsMin = 100_000
const rounds = Number(flags.rounds ?? (flags.quick ? 1 : 3))
if (!Number.isInteger(rounds) || rounds < 1 || rounds > roundsMax)
  exitWithUsageError(`--rounds ${flags.rounds}: not a number of rounds; allowed: 1 to ${roundsMax}`)

const historyEvents = Number(flags.events)
if (!Number.isInteger(historyEvents) || historyEvents < historyEventsMin)
  exitWithUsageError(`--events ${flags.events}: not a number of events; allowed: ${historyEventsMin} or more`)

/** What was measured until then is still reported. */
let isInterrupted = false

process.exitCode = await bench()

/** Resolves with the exit code: 1 when a part failed. A ratio that misses its goal is a finding, not a failure. */
async function bench(): Promise<number> {
  if (flags.peers) installPeers()
  mkdirSync(flags.dir, { recursive: true })
  const folder = mkdtempSync(join(resolve(flags.dir), 'run-'))
  // Nodes that are processes of their own run the package as it is published. It needs the packages of the checkout.
  const built = join(here, 'results/package')
  buildPackage(built)
  process.env['PACKAGE_UNDER_TEST'] = built
  const settings: BenchSettings = {
    folder,
    compileMs: flags.quick ? 300 : 15_000,
    warmUpMs: flags.quick ? 300 : 2000,
    durationMs: flags.quick ? 1000 : 3000,
    inFlight: [1, 32, 256],
    accounts: 500,
    kills: flags.quick ? 3 : 20,
    historyEvents,
    historyFolder: flags.history === undefined ? null : resolve(flags.history),
    rebuildEvents: flags.quick ? 100_000 : 1_000_000,
    timers: flags.quick ? [100, 10_000] : [1000, 1_000_000],
    joining: flags.quick
      ? { events: 50_000, rounds: 1, restMs: 1000, durationMs: 2000 }
      : { events: 200_000, rounds: 3, restMs: 5000, durationMs: 20_000 },
    check: flags.quick
      ? { orders: 500, eventsPerAggregate: 50 }
      : { orders: 10_000, eventsPerAggregate: 1000 },
    activities: flags.quick
      ? { calls: 1000, limitMs: 11_000, fanOut: 10_000 }
      : { calls: 12_000, limitMs: 30_000, fanOut: 100_000 },
    costs: { share: flags.quick ? 0.1 : 1 },
    orders: flags.quick ? { warmUpMs: 1000, durationMs: 2000 } : { warmUpMs: 10_000, durationMs: 20_000 },
    growth: flags.quick
      ? {
          clusters: [
            { nodes: 3, partitions: 8 },
            { nodes: 3, partitions: 64 },
          ],
          simulatedNodes: [3, 6],
          restMs: 5000,
          idleMs: 2000,
        }
      : {
          clusters: [
            { nodes: 3, partitions: 32 },
            { nodes: 3, partitions: 1024 },
            { nodes: 9, partitions: 32 },
          ],
          simulatedNodes: [10, 50, 100],
          restMs: 60_000,
          idleMs: 10_000,
        },
  }
  const notes: string[] = []
  const measured = Array.from({ length: rounds }, () => new Map<string, readonly Measurement[]>())
  let failover: FailoverResult | null = null
  let visibility: VisibilityResult | null = null
  let rebuild: RebuildResult | null = null
  let projection: ProjectionResult | null = null
  let streams: StreamsResult | null = null
  let watch: WatchResult | null = null
  let queries: QueriesResult | null = null
  let timers: TimersResult | null = null
  let growth: GrowthResult | null = null
  let joining: JoiningResult | null = null
  let threads: ThreadsResult | null = null
  let orders: OrdersResult | null = null
  let costs: CostsResult | null = null
  let check: CheckResult | null = null
  let activities: readonly Figure[] | null = null
  let fanOut: readonly Figure[] | null = null
  let sqlEvents: SqlEventsResult | null = null
  let history: HistoryResult | null = null
  let failures = 0
  const attempt = async <Result>(name: string, file: string, timeoutMs?: number): Promise<Result | null> => {
    process.stderr.write(`${name} …\n`)
    try {
      return await runPartProcess<Result>(file, settings, timeoutMs)
    } catch (error) {
      failures += 1
      notes.push(`${name} failed: ${error instanceof Error ? error.message : String(error)}`)
      return null
    }
  }
  try {
    const machine = machineFacts({ date: new Date().toISOString(), folder })
    const wanted = measuredParts.filter(({ name, title }) => {
      if (!isWanted(name)) return false
      const missing = whatIsMissing(name)
      if (missing !== null) notes.push(`${title}: not measured, because ${missing}`)
      return missing === null
    })
    for (const [place, round] of measured.entries()) {
      for (const { name, file } of wanted) {
        if (isInterrupted) break
        const found = await attempt<Measurement[]>(
          rounds === 1 ? name : `${name}, round ${place + 1} of ${rounds}`,
          file,
        )
        if (found !== null) round.set(file, found)
      }
    }
    const parts = measuredParts.flatMap(({ title, file }): MeasuredPart[] => {
      const found = measured.flatMap(round => {
        const measurements = round.get(file)
        return measurements === undefined ? [] : [measurements]
      })
      if (found.length === 0) return []
      return [{ name: title, measurements: medianMeasurements(found), rounds: found }]
    })
    if (isWanted('failover')) failover = await attempt<FailoverResult>('failover', 'failover.ts')
    if (isWanted('visibility')) visibility = await attempt<VisibilityResult>('visibility', 'visibility.ts')
    if (isWanted('rebuild')) rebuild = await attempt<RebuildResult>('rebuild', 'rebuild.ts')
    if (isWanted('projection')) {
      const missing = postgresIsMissing()
      if (missing === null) projection = await attempt<ProjectionResult>('projection', 'projection.ts')
      else notes.push(`projection: not measured, because ${missing}`)
    }
    if (isWanted('streams')) streams = await attempt<StreamsResult>('streams', 'streams.ts')
    if (isWanted('watch')) watch = await attempt<WatchResult>('watch', 'watch.ts')
    if (isWanted('queries')) queries = await attempt<QueriesResult>('queries', 'queries.ts')
    if (isWanted('timers')) timers = await attempt<TimersResult>('timers', 'timers.ts')
    if (isWanted('growth')) growth = await attempt<GrowthResult>('growth', 'growth.ts')
    if (isWanted('joining')) joining = await attempt<JoiningResult>('joining', 'joining.ts')
    if (isWanted('threads')) threads = await attempt<ThreadsResult>('threads', 'threads.ts')
    if (isWanted('orders')) orders = await attempt<OrdersResult>('orders', 'orders.ts')
    if (isWanted('costs')) costs = await attempt<CostsResult>('costs', 'costs.ts')
    if (isWanted('check')) check = await attempt<CheckResult>('check', 'check.ts')
    if (isWanted('activities')) activities = await attempt<Figure[]>('activities', 'activities.ts')
    if (isWanted('fan-out')) fanOut = await attempt<Figure[]>('fan-out', 'fan-out.ts')
    if (isWanted('sql-events')) sqlEvents = await attempt<SqlEventsResult>('sql-events', 'sql-events.ts')
    if (flags.only.includes('history') && !isInterrupted)
      history = await attempt<HistoryResult>('history', 'history.ts', historyTimeoutMs)
    const report: BenchReport = {
      machine,
      settings: {
        durationMs: settings.durationMs,
        accounts: settings.accounts,
        rounds,
        isQuick: flags.quick,
      },
      parts,
      failover,
      visibility,
      rebuild,
      projection,
      streams,
      watch,
      queries,
      timers,
      growth,
      joining,
      threads,
      orders,
      costs,
      check,
      activities,
      fanOut,
      sqlEvents,
      history,
      ratios: ratiosOf(measured, { rebuild, streams, joining }),
      notes,
    }
    process.stdout.write(`${formatReport(report)}\n`)
    if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(report, null, 2)}\n`)
    return failures === 0 ? 0 : 1
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function whatIsMissing(name: string): string | null {
  const isPeer = name === 'emmett' || name === 'restate' || name === 'nats'
  if (isPeer && !existsSync(join(peers, 'node_modules')))
    return 'it is not installed: npm run bench -- --peers installs it'
  if (name === 'nats' && spawnSync('nats-server', ['--version']).status !== 0)
    return 'there is no nats-server: Debian has it in a package of that name'
  return name === 'postgres-store' || name === 'shared' || name === 'emmett' ? postgresIsMissing() : null
}

function isWanted(name: string): boolean {
  return !isInterrupted && (flags.only.length === 0 || flags.only.includes(name))
}

function installPeers(): void {
  const { status } = spawnSync('npm', ['ci', '--no-audit', '--no-fund', '--ignore-scripts'], {
    cwd: peers,
    stdio: ['ignore', 2, 2],
    shell: process.platform === 'win32',
  })
  if (status !== 0) throw new Error(`npm ci in ${peers} ended with ${status}`)
}

/** A part and what it starts are one process group: nothing of it outlives the bench. */
function runPartProcess<Result>(
  file: string,
  settings: BenchSettings,
  timeoutMs = partTimeoutMs,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [join(here, file), JSON.stringify(settings)], {
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
    })
    let output = ''
    let why = ''
    child.stdout.setEncoding('utf8').on('data', chunk => (output += chunk))
    const killGroup = (): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
      } catch (error) {
        // Nobody is left: as it should be.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    let lastResort: NodeJS.Timeout | undefined
    const stop = (reason: string): void => {
      why ||= reason
      child.kill('SIGTERM')
      lastResort ??= setTimeout(killGroup, cleanUpTimeoutMs)
    }
    const timer = setTimeout(() => stop(`not done in ${timeoutMs} ms`), timeoutMs)
    const interrupt = (): void => {
      isInterrupted = true
      stop('interrupted')
    }
    process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
    child.once('error', reject)
    child.once('close', (code, signal) => {
      clearTimeout(timer)
      clearTimeout(lastResort)
      process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
      killGroup()
      if (code === 0 && why === '') resolve(JSON.parse(output) as Result)
      else reject(new Error(why || `it ended with ${code ?? signal}; what it wrote is above`))
    })
  })
}
