// The worlds of `npm run sim -- --world <name>`. Each fixes some options that the seed would otherwise choose.

import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import { healingWorld } from './healing-world.ts'
import { type InternalOptions, simulate } from './scenarios/simulate.ts'

function smallCluster(seed: number): InternalOptions {
  const dice = createDice(seed).apart('cluster')
  return {
    seed,
    nodes: dice.pick([3, 3, 4]),
    partitions: dice.pick([1, 2]),
    clients: 2,
    seconds: 5,
    expect: null,
    reacts: false,
    claims: false,
  }
}

import { activityWorld } from './activity-world.ts'
import { archiveWorld } from './archive-world.ts'
import { bandwidthWorld } from './bandwidth-world.ts'
import { claimWorld } from './claim-world.ts'
import { commandWorld } from './command-world.ts'
import { copiesWorld } from './copies-world.ts'
import { forgettingWorld, simulateForgetting } from './forgetting/simulate-forgetting.ts'
import { groupWorld } from './group-world.ts'
import { instanceWorld } from './instance-world.ts'
import { migrationWorld } from './migration-world.ts'
import { ownerWorld } from './owner-world.ts'
import { placingWorld } from './placing-world.ts'
import { backlogWorld, reactionWorld } from './reaction-world.ts'
import { regroupingWorld, simulateRegroupings } from './regrouping/simulate-regroupings.ts'
import { releaseWorld, simulateReleases } from './release-world.ts'
import { routingWorld } from './routing-world.ts'
import { stopWorld } from './stop-world.ts'
import { timerWorld } from './timer-world.ts'
import { simulateWorkflows, workflowWorld } from './workflows/simulate-workflows.ts'
import './port-rules.ts'

/** These worlds never choose one partition themselves. */
export const partitionedWorlds = [
  ...['causal', 'order', 'healing', 'instances', 'timers', 'pauses', 'activities'],
  ...['commands', 'groups', 'routing', 'placing', 'copies', 'bandwidth'],
] as const

export const worlds = {
  /** The seed chooses every option. */
  any: (seed: number): InternalOptions => ({ seed }),
  activities: activityWorld,
  reactions: reactionWorld,
  backlogs: backlogWorld,
  owners: ownerWorld,
  stops: (seed: number): InternalOptions => stopWorld(seed),
  migrations: migrationWorld,
  timers: timerWorld,
  instances: instanceWorld,
  /** An operator pauses and resumes a process manager, while its events race against its timers and leaders change. */
  pauses: (seed: number): InternalOptions => ({ ...timerWorld(seed), pauses: true }),
  archive: archiveWorld,
  routing: routingWorld,
  commands: commandWorld,
  placing: placingWorld,
  groups: groupWorld,
  regroupings: regroupingWorld,
  forgetting: forgettingWorld,
  releases: releaseWorld,
  workflows: workflowWorld,
  claims: claimWorld,
  copies: copiesWorld,
  bandwidth: bandwidthWorld,
  /** Most nodes are behind NAT. They form or join through the public one, which relays for them and fails like any other. */
  nat(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    const nodes = dice.pick([3, 3, 4, 5])
    const expect = dice.chance(0.5) ? nodes : null
    return { ...smallCluster(seed), nat: true, nodes, expect, seconds: 15, ordered: false, restores: false }
  },
  /** A second node dies at each step of a replacement, and the old node returns. Eight seeds cover the steps. */
  replacement(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    const nodes = dice.pick([3, 3, 3, 4, 5])
    return {
      ...smallCluster(seed),
      nodes,
      replacement: true,
      clients: 1,
      seconds: 0,
      faults: [],
      forgets: dice.chance(0.3),
      ordered: false,
      restores: false,
    }
  },
  /** A new leader has no aggregate in memory, and may lose its leadership while it loads them from a slow disk. */
  loads: (seed: number): InternalOptions => ({
    ...smallCluster(seed),
    clients: 8,
    seconds: 10,
    reacts: seed % 2 === 0,
    claims: seed % 3 === 0,
    ordered: false,
    restores: false,
    faults: ['slow-disk', 'pause', 'restart'],
  }),
  /** Global order, with every fault that could disturb it. The cluster is small, so a seed takes about a second. */
  order(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    return {
      seed,
      partitions: 3,
      clients: 2,
      seconds: 1.5,
      expect: null,
      growth: [],
      slowDisk: false,
      ordered: true,
      clockJumps: true,
      claims: false,
      nodes: dice.pick([3, 3, 4]),
      reacts: dice.chance(0.4),
      upgrades: dice.chance(0.3),
      standstill: dice.chance(0.3),
      restores: dice.chance(0.3),
    }
  },
  healing: healingWorld,
  /** The seeds take `partitionedWorlds` in turn. */
  'one-partition': (seed: number): InternalOptions => ({
    ...worlds[partitionedWorlds[seed % partitionedWorlds.length]](seed),
    partitions: 1,
  }),
  /** The default order of queries. Most seeds have only faults that are too short to excuse a late entry. */
  causal(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    const faults = dice.pick([
      ['restart'],
      ['restart', 'gossip', 'join', 'leave'],
      ['crash', 'late-requests'],
      null,
    ] as const)
    return {
      ...smallCluster(seed),
      ...(faults && { faults }),
      partitions: 3,
      // Other faults leave little time for commands.
      seconds: faults === null ? 10 : 3,
      clockJumps: true,
      ordered: dice.chance(0.3),
      reacts: dice.chance(0.4),
      ends: dice.chance(0.25),
      restores: dice.chance(0.3),
    }
  },
  /**
   * Aggregates end, books are carried forward and process instances are removed, while leaders change and clocks jump.
   */
  ends(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    return {
      seed,
      clients: 2,
      seconds: 5,
      expect: null,
      growth: [],
      slowDisk: false,
      standstill: false,
      ends: true,
      reacts: false,
      claims: false,
      nodes: dice.pick([3, 3, 4]),
      partitions: dice.pick([1, 2]),
      clockJumps: dice.chance(0.5),
      upgrades: dice.chance(0.15),
      restores: dice.chance(0.25),
    }
  },
  /** Workers of named consumers fail, stall and lose their leases, while leaders change and events are removed. */
  consumers(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    return {
      ...smallCluster(seed),
      consumers: true,
      ends: dice.chance(0.4),
      ordered: dice.chance(0.3),
      restores: dice.chance(0.25),
    }
  },
  /** Two instances of a projection write to a database that fails and is restored, while events are removed. */
  projections(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    return {
      ...smallCluster(seed),
      projections: true,
      ordered: false,
      ends: dice.chance(0.4),
      restores: dice.chance(0.25),
    }
  },
  /** Clients watch the queries, and reconnect to nodes that lag, crash or have lost part of their read model. */
  watches(seed: number): InternalOptions {
    return { ...smallCluster(seed), watches: true, ordered: createDice(seed).apart('world').chance(0.3) }
  },
  /** Subscriptions and a watch stay connected while the cluster is recovered, and then restored. */
  forks(seed: number): InternalOptions {
    return { ...smallCluster(seed), seconds: 1, watches: true, recovers: true, growth: [], ordered: false }
  },
  /** Personal data is encrypted, and subjects are forgotten while members are down, join or leave. */
  erasure(seed: number): InternalOptions {
    const dice = createDice(seed).apart('world')
    return {
      ...smallCluster(seed),
      forgets: true,
      ordered: false,
      consumers: dice.chance(0.2),
      restores: dice.chance(0.25),
    }
  },
} as const

export type WorldName = keyof typeof worlds

export const isWorldName = (name: string): name is WorldName => Object.hasOwn(worlds, name)

/** The worlds that `simulate` cannot run. */
export const ownRunners = {
  regroupings: simulateRegroupings,
  forgetting: simulateForgetting,
  releases: simulateReleases,
  workflows: simulateWorkflows,
}

/** Runs one seed of a world. */
export const simulateIn = (world: WorldName, options: InternalOptions) =>
  (ownRunners[world] ?? simulate)(options)

export type Engine = NonNullable<InternalOptions['engine']>

/** The worlds that are about something which only Raft clusters have. */
export const raftWorlds: Readonly<Partial<Record<WorldName, string>>> = {
  replacement: 'no replica moves if a database commits the log',
  forks: '`recover` is refused if a database commits the log',
}

/**
 * Returns the options of a seed. With a database, they omit what only Raft clusters have:
 * - `replicas`, `recovers` and `keepLocal`, which the nodes refuse;
 * - `upgrades`, because no earlier release has that engine;
 * - `standstill`, because one statement commits all partitions of a node, so none can stall alone.
 */
export function optionsOf(world: WorldName, seed: number, engine: Engine = 'raft'): InternalOptions {
  const options = worlds[world](seed)
  if (engine === 'raft') return options
  const { replicas: _r, recovers: _c, upgrades: _u, standstill: _s, ...rest } = options
  // The faults of the database would excuse late entries.
  return { ...rest, engine, ...(world === 'causal' && rest.faults && { databaseFaults: [] }) }
}
