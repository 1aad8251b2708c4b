// Types for snapshots and for aggregate and node statistics, shared by the library, HTTP and the CLI.

import type { QuarantinedAggregate } from '../../aggregates/quarantine.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Position } from '../../core/history/position.ts'

/** The stored state of an aggregate at a sequence. It is only a cache of the events. */
export interface AggregateSnapshot<State = unknown> {
  readonly aggregate: AggregateKey
  /** The sequence of the last event that the state includes. @count */
  readonly sequence: number
  readonly position: Position
  readonly state: State
  /** ISO 8601. @format date-time */
  readonly time: string
  /** Identifies the code that created the snapshot. */
  readonly definition: string
  /** False if different code created the snapshot. It is then ignored. */
  readonly isCurrent: boolean
  /** The size of the state as JSON. @count */
  readonly bytes: number
}

/** Statistics of one aggregate. */
export interface AggregateStats {
  readonly aggregate: AggregateKey
  /** The aggregate's partition and its index at the time of the read. */
  readonly position: Position
  /** The leader that computed the statistics. */
  readonly leader: { readonly peerId: string; readonly name: string }
  /** The sequence of the last event, or 0 without events. @count */
  readonly sequence: number
  /** @count */
  readonly events: number
  /** The size of data and metadata as JSON. Null above 100,000 events. @count */
  readonly bytes: number | null
  /** The times of the first and the last event, in ISO 8601. Null without events. @format date-time */
  readonly firstTime: string | null
  /** @format date-time */
  readonly lastTime: string | null
  readonly snapshot: Omit<AggregateSnapshot, 'aggregate' | 'state'> | null
  /** The number of commands that are waiting to be committed. @count */
  readonly pending: number
  /** Why the aggregate accepts no commands. Null if it is healthy or has not been loaded since the node started. */
  readonly quarantined: QuarantinedAggregate | null
}

/** The commands that this node has received since it started, by outcome. */
export interface CommandCounts {
  /** @count */
  readonly accepted: number
  /** Retries of commands that were already accepted. @count */
  readonly replayed: number
  /** @count */
  readonly rejected: number
  /** @count */
  readonly failed: number
  /** Failed commands by error code. @count */
  readonly errors: Readonly<Record<string, number>>
  /** A latency histogram of all commands, including failed ones. */
  readonly durations: {
    readonly sumMs: number
    /** Non-cumulative buckets with the upper bound `maxMs`. Null marks the overflow bucket. */
    readonly counts: readonly {
      readonly maxMs: number | null
      /** @count */
      readonly count: number
    }[]
  }
  /** The commands in flight on this node. @count */
  readonly pending: number
}

/** Statistics of a node's store, and counters since it started. */
export interface SystemStats {
  readonly node: {
    readonly peerId: string
    readonly name: string
    readonly version: string
    readonly uptimeSeconds: number
    /** @count */
    readonly memoryBytes: number
  }
  /** The contents of the replicas on this node's disk. */
  readonly store: {
    readonly location: string
    /** @count */
    readonly partitions: number
    /** @count */
    readonly events: number
    /** @count */
    readonly entries: number
    /** @count */
    readonly bytes: number
    /** Durable transactions since the node started. @count */
    readonly commits: number
    /** By aggregate type. */
    readonly aggregates: readonly {
      readonly type: string
      /** @count */
      readonly aggregates: number
      /** @count */
      readonly events: number
      /** By event type and version. @count */
      readonly kinds: readonly { readonly type: string; readonly version: number; readonly events: number }[]
    }[]
  }
  readonly commands: CommandCounts
  readonly queries: {
    /** @count */
    readonly total: number
    /** @count */
    readonly running: number
    /** The lag of the slowest query, in entries. @count */
    readonly lagMax: number
    /** Questions since the node started, by outcome. @count */
    readonly answered: number
    /** @count */
    readonly failed: number
  }
  readonly mesh: {
    /** @count */
    readonly members: number
    /** The number of other members that this node can reach. @count */
    readonly connected: number
    /** Partitions that this node leads. @count */
    readonly leads: number
  }
  /** @count */
  readonly quarantined: number
}

/** A state that differs from the result of replaying the events. */
export interface SnapshotDifference {
  readonly aggregate: AggregateKey
  /** Where the differing state was found: in the snapshot, or in the memory of the leader. */
  readonly where: 'snapshot' | 'memory'
  /** @count */
  readonly sequence: number
  /** The state as JSON, truncated to 2000 characters. */
  readonly found: string
  readonly replayed: string
}

/** The result of rebuilding one aggregate's snapshot. */
export interface RebuiltSnapshot {
  readonly aggregate: AggregateKey
  /**
   * `failed`: the history cannot be replayed, or the state is not JSON. `busy`: the aggregate kept changing, so try
   * again.
   */
  readonly result: 'rebuilt' | 'failed' | 'busy'
  /** The sequence of the new snapshot. */
  readonly sequence: number
  readonly differences: readonly SnapshotDifference[]
  readonly error: string | null
}

/** The progress of a snapshot rebuild. */
export interface SnapshotRebuildProgress {
  /** The number of aggregates that are done. @count */
  readonly done: number
  /** The number of aggregates that the leaders know of. It may grow during the rebuild. @count */
  readonly total: number
  /** The aggregate being rebuilt, and the progress of its replay. @count */
  readonly current: { readonly aggregate: AggregateKey; readonly sequence: number } | null
}

/** The result of a snapshot rebuild. */
export interface SnapshotRebuildSummary {
  /** @count */
  readonly rebuilt: number
  /** @count */
  readonly failed: number
  /** The number of aggregates that kept changing during the rebuild. Repeat the request. @count */
  readonly busy: number
  /** The first 100 of each. */
  readonly failures: readonly { readonly aggregate: AggregateKey; readonly error: string }[]
  readonly differences: readonly SnapshotDifference[]
  /** @count */
  readonly differencesTotal: number
}

/** The timeout and abort signal of a call. */
export interface InspectOptions {
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Options of a snapshot rebuild. */
export interface RebuildOptions {
  readonly signal?: AbortSignal
  /** Called as the rebuild progresses. */
  readonly onProgress?: (progress: SnapshotRebuildProgress) => void
}

/** Inspects aggregates and rebuilds their snapshots. */
export interface InspectionApi {
  /** Returns the snapshot of an aggregate from its leader, or null if there is none. */
  latestSnapshot(type: string, id: string, options?: InspectOptions): Promise<AggregateSnapshot | null>
  /** Returns statistics of an aggregate. The read is linearizable, and `sequence` is 0 without events. */
  aggregateStats(type: string, id: string, options?: InspectOptions): Promise<AggregateStats>
  /**
   * Rebuilds the snapshots of a type or one aggregate from the first event, one at a time on their leaders, and reports
   * states that differed. Resolves when all are done, even if some failed. Throws INVALID_ARGUMENT for a type without
   * snapshotEvery.
   */
  rebuildSnapshots(
    type: string,
    options?: RebuildOptions & { readonly id?: string },
  ): Promise<SnapshotRebuildSummary>
}
