// `simulate` with the scenarios that test this project's own nodes. Each is off by default, unless the seed decides.

import { GlynError, hasCode } from '../../../src/core/errors.ts'
import { totals } from '../../../src/testing/default-setup.ts'
import {
  type Additions,
  drawExpect,
  planOf as drawPlan,
  drawRestores,
  type SimulateOptions,
  type SimulateReport,
  simulate as simulatePlan,
} from '../../../src/testing/simulate.ts'
import { simulateFields } from '../../../src/testing/simulate-fields.ts'
import type { OperatorInit } from '../../../src/testing/simulator/clients/operator.ts'
import type { Scenario } from '../../../src/testing/simulator/scenario.ts'
import type { Simulation } from '../../../src/testing/simulator/simulation.ts'
import type {
  GrowthStep,
  SimulationInit,
  SimulationPlan,
} from '../../../src/testing/simulator/simulation-plan.ts'
import { backupWithoutPoint } from './backup-without-point.ts'
import { claimReleases } from './claim-releases.ts'
import { startClockJumps } from './clock-jumps.ts'
import { addEverywhere, clerk, echo, member, newest, takeNames, tally, witness } from './counter-variants.ts'
import { createOrderDisturbances } from './disturb-order.ts'
import { billing, book, current, daybook, endAndCarry, keeper, porter, ticket } from './ending-setup.ts'
import { confide, person } from './erasure-setup.ts'
import { OrderReader, slowReads } from './feed-readers.ts'
import { forgetSubjects } from './forget-subjects.ts'
import { marker } from './forked-readers.ts'
import { healing } from './healing.ts'
import { limitBandwidth } from './limit-bandwidth.ts'
import { loseQuorum } from './lose-quorum.ts'
import { natLayout } from './nat-layout.ts'
import { switchPlacement } from './placement-switches.ts'
import { createProcessPauses } from './process-pauses.ts'
import { replacement } from './replacement.ts'
import { startRoutingWatch } from './routing-watch.ts'
import { setBack } from './set-back.ts'
import { createSimulatedConsumers } from './simulated-consumers.ts'
import {
  lastAnswerMsMax,
  type SimulatedWatches,
  startSimulatedWatches,
  withCheckpointReport,
} from './simulated-watches.ts'
import { slowDisk } from './slow-disk.ts'

/** The scenario of one world. It lasts for the whole seed, including a restored cluster. */
export interface WorldScenario extends Scenario, Pick<SimulationInit, 'limits'> {
  /** Called before the nodes of each cluster start. */
  begin(run: Simulation['run'], checks: Simulation['checks'], cluster: Simulation['cluster']): void
}

export interface InternalOptions extends SimulateOptions {
  readonly scenario?: WorldScenario
  /** Also runs the built-in event handlers and process manager. If omitted, the seed decides. */
  readonly reacts?: boolean
  /** Clients also claim member names, which must be unique in the cluster. If omitted, the seed decides. */
  readonly claims?: boolean
  /**
   * The number of initial nodes that form the cluster together under faults, as with `glyn-node start --expect`. Use
   * more than half of the nodes. With null, the first node forms the cluster alone. If omitted, the seed decides.
   */
  readonly expect?: number | null
  /**
   * The sizes that the cluster takes in turn, under load and before the fault phase: `[{ nodes: 5 }, { nodes: 3,
   * replicas: 1 }]`. If omitted, the seed decides, unless `nodes` or `faults` is set.
   */
  readonly growth?: readonly GrowthStep[]
  /**
   * Before the fault phase, the disk of one node is slow for a minute, and other nodes must take over its leaderships.
   * If omitted, the seed decides.
   */
  readonly slowDisk?: boolean
  /** Also runs a query that reads events in global order (`order: 'cluster'`). If omitted, the seed decides. */
  readonly ordered?: boolean
  /**
   * Some reads of events take longer than later ones, and subscribers reconnect to their node several times a second.
   * Defaults to false.
   */
  readonly slowReads?: boolean
  /**
   * Starts without `claims`, and deploys it during the faults, with rollbacks and an edit outside that function. Once the
   * last pass has ended, no command may take a value that is held, and `status` must name all that are shared. It excludes
   * `restores`.
   */
  readonly claimReleases?: boolean
  /**
   * Before the fault phase, a node that is down is replaced. A second node dies at one step of the move, and the old one
   * returns. The death of the replacement must not cost a quorum.
   */
  readonly replacement?: boolean
  /** During the fault phase, the links of one node or of all nodes carry at most this much in each direction. 1 Mbit/s is 125,000. */
  readonly bytesPerSecond?: number
  /**
   * At the end, all nodes but one are lost, and the survivor is recovered as by `glyn-node recover`. With `archive`, the
   * survivor has missed a `forget`, which must still hold. With `watches`, subscriptions and a watch stay connected through
   * the recovery and a later restore. Invariants are not checked after the recovery, because it loses commands. It needs at
   * least three voters.
   */
  readonly recovers?: boolean
  /**
   * An operator pauses the process managers during the faults, and resumes them later. They must receive no new event and
   * fire no timer meanwhile.
   */
  readonly pauses?: boolean
  /** Two instances of `project` copy all events into a database that fails at times. */
  readonly projections?: boolean
  /** Clients watch each query through the faults, and move between the nodes. */
  readonly watches?: boolean
  /**
   * Reloads aggregates and replaces query versions during the faults, and checks that no query counts an event as done
   * before it has handled it.
   */
  readonly reloads?: boolean
  /** Switches the setting `placement` every few seconds during the faults. It excludes `upgrades`. */
  readonly switchesPlacement?: boolean
  /**
   * Adds two faults of 15 s, which cause late entries, and lets the nodes rebuild the queries afterwards. On each node
   * that stores the whole history, every read model in the causal order must then come to equal a replay.
   */
  readonly heals?: boolean
  /** Puts most nodes behind NAT routers, so that members relay their connections. The first node stays reachable. */
  readonly nat?: boolean
  /**
   * Also runs built-in aggregates and a process manager whose events are removed: tickets that end, books that are
   * carried forward, and finished instances. If the seed is the only option, it decides.
   *
   * An application's own `ends`, `carry` and `keepFor` are checked without this option: events that are kept for 10 s or less must
   * be removed by the end of the run.
   */
  readonly ends?: boolean
  /**
   * Workers of named consumers read all events, and fail at some of them. If the seed is the only option, it decides.
   */
  readonly consumers?: boolean
  /**
   * Clients also write personal data, and subjects are forgotten during the faults. Ignored with your own `aggregates`.
   * If the seed is the only option, it decides.
   */
  readonly forgets?: boolean
  /**
   * In a cluster with global order, one partition stalls for some seconds, and the others must keep making progress. If
   * omitted, the seed decides.
   */
  readonly standstill?: boolean
  /** Wall clocks jump by seconds, hours and years under load. If omitted, it is enabled in some seeds with `ordered`. */
  readonly clockJumps?: boolean
  /**
   * Restarts the nodes one after another under load, as a rolling upgrade does. If omitted, it is enabled in some seeds
   * with `ordered`.
   */
  readonly upgrades?: boolean
}

type Choices = Readonly<
  Record<
    'reacts' | 'claims' | 'slowDisk' | 'ends' | 'consumers' | 'forgets' | 'standstill' | 'restorePoints',
    boolean
  >
>
/** The plan of a seed, with the scenarios that it has chosen. */
type Plan = SimulationPlan & Choices

/** What the scenarios did before any restore. */
interface Counts {
  /** The number of events that named consumers and the projection handled. */
  consumed(): number
  /** The number of subjects that were forgotten. */
  forgotten(): number
}

export async function simulate(
  options: InternalOptions,
): Promise<SimulateReport & Record<keyof Counts, number>> {
  checkOptions(options)
  const counts: Counts = { consumed: () => 0, forgotten: () => 0 }
  const report = await simulatePlan(publicPartOf(options), {
    choose: chooseFor(options),
    extend: init => extend(init, options),
    scenariosOf: simulation => [
      ...scenariosOf(simulation, options, simulation.run.init.restored === undefined ? counts : {}),
    ],
  })
  return { ...report, consumed: counts.consumed(), forgotten: counts.forgotten() }
}

export const planOf = (options: InternalOptions): Plan =>
  drawPlan(options, { choose: chooseFor(options) }) as Plan

const publicPartOf = (options: InternalOptions): SimulateOptions => ({
  ...Object.fromEntries(Object.entries(options).filter(([name]) => name in simulateFields)),
  seed: options.seed,
})

/** The draws from `dice` itself keep their order, because the seeds that once failed depend on it. */
const chooseFor =
  (options: InternalOptions): NonNullable<Additions['choose']> =>
  (dice, founders) => {
    const { aggregates, handlers, processes, workload, invariants, archive, growth } = options
    const isBuiltIn = aggregates === undefined
    const reacts = options.reacts ?? (isBuiltIn && dice.chance(0.3))
    const expect = options.expect === undefined ? drawExpect(founders, dice) : options.expect
    const claims = options.claims ?? (isBuiltIn && dice.chance(0.2))
    const restores = drawRestores(options, dice)

    const isFree = options.nodes === undefined && options.faults === undefined
    const isRaft = (options.engine ?? 'raft') === 'raft'
    const hasOnlySeed = Object.keys(options).every(name => ['seed', 'onLine', 'engine'].includes(name))
    const ordered = options.ordered ?? (isBuiltIn && dice.apart('order').chance(0.25))
    const ends = isBuiltIn && (options.ends ?? (hasOnlySeed && dice.apart('what goes').chance(0.1)))
    const consumers = options.consumers ?? (hasOnlySeed && dice.apart('consumers').chance(0.25))
    const testsOrder =
      ordered && [aggregates, handlers, processes, workload, invariants].every(one => one === undefined)
    const disturbing = dice.apart('what disturbs the order')
    const draw = (name: 'clockJumps' | 'upgrades' | 'standstill'): boolean =>
      options[name] ?? (testsOrder && isFree && archive === undefined && disturbing.apart(name).chance(0.3))
    return {
      reacts,
      expect,
      claims,
      restores,
      ordered,
      ends,
      consumers,
      forgets: isBuiltIn && (options.forgets ?? (hasOnlySeed && dice.apart('forgetting').chance(0.25))),
      slowDisk: options.slowDisk ?? (isFree && dice.apart('slow disk').chance(0.02)),
      heals: options.heals ?? false,
      slowReads: options.slowReads ?? false,
      clockJumps: draw('clockJumps'),
      upgrades: isRaft && !options.switchesPlacement && draw('upgrades'),
      standstill: isRaft && draw('standstill'),
      // Reactions and unique values need restore points.
      restorePoints: !testsOrder || reacts || claims || ends || consumers || disturbing.chance(0.3),
      ...(growth !== undefined && { growth }),
    }
  }

/** Adds to each part of the built-in application that the options have not replaced. */
function extend(init: SimulationInit, options: InternalOptions): SimulationInit {
  const { reacts, claims, ordered, ends, forgets } = init.plan as Plan
  const adding = ordered ? addEverywhere : init.workload
  const others = claims ? takeNames : adding
  const workload: SimulationInit['workload'] = client => {
    if (forgets && client.dice.chance(0.5)) return confide(client)
    return ends && client.dice.chance(0.7) ? endAndCarry(client) : others(client)
  }
  const aggregates = [
    ...init.aggregates,
    ...(reacts ? [tally] : []),
    ...(claims ? [member] : []),
    ...(ends ? [ticket, book, daybook] : []),
    ...(forgets ? [person] : []),
  ]
  return {
    ...init,
    limits: options.scenario?.limits,
    aggregates: [
      ...(options.aggregates ?? aggregates),
      ...(options.recovers && options.watches ? [marker] : []),
    ],
    ...(options.queries === undefined &&
      options.aggregates === undefined && {
        queries: queriesOf(init.plan as Plan),
      }),
    ...(options.handlers === undefined && {
      handlers: [...(reacts ? [witness, clerk] : []), ...(ends ? [porter, keeper] : [])],
    }),
    ...(options.processes === undefined && {
      processes: [...(reacts ? [echo] : []), ...(ends ? [billing] : [])],
    }),
    workload: options.workload ?? workload,
  }
}

function queriesOf({ ordered, ends }: Plan): SimulationInit['queries'] {
  const others = ordered ? [newest] : []
  if (!ends) return [totals, ...others]
  return [{ ...totals, needsEnded: false }, ...others, ordered ? { ...current, order: 'cluster' } : current]
}

function checkOptions(options: InternalOptions): void {
  const refuse = (name: keyof InternalOptions, allowed: string): never => {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `simulate: ${name} is ${JSON.stringify(options[name])}; allowed: ${allowed}`,
    )
  }
  const { bytesPerSecond, expect, growth = [], engine = 'raft' } = options
  const isCount = (value: number | null | undefined): boolean =>
    Number.isSafeInteger(value ?? 1) && (value ?? 1) > 0
  if (!isCount(bytesPerSecond)) refuse('bytesPerSecond', 'a whole number above 0')
  if (!isCount(expect)) refuse('expect', 'a whole number above 0, or null')
  if (!growth.every(({ nodes, replicas }) => isCount(nodes) && isCount(replicas)))
    refuse('growth', 'whole numbers above 0')
  if (engine !== 'raft' && growth.some(({ replicas }) => replicas !== undefined))
    refuse('growth', "replicas only together with engine: 'raft'")
  if (options.switchesPlacement && options.upgrades)
    refuse('upgrades', 'false, together with switchesPlacement')
  if (options.claimReleases && options.restores !== false)
    refuse('restores', 'false, together with claimReleases')
  for (const name of ['clockJumps', 'upgrades'] as const)
    if (options[name] && options.archive !== undefined) refuse(name, 'false, together with archive')
  for (const name of ['recovers', 'upgrades', 'standstill', 'replacement', 'switchesPlacement'] as const)
    if (options[name] && engine !== 'raft') refuse(name, "it only together with engine: 'raft'")
}

/** Each step of a run calls the scenarios in this order. */
function* scenariosOf(
  simulation: Simulation,
  options: InternalOptions,
  counts: Partial<Counts>,
): Generator<Scenario> {
  const { run, checks, cluster } = simulation
  const plan = run.init.plan as Plan
  const isFirstCluster = run.init.restored === undefined
  if (plan.ordered)
    cluster.readers.push(new OrderReader(simulation, 'start'), new OrderReader(simulation, 'middle'))
  if (plan.slowReads) yield slowReads()
  if (options.bytesPerSecond !== undefined) yield limitBandwidth(simulation, options.bytesPerSecond)
  if (!plan.restorePoints) yield { backUp: backupWithoutPoint }
  const token = run.init.restored?.orderToken
  if (typeof token === 'string') yield refuseToken(simulation, token)
  if (plan.ends && options.queries === undefined) yield compareRows(simulation, current.name)
  if (plan.consumers || options.projections) yield consumers(simulation, options, counts)
  if (plan.clockJumps) yield clockJumps(simulation)
  if (isFirstCluster) yield disturbOrder(simulation, plan)
  if (plan.slowDisk && isFirstCluster) yield slowDisk(simulation)
  if (options.switchesPlacement) yield switchPlacement(simulation)
  if (options.claimReleases) yield claimReleases(simulation)
  if (options.pauses) yield pauses(simulation)
  if (options.scenario !== undefined) {
    options.scenario.begin(run, checks, cluster)
    yield options.scenario
  }
  if (options.nat) yield natLayout(simulation)
  if (options.replacement && isFirstCluster) yield replacement(simulation)
  if (options.heals) yield healing(simulation)
  if (options.reloads) yield reloads(simulation)
  if (options.watches) yield watches(simulation)
  if (plan.forgets) {
    const forgetting = forgetSubjects(simulation, operatorOf(simulation))
    counts.forgotten = forgetting.forgottenCount
    yield forgetting
  }
  if (options.recovers && isFirstCluster) yield loseQuorum(simulation, options.watches === true)
  else if (plan.database === null) yield setBack(simulation)
}

const operatorOf = ({ run, cluster }: Simulation): Omit<OperatorInit, 'dice'> => ({
  time: run.time,
  violated: run.violated,
  isViolated: run.isViolated,
  nodes: cluster.fleet.ready,
  phases: () => cluster.phases,
})

function pauses(simulation: Simulation): Scenario {
  const { init, trace, stage } = simulation.run
  const operator = createProcessPauses({
    ...operatorOf(simulation),
    dice: init.dice.apart('pauses'),
    trace,
    processes: init.processes,
    wallTimes: simulation.checks.wallTimes,
  })
  return {
    committed: operator.committed,
    fired: operator.fired,
    // The backup may have been taken during a pause.
    afterRestore: operator.finish,
    duringFaults: () => void operator.run(init.plan.faultsMs, () => stage.isEnding),
    afterFaults: operator.finish,
  }
}

function consumers(simulation: Simulation, options: InternalOptions, counts: Partial<Counts>): Scenario {
  const { init, trace, isRestored, violated } = simulation.run
  const workers = createSimulatedConsumers({
    ...operatorOf(simulation),
    dice: init.dice.apart('consumers'),
    plan: { ...(init.plan as Plan), projections: options.projections === true },
    oracle: () => simulation.checks.oracle,
    trace,
    isRestored,
    violated,
  })
  counts.consumed = workers.handledCount
  return {
    committed: workers.committed,
    findBlocker: workers.findBlocker,
    beforeLoad: workers.start,
    afterConvergence: workers.fixWorkers,
    afterRemovals: workers.finish,
  }
}

function clockJumps({ run: { init, time, trace }, cluster }: Simulation): Scenario {
  let setClocksRight: () => void
  return {
    async beforeLoad() {
      const nodes = () => cluster.fleet.nodes
      setClocksRight = startClockJumps({ time, trace, dice: init.dice.apart('clocks'), nodes })
    },
    heal: () => setClocksRight(),
  }
}

const disturbOrder = (simulation: Simulation, { upgrades, standstill }: Plan): Scenario => ({
  async beforeGrowth() {
    const { run, checks, workload } = simulation
    const phases = createOrderDisturbances(simulation)
    if (upgrades) await phases.upgrade()
    if (standstill && checks.isOrdered && !run.isViolated()) await phases.stallPartition(workload.visit)
  },
})

const reloads = ({ run, checks, cluster }: Simulation): Scenario => ({
  duringLoad: () =>
    startRoutingWatch({
      partitions: run.init.plan.partitions,
      time: run.time,
      dice: run.init.dice.apart('reloads'),
      oracle: checks.oracle,
      nodes: cluster.fleet.ready,
      queries: run.init.queries,
      queriesOf: cluster.world.queriesOf,
      violated: run.violated,
      isOver: () => run.stage.isEnding,
    }),
})

function watches({ run, checks, cluster }: Simulation): Scenario {
  let clients: SimulatedWatches
  return {
    wrapQuery: withCheckpointReport,
    duringLoad() {
      clients = startSimulatedWatches({
        names: run.init.queries.map(({ name }) => name),
        partitions: run.init.plan.partitions,
        time: run.time,
        dice: run.init.dice.apart('watches'),
        oracle: checks.oracle,
        nodes: cluster.fleet.ready,
        violated: run.violated,
      })
    },
    async afterHealing() {
      const what = 'the last answer reaches every watch'
      await cluster.phases.converge(lastAnswerMsMax, what, clients.expectCommitted())
      clients.stop()
    },
  }
}

/** Checks that a position token from the global order of another cluster is refused. */
const refuseToken = ({ run, cluster }: Simulation, from: string): Scenario => ({
  async beforeLoad() {
    if (run.isViolated()) return
    await cluster.orderPhases.perform('resuming at a position from before the restore', async ({ api }) => {
      try {
        await api.subscribe({ from, until: 'now', order: 'cluster' })[Symbol.asyncIterator]().next()
        run.violated(`the position ${from} is accepted, although it belongs to the order before the restore`)
      } catch (error) {
        if (!hasCode(error, 'INVALID_ARGUMENT')) throw error
      }
    })
  },
})

/** Checks that the table named after this query has the same rows after a rebuild, even if events were removed. */
const compareRows = ({ cluster }: Simulation, table: string): Scenario => ({
  afterRebuilds: () =>
    cluster.orderPhases.rebuildAndCompare(
      ({ name }) => name === table,
      database => JSON.stringify(database.prepare(`select * from ${table} order by 1`).raw().all()),
    ),
})
