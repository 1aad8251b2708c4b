// The result as people read it.
import Table from 'cli-table3'
import type { CheckResult } from './check.ts'
import type { CostsResult } from './costs.ts'
import type { Departure, FailoverResult } from './failover.ts'
import { type Figure, formatFigures } from './goals.ts'
import type { GrowthResult } from './growth.ts'
import type { HistoryResult } from './history.ts'
import type { JoiningResult, JoiningRound } from './joining.ts'
import type { MachineFacts } from './machine.ts'
import type { Measurement } from './measure.ts'
import type { OrdersResult } from './orders.ts'
import type { ProjectionResult } from './projection.ts'
import type { QueriesResult } from './queries.ts'
import type { Ratio } from './ratios.ts'
import type { RebuildResult } from './rebuild.ts'
import type { SqlEventsResult } from './sql-events.ts'
import type { StreamsResult } from './streams.ts'
import type { ThreadsResult } from './threads.ts'
import type { TimersResult } from './timers.ts'
import type { VisibilityResult } from './visibility.ts'
import type { WatchResult } from './watch.ts'

export interface BenchReport {
  readonly machine: MachineFacts
  readonly settings: {
    readonly durationMs: number
    readonly accounts: number
    readonly rounds: number
    readonly isQuick: boolean
  }
  readonly parts: readonly MeasuredPart[]
  readonly failover: FailoverResult | null
  readonly visibility: VisibilityResult | null
  readonly rebuild: RebuildResult | null
  readonly streams: StreamsResult | null
  readonly watch: WatchResult | null
  readonly queries: QueriesResult | null
  readonly timers: TimersResult | null
  readonly growth: GrowthResult | null
  readonly joining: JoiningResult | null
  readonly threads: ThreadsResult | null
  readonly projection: ProjectionResult | null
  readonly orders: OrdersResult | null
  readonly history: HistoryResult | null
  readonly costs: CostsResult | null
  readonly check: CheckResult | null
  readonly activities: readonly Figure[] | null
  readonly fanOut: readonly Figure[] | null
  readonly sqlEvents: SqlEventsResult | null
  readonly ratios: readonly Ratio[]
  /** What was not measured, or failed, and why. */
  readonly notes: readonly string[]
}

export interface MeasuredPart {
  readonly name: string
  /** Of each number in flight the round with the median rate. */
  readonly measurements: readonly Measurement[]
  readonly rounds: readonly (readonly Measurement[])[]
}

const plain = { style: { head: [], border: [] } }

export function formatReport(report: BenchReport): string {
  const {
    machine,
    settings,
    parts,
    failover,
    visibility,
    rebuild,
    streams,
    watch,
    queries,
    timers,
    growth,
    joining,
    threads,
    projection,
    orders,
    costs,
    check,
    activities,
    fanOut,
    sqlEvents,
    history,
    ratios,
    notes,
  } = report
  const heading =
    `${machine.date}: ${machine.cores} × ${machine.processor}, ${machine.system}, Node ${machine.node}, ` +
    `${machine.fsyncsPerSecond} fsyncs/s, load before the run ${machine.load.toFixed(1)}` +
    (settings.isQuick ? ' (--quick: too short to quote)' : '')
  const method =
    `accepted commands, durable (fsync on), ${settings.accounts} accounts, ${settings.durationMs / 1000} s each` +
    (settings.rounds === 1 ? '' : `, the median of ${settings.rounds} rounds`)
  const rates = new Table({
    ...plain,
    head: ['', 'in flight', 'per second', 'p50 ms', 'p99 ms'],
    colAligns: ['left', 'right', 'right', 'right', 'right'],
  })
  for (const { name, measurements } of parts) {
    measurements.forEach(({ inFlight, perSecond, p50Ms, p99Ms }, place) => {
      rates.push([
        place === 0 ? name : '',
        inFlight,
        Math.round(perSecond).toLocaleString('en'),
        milliseconds(p50Ms),
        milliseconds(p99Ms),
      ])
    })
  }
  const goals = new Table({
    ...plain,
    head: ['ratio', 'median', 'from', 'to', 'goal', ''],
    colAligns: ['left', 'right', 'right', 'right', 'right', 'left'],
  })
  for (const { name, value, values, goal } of ratios) {
    if (value === null) continue
    const shown = [value, Math.min(...values), Math.max(...values)].map(number => number.toFixed(2))
    goals.push([name, ...shown, goal.toString(), value >= goal ? 'reached' : 'missed'])
  }
  const stalls = failover === null ? [] : [formatStalls(failover)]
  const rebuilds = rebuild === null ? [] : [formatRebuild(rebuild)]
  return [
    ...(rates.length === 0 ? [heading] : [heading, method, rates.toString()]),
    ...stalls,
    ...(visibility === null ? [] : [formatVisibility(visibility)]),
    ...rebuilds,
    ...(streams === null ? [] : [formatStreams(streams)]),
    ...(watch === null ? [] : [formatWatch(watch)]),
    ...(queries === null ? [] : [formatQueries(queries)]),
    ...(projection === null ? [] : [formatProjection(projection)]),
    ...(orders === null ? [] : [formatOrders(orders)]),
    ...(history === null ? [] : [formatHistory(history)]),
    ...(costs === null ? [] : [formatCosts(costs)]),
    ...(check === null ? [] : [formatCheck(check)]),
    ...(activities === null ? [] : [formatFigures('activities', activities)]),
    ...(fanOut === null ? [] : [formatFigures('fan-out', fanOut)]),
    ...(sqlEvents === null ? [] : [formatSqlEvents(sqlEvents)]),
    ...(timers === null ? [] : [formatTimers(timers)]),
    ...(growth === null ? [] : [formatGrowth(growth)]),
    ...(joining === null ? [] : [formatJoining(joining)]),
    ...(threads === null ? [] : [formatThreads(threads)]),
    ...(goals.length === 0 ? [] : [goals.toString()]),
    ...notes.map(note => `note: ${note}`),
  ].join('\n')
}

const departures: readonly {
  readonly signal: Departure
  readonly name: string
  readonly goalMs?: number
}[] = [
  { signal: 'none', name: 'no node goes: what the machine alone does' },
  { signal: 'SIGKILL', name: 'the leader is killed (SIGKILL)', goalMs: 1000 },
  { signal: 'SIGSTOP', name: 'the leader is frozen (SIGSTOP)', goalMs: 3000 },
  { signal: 'SIGTERM', name: 'the leader is stopped (SIGTERM) and hands over', goalMs: 250 },
]

const formatVisibility = ({ perSecond, p50Ms, p99Ms, ordered, besideOrdered }: VisibilityResult): string =>
  `an event is in a query of another node ${milliseconds(p50Ms)} ms (p50) to ${milliseconds(p99Ms)} ms (p99) after its command was ` +
  `answered, at ${Math.round(perSecond)} commands per second on three nodes; goal: 10 and 25 ms\n` +
  `in one with \`order: 'cluster'\` ${milliseconds(ordered.p50Ms)} ms to ${milliseconds(ordered.p99Ms)} ms, at ${Math.round(ordered.perSecond)} per second; goal: 150 ms (p50)\n` +
  `in the first one, beside that, ${milliseconds(besideOrdered.p50Ms)} ms to ${milliseconds(besideOrdered.p99Ms)} ms, at ${Math.round(besideOrdered.perSecond)} per second`

function formatOrders({ rates, most }: OrdersResult): string {
  const table = new Table({
    ...plain,
    head: ['orders per second', 'processor time for each, ms'],
    colAligns: ['right', 'right'],
  })
  for (const { perSecond, cpuMsPerOrder } of [...rates, most])
    table.push([perSecond.toFixed(0), cpuMsPerOrder.toFixed(1)])
  return table.toString()
}

function formatProjection({ events, transactions, perSecond }: ProjectionResult): string {
  const table = new Table({
    ...plain,
    head: ['events projected into PostgreSQL', 'transactions', 'events per second (goal: 5,000)'],
    colAligns: ['right', 'right', 'right'],
  })
  table.push([events, transactions, Math.round(perSecond)].map(count => count.toLocaleString('en')))
  return table.toString()
}

function formatHistory({ histories }: HistoryResult): string {
  const table = new Table({
    ...plain,
    head: [
      'history',
      'events',
      'in',
      'bytes per event',
      'start, ms',
      'rebuild, s',
      'read, µs',
      'one aggregate, ms',
      'export, µs',
    ],
    colAligns: ['left', 'right', 'left', 'right', 'right', 'right', 'right', 'right', 'right'],
  })
  for (const { name, events, rows, blocks, packMicros } of histories) {
    for (const [where, costs] of [
      ['rows', rows],
      [packMicros === null ? 'blocks' : `blocks, packed in ${packMicros.toFixed(0)} µs each`, blocks],
    ] as const) {
      const { bytesPerEvent, startMs, rebuildMs, readMicros, aggregateMs, exportMicros } = costs
      table.push([
        ...(where === 'rows' ? [name, events.toLocaleString('en')] : ['', '']),
        ...[
          where,
          bytesPerEvent.toFixed(0),
          startMs.toFixed(0),
          (rebuildMs / 1000).toFixed(2),
          readMicros.toFixed(1),
        ],
        ...[aggregateMs.toFixed(1), exportMicros.toFixed(1)],
      ])
    }
  }
  return table.toString()
}

function formatCosts({ costs }: CostsResult): string {
  const table = new Table({
    ...plain,
    head: ['cost', 'size', '', 'size', ''],
    colAligns: ['left', 'right', 'right', 'right', 'right'],
  })
  const shown = (cost: number): string => cost.toLocaleString('en', { maximumSignificantDigits: 3 })
  for (const { what, unit, sizes } of costs)
    table.push([
      what,
      ...sizes.flatMap(({ size, cost }) => [size.toLocaleString('en'), `${shown(cost)} ${unit}`]),
    ])
  return table.toString()
}

/** A table whose rows compare a measurement with a baseline, and their ratio with an upper limit. */
function createRatioTable(title: string) {
  const table = new Table({
    ...plain,
    head: [title, 'baseline', 'measured', 'ratio', 'goal', ''],
    colAligns: ['left', 'right', 'right', 'right', 'right', 'left'],
  })
  const row = (what: string, baseline: number, measured: number, goal: number): void => {
    const ratio = measured / baseline
    table.push([
      what,
      baseline.toFixed(2),
      measured.toFixed(2),
      ratio.toFixed(2),
      `≤ ${goal}`,
      ratio <= goal ? 'reached' : 'missed',
    ])
  }
  return { table, row }
}

function formatSqlEvents({ events, sources }: SqlEventsResult): string {
  const { table, row } = createRatioTable(`sql --events on ${events.toLocaleString('en')} events`)
  for (const { source, exportSeconds, sqlSeconds, bytes, bytesForTenth } of sources) {
    row(`seconds from ${source}, against export`, exportSeconds, sqlSeconds, 2)
    row(`MB from ${source}, against a tenth of the events`, bytesForTenth / 1e6, bytes / 1e6, 1.5)
  }
  return table.toString()
}

function formatCheck({ orders, events, times, memory }: CheckResult): string {
  const { table, row } = createRatioTable(
    `check of ${orders.toLocaleString('en')} orders (${events.toLocaleString('en')} events)`,
  )
  for (const { source, exportSeconds, checkSeconds } of times)
    row(`seconds from ${source}, against export`, exportSeconds, checkSeconds, 4)
  const [short, long] = memory
  if (short !== undefined && long !== undefined) {
    const [from, to] = [short, long].map(one => one.eventsPerAggregate.toLocaleString('en'))
    row(`MB with ${to} events per aggregate, against ${from}`, short.bytes / 1e6, long.bytes / 1e6, 1.5)
  }
  return table.toString()
}

function formatRebuild({ events, queries }: RebuildResult): string {
  const table = new Table({
    ...plain,
    head: [
      `a read model of ${events.toLocaleString('en')} events`,
      'events per second',
      'seconds',
      'more memory, MB',
    ],
    colAligns: ['left', 'right', 'right', 'right'],
  })
  const titles = { counting: 'a function that counts', balances: 'a query that writes a row for each event' }
  for (const { name, perSecond, seconds, memoryBytesMore } of queries) {
    const memory = Math.round(memoryBytesMore / 1e6)
    table.push([titles[name], Math.round(perSecond).toLocaleString('en'), seconds.toFixed(1), memory])
  }
  return table.toString()
}

function formatWatch({ watchers, alone, watched, arrival, coresAlone, coresWatched }: WatchResult): string {
  const verdict = (valueMs: number, goalMs: number): string =>
    `${milliseconds(valueMs)} ms (goal: ${goalMs} ms, ${valueMs <= goalMs ? 'reached' : 'missed'})`
  return [
    `live queries: ${watchers} watchers of different accounts, ${Math.round(watched.perSecond)} commands per second, one node`,
    `  from sending a command to the changed answer: p50 ${milliseconds(arrival.p50Ms)} ms, p99 ${verdict(arrival.p99Ms, 250)}`,
    `  median command: ${milliseconds(alone.p50Ms)} ms without watchers, ${milliseconds(watched.p50Ms)} ms with them, a difference of ${verdict(watched.p50Ms - alone.p50Ms, 2)}`,
    `  cores of the node: ${coresAlone.toFixed(2)} without watchers, ${coresWatched.toFixed(2)} with them`,
  ].join('\n')
}

function formatStreams(found: StreamsResult): string {
  const table = new Table({
    ...plain,
    head: ['commands one after the other', 'p50 ms', 'p99 ms', 'events read per second'],
    colAligns: ['left', 'right', 'right', 'right'],
  })
  const rate = Math.round(found.replayedPerSecond).toLocaleString('en')
  const row = (name: string, { p50Ms, p99Ms }: Measurement, read: string) =>
    table.push([name, milliseconds(p50Ms), milliseconds(p99Ms), read])
  row('alone', found.alone, '')
  row(`beside a replay of ${found.events.toLocaleString('en')} events`, found.besideReplay, rate)
  const { followers, followedPerSecond, commandsPerSecond, cores, coresWithout } = found
  return (
    `${table.toString()}\n${followers} followers got ${Math.round(followedPerSecond)} of ${Math.round(commandsPerSecond)} events per second each; the node used ` +
    `${cores.toFixed(2)} cores, and ${coresWithout.toFixed(2)} for the same commands without followers`
  )
}

function formatQueries({ events, nodes }: QueriesResult): string {
  const table = new Table({
    ...plain,
    head: [
      `a node with ${events.toLocaleString('en')} events and small queries`,
      ...[
        'ready, s',
        'processor time, s',
        'memory, MB',
        'cores, idle',
        'commands per second',
        'cores',
        'memory, MB',
        'queries behind, ms',
      ],
    ],
    colAligns: ['left', ...Array.from({ length: 8 }, () => 'right' as const)],
  })
  for (const node of nodes) {
    const megabytes = (bytes: number): string => Math.round(bytes / 1e6).toLocaleString('en')
    table.push([
      `${node.queries}`,
      ...[node.readySeconds.toFixed(1), node.readyCpuSeconds.toFixed(1), megabytes(node.memoryBytes)],
      node.idleCores.toFixed(3),
      ...[Math.round(node.commandsPerSecond).toLocaleString('en'), node.busyCores.toFixed(2)],
      ...[megabytes(node.busyMemoryBytes), Math.round(node.behindMs)],
    ])
  }
  return table.toString()
}

function formatTimers({ nodes }: TimersResult): string {
  const table = new Table({
    ...plain,
    head: ['timers in a partition', 'ready, s', 'memory, MB', 'more set per second'],
    colAligns: ['right', 'right', 'right', 'right'],
  })
  for (const { timers, readySeconds, memoryBytes, setPerSecond } of nodes) {
    const row = [timers, Math.round(memoryBytes / 1e6), Math.round(setPerSecond)]
    const [count, memory, rate] = row.map(number => number.toLocaleString('en'))
    table.push([count, readySeconds.toFixed(1), memory, rate])
  }
  return table.toString()
}

function formatGrowth({ clusters, formed }: GrowthResult): string {
  const table = new Table({
    ...plain,
    head: [
      'nodes',
      'partitions',
      'placed, s',
      'processor time, s',
      'cores of a node, idle',
      'its writes per second',
      'its memory, MB',
    ],
    colAligns: Array.from({ length: 7 }, () => 'right' as const),
  })
  for (const one of clusters) {
    const { nodes, partitions, placedSeconds, placedCpuSeconds, idleCores, memoryBytes } = one
    const writes = one.idleWritesPerSecond?.toFixed(1) ?? '–'
    table.push([
      ...[nodes, partitions.toLocaleString('en'), placedSeconds.toFixed(1), placedCpuSeconds.toFixed(1)],
      ...[idleCores.toFixed(3), writes, Math.round(memoryBytes / 1e6)],
    ])
  }
  const times = formed.map(({ nodes, virtualSeconds }) => `${nodes} nodes in ${virtualSeconds.toFixed(1)} s`)
  return `${table.toString()}\nin simulated time, a cluster forms of ${times.join(', and of ')}`
}

function formatJoining({ events, rounds }: JoiningResult): string {
  const table = new Table({
    ...plain,
    head: [
      `two nodes join one with ${events.toLocaleString('en')} events`,
      ...['in their places, s', 'commands per second', 'p50 ms', 'p99 ms', 'longest, ms'],
    ],
    colAligns: ['left', ...Array.from({ length: 5 }, () => 'right' as const)],
  })
  const row = (
    name: string,
    placed: string,
    { perSecond, p50Ms, p99Ms, longestMs }: JoiningRound['atRest'],
  ) =>
    table.push([
      name,
      placed,
      Math.round(perSecond).toLocaleString('en'),
      ...[p50Ms, p99Ms, longestMs].map(milliseconds),
    ])
  for (const [place, { placedSeconds, whileJoining, atRest }] of rounds.entries()) {
    row(`round ${place + 1}: while they join`, placedSeconds.toFixed(0), whileJoining)
    row('the same nodes at rest', '', atRest)
  }
  return table.toString()
}

function formatThreads({ cores, runs }: ThreadsResult): string {
  const table = new Table({
    ...plain,
    head: [
      `partitions of one node, ${cores} cores`,
      ...['in flight', 'per second', 'p50 ms', 'processor time for a command, µs', 'of the main thread, µs'],
    ],
    colAligns: ['left', ...Array.from({ length: 5 }, () => 'right' as const)],
  })
  for (const { threads, databases, measurements } of runs) {
    const place =
      threads === 1
        ? 'on a thread'
        : `on ${threads} threads, ${databases === 'one' ? 'one database' : 'a database each'}`
    measurements.forEach(({ inFlight, perSecond, p50Ms, cpuMicros, mainMicros }, row) => {
      table.push([
        row > 0 ? '' : threads === 0 ? 'on the main thread' : place,
        ...[inFlight, Math.round(perSecond).toLocaleString('en'), milliseconds(p50Ms)],
        ...[cpuMicros.toFixed(0), mainMicros.toFixed(0)],
      ])
    })
  }
  return table.toString()
}

function formatStalls(failover: FailoverResult): string {
  const table = new Table({
    ...plain,
    head: ['longest stall of writes when', 'p50 ms', 'p99 ms', 'max ms', 'samples', 'goal of p99', ''],
    colAligns: ['left', 'right', 'right', 'right', 'right', 'right', 'left'],
  })
  for (const { signal, name, goalMs } of departures) {
    const { p50Ms, p99Ms, maxMs, samples } = failover[signal]
    const goal = goalMs === undefined ? ['', ''] : [`< ${goalMs}`, p99Ms < goalMs ? 'reached' : 'missed']
    table.push([name, ...[p50Ms, p99Ms, maxMs].map(milliseconds), samples, ...goal])
  }
  return table.toString()
}

const milliseconds = (value: number): string => value.toFixed(value < 10 ? 2 : 1)
