// What a node says of its cluster: members, partitions, what is wrong, and where replicas belong.
import type { QuarantineStatus } from '../partition/quarantine.ts'
import type { QueryStatus } from '../query/query.ts'
import type { ReactionStatus } from '../reaction/reaction-status.ts'
import type { ArchiveState } from './archive-status.ts'
import type { ConsumerStatus } from './consumers-api.ts'
import type { CommandCounts } from './inspection.ts'

/** One member of the cluster, as the node sees it that was asked. */
export interface MemberStatus {
  readonly peerId: string
  readonly name: string
  readonly state: 'active' | 'draining' | 'removed'
  readonly role: 'full' | 'query'
  readonly addresses: readonly string[]
  readonly reachable: boolean
  /** ISO 8601, as this node sees it; null when it is reachable. */
  readonly unreachableSince: string | null
  /** Why it stopped, as it said itself: `it was stopped`, or what failed. Null when it is reachable or said nothing. */
  readonly lastWords: string | null
  /** Peer ids of members that work, and that it does not hear, or that do not hear it: look at the network between them. */
  readonly noContactWith: readonly string[]
  /** As it was started with; null when it said none. */
  readonly zone: string | null
  /** It has been away for so long that others have taken its replicas, where there are enough. They come back with it. */
  readonly isMissing: boolean
  /**
   * `kept`: it keeps all events. `offloaded`: it leaves old events to the archive (`--keep-local`), and relies on another voter for a full
   * copy. `archive-alone`: it offloads without one. Null if that is not known. Releases before 0.5.0 leave it out.
   */
  readonly oldEvents?: 'kept' | 'offloaded' | 'archive-alone' | null | undefined
  /** The highest level that its release understands, see `cluster.level` of {@link NodeStatus}. */
  readonly level: number
  /** How far its clock is ahead of that of this node. Null while it is not known, and of members of older releases. */
  readonly clockOffsetMs: number | null
  /** Data partitions that it leads. */
  readonly leads: number
}

/** What a cluster was formed with, and can be changed later. */
export interface SharedSettings {
  /** Voters of a partition at most: an odd number. */
  readonly replicas: number
  /** After a member has been missing for so long, its replicas go to others. 0: never. */
  readonly replaceAfterMs: number
}

/** One partition: who leads it and who holds it. */
export interface PartitionStatus {
  readonly id: number
  /** Peer id, or null when this node knows of none. */
  readonly leader: string | null
  readonly term: number
  /** Peer ids. */
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  /** On a shared store: the last index of the partition there, as far as this node knows. */
  readonly commitIndex: number
}

/** The disk that a data directory is on. */
export interface DiskStatus {
  /** Of the data directory. */
  readonly path: string
  readonly freeBytes: number
  readonly totalBytes: number
  /** Until it is full, if the history goes on growing as in the last week. Null when it does not grow, or rests elsewhere. */
  readonly daysLeft: number | null
}

/** The node that was asked, its cluster, its queries, and what is wrong. */
export interface NodeStatus {
  readonly node: {
    readonly peerId: string
    readonly name: string
    readonly version: string
    readonly addresses: readonly string[]
    readonly dataDirectory: string | null
    readonly uptimeSeconds: number
    /** When callers over HTTPS will refuse its certificate. ISO 8601; null without TLS. */
    readonly certificateEnds: string | null
    /** `failed`: its store failed; it hands over what it leads, and stops. */
    readonly state: 'starting' | 'joining' | 'ready' | 'stopping' | 'failed'
  }
  /** Where events rest: on the nodes, or in a store that all of them share. Without secrets. */
  readonly store: {
    readonly type: 'local' | 'shared'
    readonly location: string
    /** Of the database in the data directory of this node. */
    readonly bytes: number
    /** About so much of them would be free for new events if this node compressed old ones (`compressAfter`). Left out: it does, or has none. */
    readonly savesBytes?: number
    /** How long the disk of this node took for each commit since it runs. Left out in memory, and by earlier releases. */
    readonly syncs?: CommandCounts['durations']
    /** The disk has been too slow for some time, so this node leads nothing that another can lead. */
    readonly isSlow?: boolean
  }
  /** Of the data directory; null in memory, and where the system does not tell. */
  readonly disk: DiskStatus | null
  readonly cluster: {
    readonly id: string
    readonly topic: string
    readonly scope: string
    readonly partitions: number
    readonly replicas: number
    /** After a member has been missing for so long, its replicas go to others. 0: never. */
    readonly replaceAfterMs: number
    /** The zones of its members, if there are several. `stops`: partitions that have no majority without this zone. */
    readonly zones: readonly { readonly name: string; readonly stops: readonly number[] }[]
    /**
     * What every member can read, and so may be written. Rises by itself once all members run a newer release; from then on none of
     * them can go back to an older one.
     */
    readonly level: number
    /**
     * After an upgrade, milliseconds until the level rises: until then each member can go back, and what is new is refused. Null while a
     * member is older, and when nothing waits.
     */
    readonly levelRisesInMs: number | null
    /** ISO 8601: when the newest backup was made that the cluster was told of. Null: of none. */
    readonly lastBackup: string | null
  }
  /** Where the history is copied to, as the member says it that does so, if it was heard. Null: nowhere. */
  readonly archive: ArchiveState | null
  readonly members: readonly MemberStatus[]
  /** How many partitions, the controller among them, are not as they should be. */
  readonly partitionCounts: {
    /** Their commands wait: for an election, or for a majority of their voters. */
    readonly withoutLeader: number
    /** Led, while a voter cannot be reached. */
    readonly withoutReplica: number
    /** Replicas are on their way to their wanted places. */
    readonly moving: number
  }
  /** Controller group first (id 0), then the data partitions. Empty in a brief status. */
  readonly partitions: readonly PartitionStatus[]
  readonly queries: readonly QueryStatus[]
  /** Handlers and processes, as far as this node runs them: for the partitions that it leads. */
  readonly reactions: readonly ReactionStatus[]
  /** Named consumers, in the whole cluster. */
  readonly consumers: readonly ConsumerStatus[]
  /** Aggregates whose history does not fit their file, as far as this node met them since it runs. */
  readonly quarantined: QuarantineStatus
  readonly commands: CommandCounts
  /** How often this node has begun to lead a partition since it runs. */
  readonly leaderships: number
  /** What is degraded anywhere in the cluster and what to do, in words. Empty when all is well. */
  readonly problems: readonly string[]
  /** What each of the problems is about, in the same order. */
  readonly problemKinds: readonly ProblemKind[]
  /** The same problems for programs, in the same order. */
  readonly problemDetails: readonly ProblemDetails[]
  /** Worth knowing, and no problem: a line each. */
  readonly notes: readonly string[]
  /** All that is watched. `lost`: the problems that break it; 0 while it holds. */
  readonly promises: readonly (Pick<ProblemDetails, 'severity'> & {
    readonly name: string
    readonly holds: string
    readonly lost: number
  })[]
}

/** A promise that does not hold: what is wrong, since when, for whom, and what to do. */
export interface ProblemDetails {
  /** Its name in the table of promises, as in the label of `glyn_promise_lost`. Later releases may know others. */
  readonly promise: string
  /** How much it matters. */
  readonly severity: 'critical' | 'warning' | 'info'
  readonly what: string
  /** Null where `what` says it. */
  readonly todo: string | null
  /** Those that have it, or see it. Empty: the whole cluster has. */
  readonly nodes: readonly { readonly peerId: string; readonly name: string }[]
  /** ISO 8601, as far as the nodes know. */
  readonly since: string
  /** Something takes its time, and there is nothing to do. */
  readonly isPassing: boolean
}

/** What a problem is about. `history`: events that nothing here can read; `plugin`: a file that was not loaded. */
export type ProblemKind =
  | 'node'
  | 'disk'
  | 'store'
  | 'member'
  | 'clock'
  | 'upgrade'
  | 'partition'
  | 'replica'
  | 'query'
  | 'reaction'
  | 'consumer'
  | 'aggregate'
  | 'history'
  | 'plugin'
  | 'backup'

/** Which node holds which partition, and what has to move. */
export interface PlacementStatus {
  readonly partitions: readonly {
    readonly id: number
    readonly leader: string | null
    /** Peer ids of the wanted replicas, the preferred leader first. */
    readonly wanted: readonly string[]
    readonly voters: readonly string[]
    readonly learners: readonly string[]
  }[]
  readonly nodes: readonly {
    readonly peerId: string
    readonly name: string
    readonly leads: number
    readonly votes: number
    readonly learns: number
    /** Partitions that prefer it as their leader, and that want it as a replica. */
    readonly wantedLeads: number
    readonly wantedReplicas: number
  }[]
  /** What has to happen until every partition has the replicas that are wanted. */
  readonly moves: readonly {
    readonly partition: number
    readonly peerId: string
    readonly name: string
    readonly from: 'voter' | 'learner' | 'none'
    readonly to: 'voter' | 'learner' | 'none'
  }[]
  /** Every replica and every leadership is where it belongs. */
  readonly asWanted: boolean
}
