// Runs one seed. It forms a cluster, injects faults under load while checking all invariants, and then heals the
// faults. The cluster must recover and answer every client within a deadline.

import { claimAggregate } from '../../aggregates/claims.ts'
import { keptOutcomeAggregate } from '../../aggregates/outcomes.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { CommandContext } from '../../core/command.ts'
import { cutsAggregate } from '../../core/event-order.ts'
import type { Position } from '../../core/position.ts'
import { orderOf } from '../../core/token.ts'
import { secretAggregate } from '../../features/claims/index.ts'
import { retentionAggregate } from '../../features/retention/index.ts'
import { activityAggregate, activityProcess } from '../../readers/activity/activity-steps.ts'
import { consumersAggregate } from '../../readers/consumer/consumer.ts'
import { parkedAggregate } from '../../readers/dead-letters/parked-events.ts'
import { refusedAggregate } from '../../readers/dead-letters/refused-commands.ts'
import { instanceType, processAggregate } from '../../readers/process/process-aggregate.ts'
import { checkpointAggregate } from '../../readers/reactions/checkpoint-aggregate.ts'
import { restoredAggregate } from '../../readers/reactions/restores.ts'
import { startActivities, startSkippingToGiveUp } from './activities/activity-phases.ts'
import { ActivityWatch } from './activities/activity-watch.ts'
import { startAnswerWatch, withGapReport } from './answer-watch.ts'
import { createArchiveWorld } from './archive/archive-world.ts'
import { customer } from './archive/customers.ts'
import { type Backups, restoreTo, startBackups } from './backups.ts'
import { createCauseWatch } from './cause-watch.ts'
import { type ClientHandle, createClient } from './client.ts'
import { startClockJumps } from './clock-jumps.ts'
import { type AggregateHistory, CommitOracle } from './commit-oracle.ts'
import { type ConvergenceInit, findDifference, findPending } from './convergence.ts'
import { findEarlyDrop, startCopyWatch, withCountReport } from './copy-watch.ts'
import { createCutWatch } from './cut-watch.ts'
import { refusedCommandsOf } from './dead-letters.ts'
import { createErasureWatch, type ErasureWatch } from './erasure-watch.ts'
import { FeedReader, watchQuery } from './event-watch.ts'
import { startFeedReader } from './feed-reader.ts'
import { createFleet, type Fleet } from './fleet.ts'
import { forkedReaders, hasForkedReaders, markers } from './forked-readers.ts'
import { createHealthWatch } from './health-watch.ts'
import { statesOf } from './invariant.ts'
import { Ledger } from './ledger.ts'
import { createNemesis, type NemesisInit } from './nemesis.ts'
import { createOrderPhases } from './order-phases.ts'
import { hashOrder } from './order-watch.ts'
import { clocksApartMs, convergenceMsMax, createPhases, type Phases } from './phases.ts'
import { startProber } from './prober.ts'
import { RaftWatch } from './raft-watch.ts'
import { ReactionWatch } from './reaction-watch.ts'
import { runRecovery } from './recovery.ts'
import { createIdleMigrations } from './releases/idle-instances.ts'
import { createMigrationWatch } from './releases/migration-watch.ts'
import { createRollouts } from './releases/rollouts.ts'
import { runRemovalPhases } from './removal-phases.ts'
import { createRemovalWatch } from './removal-watch.ts'
import { startRoutingWatch } from './routing-watch.ts'
import { createSimulatedConsumers, type SimulatedConsumers } from './simulated-consumers.ts'
import { createSimulatedNetwork } from './simulated-network.ts'
import { firstWallTimeMs, type SimulatedWorld } from './simulated-node.ts'
import { startSimulatedWatches, withCheckpointReport } from './simulated-watches.ts'
import type { SimulationInit, SimulationReport } from './simulation-plan.ts'
import type { TakenBackup } from './taken-backup.ts'
import { createTrace, type TraceSubject } from './trace.ts'
import { createVirtualTime } from './virtual-time.ts'

const scope = 'simulation'
const formingMsMax = 60_000
/**
 * The number of extra clients that run one round of the workload while a partition is stalled. The regular clients are
 * soon blocked on that partition.
 */
const visitors = 4

export async function runSimulation(
  init: SimulationInit,
): Promise<Omit<SimulationReport, 'restored'> & { readonly backup: TakenBackup | null }> {
  const { plan, dice, restored } = init
  const time = createVirtualTime()
  const trace = createTrace({ now: time.now, onLine: init.onLine })
  const aggregates = new Map(
    [...init.aggregates, ...ownAggregates(init)].map(definition => [definition.type, definition]),
  )
  let violation: Violation | null = null
  let pluginsThrow = 0
  let isOver = false
  let isEnding = false
  let isRecovering = false

  const violated = (text: string, about: TraceSubject = {}): void => {
    if (violation !== null) return
    trace.record(text, about)
    violation = { text, about, story: trace.linesAbout(about) }
  }
  const network = createSimulatedNetwork({ time, dice: dice.apart('network') })
  const oracle: CommitOracle = new CommitOracle({
    aggregates,
    restoredThrough: restored?.positions,
    releasedBefore: restored?.released,
    mayBeForgotten: aggregate =>
      erasure.mayBeForgotten(aggregate) || archive?.mayBeForgotten(aggregate) === true,
    onRelease: release => ends.released(release),
    wasAsked: (aggregate, commandId) =>
      restored?.wasAsked(aggregate, commandId) === true ||
      ledger.wasAsked(aggregate, commandId) ||
      reactions.wasDecided(aggregate, commandId),
    violated,
    onCommand(history, rows, isWhole) {
      reactions.committed(rows)
      migrations.committed(history, rows)
      ledger.committed(history, rows)
      cuts.committed(rows)
      causes.committed(rows)
      ends.committed(history, rows)
      consumers.committed(rows)
      erasure.committed(rows)
      if (isWhole) checkInvariants(history)
    },
  })
  const watch = new RaftWatch({ oracle, trace, violated, elected: peerId => nemesis.elected(peerId) })
  const ledger: Ledger = new Ledger({
    oracle,
    aggregates,
    disk: storageId => fleet.nodes.find(node => node.disk.storageId === storageId)?.disk.durable,
    disks: () => fleet.nodes.map(node => node.disk.durable),
    configurationsFrom: (partition, index) => watch.configurationsFrom(partition, index),
    violated,
  })
  const pluginDice = dice.apart('plugins')
  const mayThrow = (): boolean => pluginsThrow > 0 && pluginDice.chance(pluginsThrow)
  const olderMember = (): string | undefined => present().find(({ isOlder }) => isOlder)?.peerId
  init.connectOutside({ time, violated, isHealed: () => isEnding })
  const activities = new ActivityWatch({
    oracle: () => oracle,
    activities: init.activities,
    mayStartLate: plan.upgrades || restored !== undefined,
    olderMember,
    isHealed: () => isEnding,
    mayThrow,
    record: trace.record,
    violated,
    restored,
  })
  const reactions = new ReactionWatch({
    activities,
    oracle: () => oracle,
    handlers: init.handlers,
    processes: init.processes,
    isGrouped: type => aggregates.get(type)?.grouped === true,
    violated,
    mayThrow,
    latestDateMs: () => firstWallTimeMs + time.turnedMs() + time.now() + clocksApartMs,
    restored,
  })
  const causes = createCauseWatch({
    oracle: () => oracle,
    now: time.now,
    parts: () => [...fleet.nodes, ...fleet.copies].flatMap(({ parts }) => parts ?? []),
    refusedBecauseOf: reactions.refusedBecauseOf,
    afterOf: ledger.afterOf,
    violated,
  })
  const isViolated = (): boolean => violation !== null
  const isRestored = ({ partition, index }: Position): boolean =>
    index <= (restored?.positions.get(partition) ?? 0)
  const releases = [...init.earlierReleases, init.processes]
  const rollouts = createRollouts({
    // A restored cluster has the last release from the start, although its instances may be older.
    releases: (restored === undefined ? releases : [init.processes]).map(release =>
      reactions.processes(release),
    ),
    time,
    dice: dice.apart('rollouts'),
    trace,
    fleet: () => fleet,
  })
  const migrations = createMigrationWatch({ releases, oracle: () => oracle, rollouts, isRestored, violated })
  const outside = {
    time,
    trace,
    violated,
    isViolated,
    isRestored,
    oracle: () => oracle,
    nodes: () => ready(),
    phases: () => phases,
  }
  const idleMigrations = createIdleMigrations({
    ...outside,
    dice: dice.apart('idle instances'),
    processes: releases.length === 1 ? [] : init.processes,
  })
  const consumers: SimulatedConsumers = createSimulatedConsumers({
    ...outside,
    plan,
    dice: dice.apart('consumers'),
  })
  const erasure: ErasureWatch = createErasureWatch({
    ...outside,
    dice: dice.apart('erasure'),
    forgets: plan.forgets,
    scope,
    // The archive world checks the keys of its own customers.
    aggregates: new Map([...aggregates].filter(([type]) => type !== customer.type)),
    fleet: () => fleet,
    restoredKeys: restored?.keys ?? [],
  })
  const ends = createRemovalWatch({
    aggregates: init.aggregates,
    queries: init.queries,
    processes: init.processes,
    activities: init.activities,
    reactions,
    violated,
    oracle: () => oracle,
    nodes: () => present(),
    now: time.now,
    clockDriftMax: plan.clockDriftMax,
    consumers,
    isRestored,
  })
  const isOrdered = plan.ordered || init.queries.some(({ order }) => order !== undefined)
  const cuts = createCutWatch({
    oracle: () => oracle,
    now: time.now,
    violated,
    isAskedFor: isOrdered,
    olderMember,
  })
  const archive =
    plan.archive &&
    createArchiveWorld(plan.archive, {
      plan,
      time,
      trace,
      oracle,
      ledger,
      violated,
      dice: dice.apart('archive'),
      scope,
      isRestored,
      fleet: () => fleet,
      converge: (...wait) => converge(...wait),
      findUnhealthy: state => findUnhealthy(state),
    })
  const ownQueries = hasForkedReaders(plan) ? [markers] : []
  const world: SimulatedWorld = {
    ...archive?.nodeSetup,
    time,
    dice: dice.apart('nodes'),
    trace,
    network: network.mesh,
    watch,
    violated,
    aggregates: init.aggregates.map(definition =>
      flaky(definition, context => {
        ledger.decides(definition.type, context)
        return mayThrow()
      }),
    ),
    queriesOf: peerId => [
      ...init.queries
        .map(query => withGapReport(query, oracle, plan.partitions))
        .map(withCountReport)
        .map(query => (plan.watches ? withCheckpointReport(query) : query))
        .map(query => ends.watch(watchQuery(query, { oracle, violated, mayThrow, on: peerId }), peerId)),
      ...ownQueries.map(query => withGapReport(query, oracle, plan.partitions)),
    ],
    handlersOf: peerId => reactions.handlers(peerId),
    activitiesOf: (peerId, process) => activities.activities(peerId, process),
    processesOf: rollouts.load,
    settings: {
      topic: 'simulation',
      scope,
      partitions: plan.partitions,
      replicas: plan.replicas,
      replaceAfterMs: plan.timing.tickMs * plan.timing.electionTicks * 4,
    },
    timing: plan.timing,
    clockDriftMax: plan.clockDriftMax,
    actorsMax: plan.actorsMax,
    copyLimits: plan.copyLimits,
    caughtUpEntriesMax: plan.caughtUpEntriesMax,
    gossipDelaysMs: network.gossipDelaysMs,
    silent: network.silent,
    entered,
    stored: erasure.stored,
    ends: causes.ends,
    dropped(peerId, query, wasComplete) {
      ends.dropped(query, peerId)
      if (!wasComplete) return
      trace.record(`${peerId} drops its complete read model of query ${query}`)
      const early = findEarlyDrop(fleet.nodes, peerId, query)
      // The nodes of a recovery are not part of the fleet.
      if (early !== null && !isRecovering) violated(early)
    },
  }
  const fleet: Fleet = createFleet({ world, dice, prefix: restored === undefined ? 'node' : 'new' })
  const { present, ready } = fleet
  let cluster: ClusterSettings | undefined
  function entered(peerId: string, found: ClusterSettings): void {
    if (cluster === undefined && found.cuts !== undefined) cuts.activate(found.cuts)
    cluster ??= found
    if (found.clusterId !== cluster.clusterId)
      violated(`two clusters: ${peerId} belongs to ${found.clusterId}, others to ${cluster.clusterId}`)
  }

  function checkInvariants(_history: AggregateHistory | null): void {
    for (const { name, check } of init.invariants) {
      const wrong = check({ states: type => statesOf(oracle, type), isOver })
      if (wrong !== null) violated(`${name}: ${wrong}`)
    }
  }

  const readers = Array.from({ length: plan.readers }, (_, index) => `reader ${index + 1} of the feed`).map(
    name => new FeedReader(name, { oracle, violated, mayThrow, kind: 'feed' }),
  )
  if (plan.ordered)
    for (const kind of ['order', 'order from the middle'] as const)
      readers.push(new FeedReader(`a reader of the ${kind}`, { oracle, violated, mayThrow, kind }))
  const converging = (): ConvergenceInit => ({
    oracle,
    partitions: plan.partitions,
    nodes: present(),
    gone: fleet.gone(),
    readers,
    queries: init.queries,
    aggregates,
    reactions,
  })

  const health = createHealthWatch({
    time,
    network,
    present,
    violated,
    nodes: () => [...fleet.nodes, ...fleet.copies],
    isRemovalDisabled: ends.isRemovalDisabled,
    hasRefusedCommands: () => refusedCommandsOf(oracle).length > 0,
    failedChecks: () => archive?.failedChecks() ?? [],
    replicas: () => ready()[0]?.running?.parts.state().settings?.replicas ?? plan.replicas,
  })
  /** Checks that the cluster has converged, and that `status` reports its health correctly. */
  const findUnhealthy = (init: ConvergenceInit): ReturnType<typeof findPending> => {
    const missing = findPending(init)
    const wrong = missing === null ? health.findWrongReport({ mayBeParked: true }) : null
    return wrong === null ? missing : { text: wrong, about: {} }
  }

  const { addNode, start, lose, restartOnStaleCopy } = fleet
  const victims: Omit<NemesisInit, 'dice' | 'kinds' | 'paceMs' | 'crashElected'> = {
    time,
    trace,
    network,
    nodes: present,
    addNode,
    start,
    lose,
    restartOnStaleCopy,
    nodesMax: plan.nodesMax,
    setPluginsThrow(chance) {
      pluginsThrow = chance
    },
  }
  const { kinds, paceMs, crashElected } = plan
  const nemesis = createNemesis({ ...victims, dice: dice.apart('faults'), kinds, paceMs, crashElected })
  const phases: Phases = createPhases({
    plan,
    dice,
    time,
    trace,
    fleet,
    reactions,
    health,
    victims,
    converging,
    violated,
    isViolated,
    queries: init.queries,
    handlers: init.handlers,
    activities: init.activities,
    processes: init.processes,
    isCodeBroken: () => pluginsThrow > 0,
  })
  const { converge } = phases
  const activityPhases = { ...outside, dice: dice.apart('activities'), watch: activities }
  const orderPhases = createOrderPhases({
    plan,
    time,
    trace,
    fleet,
    network,
    oracle,
    cuts,
    reactions,
    phases,
    violated,
    isViolated,
    dice: dice.apart('order'),
    queriesOf: world.queriesOf,
  })

  // The clients of a restored cluster get new numbers, so that their command ids are new.
  const firstClient = restored === undefined ? 0 : plan.clients
  const clientOf = (number: number): ClientHandle =>
    createClient({
      number,
      dice: dice.apart(`client ${number}`),
      time,
      trace,
      ledger,
      nodes: ready,
      requestDelayMs: network.requestDelayMs,
      violated,
    })
  const clients = Array.from({ length: plan.clients }, (_, index) => clientOf(firstClient + index))
  let working = clients.length
  let backups: Backups | undefined
  async function work(client: ClientHandle, roundsMax = Number.POSITIVE_INFINITY): Promise<void> {
    const reportingErrors = async (action: () => Promise<void>): Promise<void> => {
      try {
        await action()
      } catch (error) {
        client.reportError(error)
      }
    }
    for (let round = 0; round < roundsMax && !isEnding; round += 1) {
      await reportingErrors(() => init.workload(client))
      await client.pause(client.dice.between(1, 60))
    }
    await reportingErrors(() => client.settle())
    working -= 1
  }

  try {
    for (let index = 0; index < plan.nodes; index += 1)
      addNode(index < plan.nodes - plan.queryNodes ? 'full' : 'query')
    if (plan.upgrades) for (const node of fleet.nodes) node.installOlder()
    const [first] = fleet.nodes
    if (restored !== undefined && first !== undefined) {
      time.turnCalendar(restored.timeMs - firstWallTimeMs)
      for (const { partition, entry, term } of restored.entries)
        oracle.committed(partition, [entry], { term, by: 'the backup' })
      await restoreTo(first, restored, watch)
    }
    cuts.begin()
    if (plan.expect === null) for (const node of fleet.nodes) start(node)
    else await phases.formTogether(plan.expect)
    // The readers also read the restored events from the start.
    for (const [index, reader] of readers.entries()) {
      startFeedReader({
        reader,
        time,
        dice: dice.apart(`reader ${index}`),
        nodes: ready,
        onEvent: erasure.read,
      })
    }
    await converge(formingMsMax, 'the cluster forms', () => null)
    if (typeof restored?.orderToken === 'string' && !isViolated())
      await orderPhases.checkRefusesToken(restored.orderToken)
    await consumers.start()
    const setClocksRight = plan.clockJumps
      ? startClockJumps({ time, trace, dice: dice.apart('clocks'), nodes: () => fleet.nodes })
      : undefined
    for (const client of clients) void work(client)
    startProber({
      time,
      dice: dice.apart('prober'),
      oracle,
      ledger,
      nodes: ready,
      violated,
      isOver: () => isEnding,
    })
    startAnswerWatch({ time, nodes: ready, violated, isOver: () => isEnding })
    startCopyWatch({
      queries: init.queries,
      partitions: plan.partitions,
      time,
      dice: dice.apart('copies'),
      oracle,
      nodes: ready,
      violated,
      isOver: () => isEnding,
    })
    if (plan.reloads === true)
      startRoutingWatch({
        partitions: plan.partitions,
        time,
        dice: dice.apart('reloads'),
        oracle,
        nodes: ready,
        queries: init.queries,
        queriesOf: world.queriesOf,
        violated,
        isOver: () => isEnding,
      })
    const watches = startSimulatedWatches({
      names: plan.watches ? init.queries.map(({ name }) => name) : [],
      partitions: plan.partitions,
      time,
      dice: dice.apart('watches'),
      oracle,
      nodes: ready,
      violated,
    })
    health.start()
    if (plan.upgrades && !isViolated()) await orderPhases.upgrade()
    if (plan.standstill && isOrdered && !isViolated())
      await orderPhases.stallPartition(() => {
        working += visitors
        for (let index = 0; index < visitors; index += 1) void work(clientOf(2 * plan.clients + index), 1)
      })
    await phases.changeSize()
    if (plan.slowDisk && !isViolated()) await phases.slowDown()
    await archive?.start()
    if (init.activities.length > 0) await startActivities(activityPhases)
    if (plan.restores)
      backups = startBackups({
        time,
        trace,
        oracle,
        ledger,
        reactions,
        violated,
        dice: dice.apart('backups'),
        isWithoutPoint: !plan.restorePoints,
        orderToken: () =>
          readers.map(({ checkpoint: token }) => token).find(token => orderOf(token ?? '') !== '') ?? null,
        nodes: ready,
        disks: () => fleet.nodes.map(({ disk }) => disk),
        isOver: () => isEnding,
      })
    nemesis.start()
    rollouts.start(plan.faultsMs)
    idleMigrations.start(() => isEnding)
    erasure.start(() => isEnding)
    const endMs = time.now() + plan.faultsMs
    await phases.runUntil(() => time.now() >= endMs)
    isEnding = true
    nemesis.heal()
    archive?.heal()
    setClocksRight?.()
    if (init.activities.length > 0) startSkippingToGiveUp(activityPhases)
    for (const copy of fleet.copies) for (const other of present()) network.heal(copy.peerId, other.peerId)
    if (!isViolated()) trace.record('everything is healed')
    await converge(
      convergenceMsMax,
      'the healed cluster converges',
      () => (working === 0 ? rollouts.findUnfinished() : `${working} clients wait for an answer`),
      findUnhealthy,
    )
    await consumers.fixWorkers()
    await erasure.finish()
    await idleMigrations.finish()
    await phases.fireLateTimers()
    if (!isViolated()) await phases.handleParked()
    if (plan.watches && !isViolated())
      await converge(convergenceMsMax, 'the last answer reaches every watch', watches.expectCommitted())
    watches.stop()
    if (ends.hasRules && !isViolated())
      await runRemovalPhases({
        dice: dice.apart('ends'),
        trace,
        fleet,
        oracle,
        ledger,
        ends,
        phases,
        isViolated,
        client: clientOf(2 * plan.clients + visitors),
      })
    await consumers.finish()
    await archive?.finish()
    if (!isViolated()) await orderPhases.rebuild()
    if (!isViolated()) await orderPhases.rebuildRows(init.agreeing)
    // Removals and the checkpoints of consumers may have been committed meanwhile.
    if ((ends.hasRules || plan.consumers || plan.projections) && !isViolated())
      await converge(convergenceMsMax, 'the cluster stays converged', () => null)
    if (!isViolated()) {
      const differs = findDifference(converging())
      if (differs !== null) violated(differs.text, differs.about)
      isOver = true
      checkInvariants(null)
    }
    if (plan.recovers && !isViolated()) {
      // The clients' commands of this phase come after the end that the invariants describe.
      isOver = false
      isRecovering = true
      const client = clientOf(2 * plan.clients + visitors + 1)
      await runRecovery({
        world: {
          ...world,
          aggregates: init.aggregates,
          queriesOf: () => [...init.queries, ...ownQueries],
          handlersOf: () => [],
          activitiesOf: () => [],
          processesOf: () => [],
        },
        fleet,
        dice: dice.apart('recovery'),
        runUntil: phases.runUntil,
        scenarios: [
          ...(archive === null ? [] : [archive.recoveryScenario(client)]),
          ...(hasForkedReaders(plan)
            ? [forkedReaders({ time, client, violated, dice: dice.apart('forked readers') })]
            : []),
        ],
      })
    }
  } finally {
    for (const node of [...fleet.nodes, ...fleet.copies]) node.crash()
  }
  const found = violation as Violation | null
  const backup = backups?.taken() ?? null
  return {
    ok: found === null,
    violation: found?.text ?? null,
    story: found?.story ?? [],
    traceHash: trace.hash(),
    orderHash: hashOrder(oracle),
    virtualMs: Math.round(time.now()),
    events: time.count(),
    committed: Array.from({ length: plan.partitions }, (_, index) => oracle.log(index + 1).length).reduce(
      (a, b) => a + b,
      0,
    ),
    accepted: ledger.acceptedCount,
    reacted: reactions.commands,
    timersFired: reactions.fired,
    migrated: migrations.count(),
    removed: [...oracle.released.values()].reduce((a, b) => a + b, 0),
    consumed: consumers.handledCount(),
    forgotten: erasure.forgottenCount(),
    activities: activities.counts,
    archive: archive?.counts() ?? null,
    backup: archive === null ? backup : archive.restoreInsteadOf(backup),
  }
}

/** The system aggregates that the nodes host, including those of process managers and activities. */
const ownAggregates = ({ processes, activities }: SimulationInit): readonly AnyAggregate[] => [
  checkpointAggregate,
  consumersAggregate,
  refusedAggregate,
  parkedAggregate,
  keptOutcomeAggregate,
  claimAggregate,
  secretAggregate,
  restoredAggregate,
  cutsAggregate,
  retentionAggregate,
  ...processes.map(process => processAggregate(process)),
  ...activities.flatMap(({ name }) => activityAggregate(instanceType(activityProcess(name))) ?? []),
]

interface Violation {
  readonly text: string
  readonly about: TraceSubject
  readonly story: readonly string[]
}

/** Wraps an aggregate so that its `handle` throws whenever `mayThrow` returns true. */
const flaky = (definition: AnyAggregate, mayThrow: (context: CommandContext) => boolean): AnyAggregate => ({
  ...definition,
  handle(state, command, context) {
    if (context !== undefined && mayThrow(context)) throw new Error('the simulator lets the aggregate throw')
    return definition.handle(state, command, context)
  },
})
