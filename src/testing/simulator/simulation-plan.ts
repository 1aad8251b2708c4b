// What a simulation is asked for, and what it tells.
import type { CopyLimits } from '../../cluster/copying.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { AnyHandler } from '../../readers/handler/define-handler.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { RaftTiming } from '../../replication/raft-engine.ts'
import type { ArchiveCounts } from './archive/archive-counts.ts'
import type { ArchivePlan } from './archive/archive-plan.ts'
import type { SimulatedClient } from './client.ts'
import type { GrowthStep } from './growth.ts'
import type { Invariant } from './invariant.ts'
import type { FaultKind } from './nemesis.ts'
import type { Dice } from './seeded-random.ts'
import type { TakenBackup } from './taken-backup.ts'

/** What the seed and the options came to. */
export interface SimulationPlan {
  readonly seed: number
  readonly nodes: number
  /** Of them, hold no replicas. */
  readonly queryNodes: number
  readonly nodesMax: number
  readonly partitions: number
  readonly replicas: number
  readonly clients: number
  readonly readers: number
  /** Virtual time in which things break. */
  readonly faultsMs: number
  /** Virtual time between two faults, on average. */
  readonly paceMs: number
  readonly kinds: readonly FaultKind[]
  /** How often a node crashes right after it was elected, 0 to 1. */
  readonly crashElected: number
  readonly timing: RaftTiming
  readonly clockDriftMax: number
  readonly actorsMax: number
  /** The handler and the process that the simulator brings along run too. */
  readonly reacts: boolean
  /** So many of the first nodes form the cluster together; null: the first one does, alone. */
  readonly expect: number | null
  /** The members that the simulator brings along have names that are unique in the cluster. */
  readonly claims: boolean
  /** What the cluster becomes before things break, one after the other. */
  readonly growth: readonly GrowthStep[]
  /** How much one node may copy at the same time. */
  readonly copyLimits: CopyLimits
  /** Before things break, one disk is slow for a minute. */
  readonly slowDisk: boolean
  /** A replica that lacks more than this is copied to in pieces, and gets no vote. */
  readonly caughtUpEntriesMax: number
  /** The query that the simulator brings along for the order of all events runs too. */
  readonly ordered: boolean
  /** The aggregates and the process that the simulator brings along for ends run too. */
  readonly ends: boolean
  /** Workers of named consumers read all events. */
  readonly consumers: boolean
  /** Clients also write personal data, and subjects are forgotten during the faults. */
  readonly forgets: boolean
  /** Wall clocks jump by seconds, hours and years, while clients work. */
  readonly clockJumps: boolean
  /** The nodes begin with a release that knows no order of all events, and are upgraded before things break. */
  readonly upgrades: boolean
  /** Before things break, one partition stands still for some seconds. */
  readonly standstill: boolean
  /** Backups end at restore points. Without them, the order of all events begins anew after a restore. */
  readonly restorePoints: boolean
  /** Null: the nodes run without an archive. */
  readonly archive: ArchivePlan | null
  /** Backups are made meanwhile. The last good one becomes another cluster, in which everything has to hold on. */
  readonly restores: boolean
}

export interface SimulationInit {
  readonly plan: SimulationPlan
  readonly dice: Dice
  readonly aggregates: readonly AnyAggregate[]
  readonly queries: readonly AnyQuery[]
  /** Names of queries whose rows are the same after a rebuild, whatever was removed. */
  readonly agreeing: readonly string[]
  readonly handlers: readonly AnyHandler[]
  readonly processes: readonly AnyProcess[]
  /** Called by every client again and again while things break. */
  readonly workload: (client: SimulatedClient) => Promise<void>
  /** Asked after every commit of a command, and when all is over. Throws, or says, what is wrong. */
  readonly invariants: readonly Invariant[]
  readonly onLine?: ((line: string) => void) | undefined
  /** What the cluster begins with. Nothing when left out. */
  readonly restored?: TakenBackup | undefined
}

/** What was found. */
export interface SimulationReport {
  readonly ok: boolean
  /** What went wrong, in one line. */
  readonly violation: string | null
  /** How it came to it; empty when nothing went wrong. */
  readonly story: readonly string[]
  /** The same for the same run. */
  readonly traceHash: string
  /** The same for the same events in the same order of the cluster, whatever their times are; before a restore. */
  readonly orderHash: string
  readonly virtualMs: number
  readonly events: number
  readonly committed: number
  readonly accepted: number
  /** Commands of processes that had their outcome. */
  readonly reacted: number
  readonly timersFired: number
  /** Events that were removed because of `ends`, `carry` and `keepFor`. */
  readonly removed: number
  /** Events that named consumers handled. */
  readonly consumed: number
  /** Subjects that were forgotten. */
  readonly forgotten: number
  /** What was checked of the archive. Null without one. */
  readonly archive: ArchiveCounts | null
  /** Commands that were restored from a backup into another cluster; 0 without one. */
  readonly restored: number
}
