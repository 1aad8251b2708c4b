// The door of the simulator: one seed, everything else may be left out.

import { copyLimits } from '../cluster/copying.ts'
import type { AnyAggregate } from '../core/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import { assertNodeVersion } from '../platform/version.ts'
import type { AnyHandler } from '../readers/handler/define-handler.ts'
import type { AnyProcess } from '../readers/process/define-process.ts'
import type { AnyQuery } from '../readers/query/define-query.ts'
import {
  addEverywhere,
  addLoadAndQuery,
  clerk,
  counter,
  echo,
  member,
  newest,
  takeNames,
  tally,
  totals,
  witness,
} from './default-setup.ts'
import { billing, book, current, daybook, endAndCarry, keeper, porter, ticket } from './ending-setup.ts'
import { confide, person } from './erasure-setup.ts'
import { type ArchiveOptions, drawArchivePlan } from './simulator/archive/archive-plan.ts'
import { customer, withCustomers } from './simulator/archive/customers.ts'
import type { SimulatedClient } from './simulator/client.ts'
import type { GrowthStep } from './simulator/growth.ts'
import type { Invariant } from './simulator/invariant.ts'
import { type FaultKind, faultKinds } from './simulator/nemesis.ts'
import { createDice, type Dice } from './simulator/seeded-random.ts'
import { runSimulation } from './simulator/simulation.ts'
import type { SimulationInit, SimulationPlan, SimulationReport } from './simulator/simulation-plan.ts'
import type { TakenBackup } from './simulator/taken-backup.ts'

/** What `simulate` takes. Everything but the seed may be left out. */
export interface SimulateOptions {
  /** A whole number. The same seed and the same code: the same run. */
  readonly seed: number
  /** Yours; counters that the simulator brings along when left out. */
  readonly aggregates?: readonly AnyAggregate[]
  readonly queries?: readonly AnyQuery[]
  readonly handlers?: readonly AnyHandler[]
  readonly processes?: readonly AnyProcess[]
  /** Called by every client again and again while things break. */
  readonly workload?: (client: SimulatedClient) => Promise<void>
  /** Asked after every command that is committed, and when all is over. */
  readonly invariants?: readonly Invariant[]
  /** Nodes at the beginning. 3 to 6, as the seed wants it, when left out. */
  readonly nodes?: number
  /** Data partitions. A few, as the seed wants it, when left out. */
  readonly partitions?: number
  /** Voters per partition. 3 or 5, as the seed wants it, when left out. */
  readonly replicas?: number
  /** Clients at the same time. 4 when left out. */
  readonly clients?: number
  /** Seconds of virtual time in which things break. As the seed wants it when left out. */
  readonly seconds?: number
  /** The handler and the process that the simulator brings along run too. In some seeds when left out. */
  readonly reacts?: boolean
  /** Clients also give names to members, which are unique in the cluster. In some seeds when left out. */
  readonly claims?: boolean
  /**
   * So many of the first nodes form the cluster, as `glyn-node start --expect` does, while things break; at most half of them could be
   * missing. Null: the first one forms it alone. As the seed wants it when left out.
   */
  readonly expect?: number | null
  /**
   * What the cluster becomes before things break, one after the other, while clients use it: `[{ nodes: 5 }, { nodes: 3, replicas: 1 }]`.
   * In some seeds when left out, unless `nodes` or `faults` are given.
   */
  readonly growth?: readonly GrowthStep[]
  /** Before things break, the disk of one node is slow for a minute: others must lead meanwhile. In some seeds when left out. */
  readonly slowDisk?: boolean
  /**
   * Backups are made while things break. The last one that ends at a restore point is restored into another cluster, in which all has to go
   * on: also your invariants, though what your clients did by several commands may be cut in two. In some seeds when left out.
   */
  readonly restores?: boolean
  /** A query that sees all events in one order runs, too: with `order: 'cluster'`. In some seeds when left out. */
  readonly ordered?: boolean
  /**
   * Tickets end, books are closed, and instances of a process go, beside the counters. In some seeds when left out, and nothing else is given. Your own
   * `ends`, `carry` and `keepFor` count without it: what is kept for 10 s or less has to go in the end.
   */
  readonly ends?: boolean
  /** Workers of named consumers read all events, and fail at some of them. If only the seed is given, it decides. */
  readonly consumers?: boolean
  /** Clients also write personal data, and subjects are forgotten during the faults. Ignored with your own `aggregates`. If only the seed is given, it decides. */
  readonly forgets?: boolean
  /** While clients work, wall clocks jump by seconds, hours and years. In some seeds with `ordered` when left out. */
  readonly clockJumps?: boolean
  /**
   * The nodes begin at the level of the release before the order of all events, without queries that ask for it, and are upgraded one by
   * one while clients work. In some seeds with `ordered` when left out.
   */
  readonly upgrades?: boolean
  /** Where all events have one order, a partition stands still for some seconds: the others must go on. In some seeds when left out. */
  readonly standstill?: boolean
  /**
   * The nodes run with an archive and a key copy, which fail too. Clients also register customers with encrypted events, and an operator
   * forgets some of them. The seed chooses what is left out of `{}`. `restores` then restores from the archive. Default: no archive.
   */
  readonly archive?: ArchiveOptions
  /** What may break. A mix that the seed chooses when left out; none: nothing. */
  readonly faults?: readonly FaultKind[]
  /** Told of everything that happens, a line at a time. */
  readonly onLine?: (line: string) => void
}

/** What came of one seed. */
export interface SimulateReport extends SimulationReport {
  readonly seed: number
  /** What the seed and the options came to. */
  readonly plan: SimulationPlan
}

/** What the seed makes of the options. */
export function planOf(options: SimulateOptions): SimulationPlan {
  return drawPlan(options, createDice(options.seed).apart('plan'))
}

/**
 * Runs one seed: a cluster is formed, things break while the clients work, all is healed, and everything must come right
 * again. Resolves with what was found; never rejects for what the code under test does. Throws INVALID_ARGUMENT.
 */
export async function simulate(options: SimulateOptions): Promise<SimulateReport> {
  assertNodeVersion()
  const { seed } = options
  checkOptions(options)
  const plan = planOf(options)
  const init: SimulationInit = {
    plan,
    dice: createDice(seed),
    aggregates: options.aggregates ?? [
      counter,
      ...(plan.reacts ? [tally] : []),
      ...(plan.claims ? [member] : []),
      ...(plan.ends ? [ticket, book, daybook] : []),
      ...(plan.forgets ? [person] : []),
    ],
    queries: options.queries ?? (options.aggregates === undefined ? queriesOf(plan) : []),
    agreeing: plan.ends && options.queries === undefined ? [current.name] : [],
    // A cluster without a history knows no former names.
    handlers: options.handlers?.map(withoutFormerName) ?? [
      ...(plan.reacts ? [witness, clerk] : []),
      ...(plan.ends ? [porter, keeper] : []),
    ],
    processes: options.processes?.map(withoutFormerName) ?? [
      ...(plan.reacts ? [echo] : []),
      ...(plan.ends ? [billing] : []),
    ],
    workload: options.workload ?? workloadOf(plan),
    invariants: options.invariants ?? [],
    onLine: options.onLine,
  }
  const { backup, ...report } = await runSimulation(plan.archive === null ? init : withArchive(init))
  if (!report.ok || backup === null) return { seed, plan, ...report, restored: 0 }
  const after = await runRestored(plan.archive === null ? init : withArchive(init), backup)
  return { seed, plan, ...report, ...after, restored: backup.entries.length }
}

const withArchive = (init: SimulationInit): SimulationInit => ({
  ...init,
  aggregates: [...init.aggregates, customer],
  workload: withCustomers(init.workload),
})

function queriesOf({ ordered, ends }: SimulationPlan): readonly AnyQuery[] {
  const others = ordered ? [newest] : []
  if (!ends) return [totals, ...others]
  return [{ ...totals, needsEnded: false }, ...others, ordered ? { ...current, order: 'cluster' } : current]
}

function workloadOf({ claims, ordered, ends, forgets }: SimulationPlan): SimulationInit['workload'] {
  const adding = ordered ? addEverywhere : addLoadAndQuery
  const others = claims ? takeNames : adding
  return client => {
    if (forgets && client.dice.chance(0.5)) return confide(client)
    return ends && client.dice.chance(0.7) ? endAndCarry(client) : others(client)
  }
}

/** Where a cluster is restored, this is enough to see whether it is as it was. */
const restoredSeconds = 2

async function runRestored(
  init: SimulationInit,
  restored: TakenBackup,
): Promise<Pick<SimulateReport, 'ok' | 'violation' | 'story' | 'traceHash'>> {
  const { plan, onLine } = init
  onLine?.('another cluster begins with the last backup')
  const nodes = Math.min(3, plan.nodes)
  const { ok, violation, story, traceHash } = await runSimulation({
    ...init,
    dice: createDice(plan.seed).apart('restored'),
    plan: {
      ...plan,
      nodes,
      queryNodes: 0,
      nodesMax: nodes + 1,
      expect: null,
      growth: [],
      slowDisk: false,
      upgrades: false,
      standstill: false,
      restores: false,
      archive: plan.archive && { ...plan.archive, keyHang: 'none', ending: 'none' },
      faultsMs: restoredSeconds * 1000,
    },
    restored,
  })
  return { ok, story, traceHash, violation: violation === null ? null : `after a restore: ${violation}` }
}

/** Throws INVALID_ARGUMENT that names the option. */
function checkOptions(options: SimulateOptions): void {
  const refuse = (name: string, value: unknown, allowed: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `simulate: ${name} is ${String(value)}; allowed: ${allowed}`)
  }
  if (!Number.isSafeInteger(options.seed)) refuse('seed', options.seed, 'a whole number')
  for (const name of ['nodes', 'partitions', 'replicas', 'clients'] as const) {
    const value = options[name]
    if (value !== undefined && !(Number.isSafeInteger(value) && value > 0))
      refuse(name, value, 'a whole number above 0')
  }
  if (options.seconds !== undefined && !(options.seconds >= 0))
    refuse('seconds', options.seconds, '0 or more')
  if (typeof options.expect === 'number' && !(Number.isSafeInteger(options.expect) && options.expect > 0))
    refuse('expect', options.expect, 'a whole number above 0, or null')
  for (const { nodes, replicas = 1 } of options.growth ?? []) {
    for (const [name, value] of Object.entries({ nodes, replicas }))
      if (!(Number.isSafeInteger(value) && value > 0))
        refuse(`${name} of growth`, value, 'a whole number above 0')
  }
  for (const kind of options.faults ?? []) {
    if (!faultKinds.includes(kind)) refuse('a fault', kind, faultKinds.join(', '))
  }
  for (const name of ['clockJumps', 'upgrades'] as const)
    if (options.archive !== undefined && options[name] === true)
      refuse(name, true, 'false, together with archive')
  if (options.aggregates !== undefined && options.workload === undefined)
    refuse('workload', 'missing', 'a function, because the one that comes along is for aggregates that do')
}

function drawPlan(options: SimulateOptions, dice: Dice): SimulationPlan {
  const tickMs = dice.pick([20, 50, 100])
  const queryNodes = options.nodes === undefined && dice.chance(0.25) ? 1 : 0
  const nodes = options.nodes ?? dice.pick([3, 3, 3, 4, 5]) + queryNodes
  const founders = nodes - queryNodes
  const replicas = options.replicas ?? (nodes - queryNodes >= 5 && dice.chance(0.5) ? 5 : 3)
  // Some kinds of faults are left out of every seed: rare combinations need room.
  const drawn = faultKinds.filter(kind =>
    // By itself, so that every other seed is what it was.
    kind === 'lost-link' ? dice.apart(kind).chance(0.3) : dice.chance(0.6),
  )
  const kinds = options.faults ?? drawn
  const isFree = options.nodes === undefined && options.faults === undefined
  const plan = {
    seed: options.seed,
    nodes,
    queryNodes,
    nodesMax: nodes + 2,
    partitions: options.partitions ?? dice.integer(1, 3),
    replicas,
    clients: options.clients ?? 4,
    readers: 2,
    faultsMs: options.seconds === undefined ? dice.integer(4, 15) * 1000 : options.seconds * 1000,
    paceMs: dice.pick([150, 400, 1000]),
    kinds,
    archive:
      options.archive === undefined ? null : drawArchivePlan(options.archive, kinds, dice.apart('archive')),
    crashElected: kinds.includes('crash') ? dice.pick([0, 0, 0.3]) : 0,
    timing: { tickMs, electionTicks: dice.pick([5, 8]), heartbeatTicks: 1 },
    clockDriftMax: dice.pick([0, 0.001, 0.05]),
    actorsMax: dice.pick([1, 2, 100]),
    reacts: options.reacts ?? (options.aggregates === undefined && dice.chance(0.3)),
    expect:
      options.expect === undefined ? (dice.chance(0.3) ? fewest(founders, dice) : null) : options.expect,
    claims: options.claims ?? (options.aggregates === undefined && dice.chance(0.2)),
    growth: options.growth ?? (isFree ? drawGrowth({ nodes: founders, replicas }, dice.apart('growth')) : []),
    caughtUpEntriesMax: dice.apart('catching up').pick([1000, 30, 3]),
    copyLimits: dice
      .apart('copies')
      .pick([copyLimits, { groupsMax: 1, entriesMax: 0 }, { groupsMax: 2, entriesMax: 20 }]),
    slowDisk: options.slowDisk ?? (isFree && dice.apart('slow disk').chance(0.02)),
    ordered: options.ordered ?? (options.aggregates === undefined && dice.apart('order').chance(0.25)),
    ends:
      options.aggregates === undefined &&
      (options.ends ?? (isUpToSeed(options) && dice.apart('what goes').chance(0.1))),
    consumers: options.consumers ?? (isUpToSeed(options) && dice.apart('consumers').chance(0.25)),
    forgets:
      options.aggregates === undefined &&
      (options.forgets ?? (isUpToSeed(options) && dice.apart('forgetting').chance(0.25))),
    restores: options.restores ?? (options.aggregates === undefined && dice.chance(0.3)),
  }
  return { ...plan, ...drawForOrder(options, { ...plan, isFree }, dice.apart('what disturbs the order')) }
}

const isUpToSeed = (options: SimulateOptions): boolean =>
  Object.keys(options).every(name => name === 'seed' || name === 'onLine')

function drawForOrder(
  options: SimulateOptions,
  plan: Pick<SimulationPlan, 'ordered' | 'reacts' | 'claims' | 'ends' | 'consumers'> & {
    readonly isFree: boolean
  },
  dice: Dice,
): Pick<SimulationPlan, 'clockJumps' | 'upgrades' | 'standstill' | 'restorePoints'> {
  const { aggregates, handlers, processes, workload, invariants } = options
  const isOurs =
    plan.ordered && [aggregates, handlers, processes, workload, invariants].every(one => one === undefined)
  const draw = (name: 'clockJumps' | 'upgrades' | 'standstill'): boolean =>
    options[name] ?? (isOurs && plan.isFree && options.archive === undefined && dice.apart(name).chance(0.3))
  return {
    clockJumps: draw('clockJumps'),
    upgrades: draw('upgrades'),
    standstill: draw('standstill'),
    // Reactions and unique values need them.
    restorePoints: !isOurs || plan.reacts || plan.claims || plan.ends || plan.consumers || dice.chance(0.3),
  }
}

/** In some seeds: another size, and back. */
function drawGrowth(first: Required<GrowthStep>, dice: Dice): readonly GrowthStep[] {
  if (!dice.chance(0.2)) return []
  return [{ nodes: dice.integer(1, 5), replicas: dice.pick([1, 3, 5]) }, first]
}

/** So many that the others are too few for a second cluster. */
const fewest = (founders: number, dice: Dice): number => dice.integer(Math.floor(founders / 2) + 1, founders)

const withoutFormerName = <Definition extends AnyHandler | AnyProcess>(
  definition: Definition,
): Definition => {
  const { formerly: _, ...rest } = definition
  return rest as Definition
}
