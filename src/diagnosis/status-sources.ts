// The inputs of `status` and of the health checks: everything that a node knows about itself and its cluster.

import type { QuarantineStatus } from '../aggregates/quarantine.ts'
import type { ArchiveState } from '../api/archive-status.ts'
import type { ConsumerStatus } from '../api/consumers-api.ts'
import type { MemberStatus, NodeStatus } from '../api/node-api.ts'
import type { ClusterState } from '../cluster/cluster-state.ts'
import type { Contacts } from '../cluster/contacts.ts'
import type { LostLink } from '../cluster/member-contacts.ts'
import type { MissingReplicas } from '../cluster/missing-replicas.ts'
import type { StalledMove } from '../cluster/move-watch.ts'
import type { DuplicateClaims } from '../features/claims/claim-reservations.ts'
import type { Unordered } from '../features/ordering/cut-waits.ts'
import type { BlockedRemoval } from '../features/retention/sweeper.ts'
import type { RaftStatus } from '../raft/raft.ts'
import type { StuckTimers } from '../readers/process/timers.ts'
import type { QueryReads } from '../readers/query/define-query.ts'
import type { QueryStatus } from '../readers/query/query.ts'
import type { ReactionStatus } from '../readers/reactions/reaction-status.ts'
import type { LeaderTable } from '../registry/leader-table.ts'
import type { Truncation } from '../store/shared-log.ts'
import type { FilterNameIssues } from './filter-names.ts'

/**
 * A connected member that did not report its problems. `older` means that its release lacks the RPC method, and
 * `starting` that it does not serve the method yet.
 */
export interface UnresponsiveMember {
  readonly peerId: string
  readonly name: string
  readonly why: 'silent' | 'older' | 'starting'
}

/** The handlers, process managers and archive of a member, which should be the same on all members. */
export interface MemberWorkload {
  readonly peerId: string
  readonly name: string
  /** Names such as `handler mails` or `process savings`. Null unless all of them have loaded. */
  readonly runs: readonly string[] | null
  /** Null if the member has no archive. Older releases omit this field. */
  readonly archive?: ArchiveState | null
}

/**
 * A query that reads aggregate types with `ends` or `carry`, and does not declare that it tolerates the removal of
 * their events.
 */
export interface RetentionBlockingQuery extends Pick<QueryReads, 'form'> {
  readonly name: string
  readonly types: readonly string[]
  /** Whether some of these events may have been removed before the query was added. */
  readonly mayLack: boolean
}

export interface StatusSources {
  /** Restricts the checks to this partition, for `explain`. */
  readonly only?: number
  readonly self: string
  /** Wall-clock time. */
  readonly nowMs: number
  readonly state: ClusterState
  readonly table: LeaderTable
  readonly statusOf: (partition: number) => RaftStatus | undefined
  readonly contacts: Contacts
  /** Returns the shutdown reason that a member announced, or null if it announced none. */
  readonly shutdownReasonOf: (peerId: string) => string | null
  /** The time until the cluster level rises. Omitted if it was not requested. */
  readonly levelLeftMs?: number | null
  /**
   * Returns the level that a member announced when it last connected, or undefined if this node has not received one.
   */
  readonly announcedLevel: (peerId: string) => number | undefined
  /** This node and the members that were polled. */
  readonly running: readonly MemberWorkload[]
  /** The partitions whose events this node has offloaded to the archive. Defaults to none. */
  readonly offloadedPartitions?: readonly number[]
  /** Whether another member offloads old events, as it last reported. Undefined if it has not reported recently. */
  readonly offloadsOf?: (peerId: string) => boolean | undefined
  /** Whether some data is encrypted with keys that are stored only on the nodes. */
  readonly hasKeys: boolean
  /** The members that did not respond to the request for their problems. */
  readonly silent: readonly UnresponsiveMember[]
  /** Returns the voters that this node cannot reach, or null if there are none. */
  readonly missingOf: (partition: number) => MissingReplicas | null
  /** Stalled replica moves in the partitions that this node leads. */
  readonly stalledMoves: readonly StalledMove[]
  readonly disk: NodeStatus['disk']
  /**
   * Set while this node's disk syncs are too slow. `sinceMs` is wall-clock time, and `syncMs` is the approximate
   * duration of one sync.
   */
  readonly slowDisk: { readonly sinceMs: number; readonly syncMs: number } | null
  /** The error that is about to stop this node. */
  readonly failure: Error | undefined
  /** Set if the node refuses commands because its cluster was created by mistake. */
  readonly refusal: Error | null
  /** See {@link MemberStatus}. */
  readonly clockOffsetOf: (peerId: string) => number | null
  /** Connected members that this node cannot dial (`here`), and those that cannot dial this node (`there`). */
  readonly undialable: { readonly here: readonly string[]; readonly there: readonly string[] }
  /** Pairs of running members that cannot reach each other. */
  readonly lostLinks: readonly LostLink[]
  /** A message with advice, set if no member has been reachable for some time. */
  readonly noContact: string | null
  readonly heads: ReadonlyMap<number, number>
  /** `problem` says why a shared store is unusable, and is null otherwise. */
  readonly store: NodeStatus['store'] & { readonly problem: string | null }
  /** Problems of the node's local store, one line each. */
  readonly diskProblems: readonly string[]
  /** Losses of entries in the shared store that this node has detected since it started. */
  readonly truncations: readonly Truncation[]
  readonly queries: readonly QueryStatus[]
  readonly reactions: readonly ReactionStatus[]
  /**
   * Set while this node's handlers and process managers run without waiting for the global order. Null if they wait, or
   * if the order is not in use.
   */
  readonly unordered: Unordered | null
  /** Timers that cannot fire, in the partitions that this node leads. */
  readonly stuckTimers: readonly StuckTimers[]
  readonly consumers: readonly ConsumerStatus[]
  /** Unique values that two aggregates have claimed, by type. */
  readonly duplicateClaims: readonly DuplicateClaims[]
  /** Aggregates that this node failed to load. */
  readonly quarantined: QuarantineStatus
  readonly commands: NodeStatus['commands']
  readonly leaderships: number
  /** The expiry time of this node's TLS certificate, or null without TLS. */
  readonly certificateExpiresMs: number | null
  /** Stored event kinds that no loaded aggregate can read, one line each. */
  readonly historyProblems: readonly string[]
  readonly filterNameIssues: readonly FilterNameIssues[]
  /** The queries on this node that block retention. Defaults to none. */
  readonly retentionBlockingQueries?: readonly RetentionBlockingQuery[]
  /** Blocked removals of events in the partitions that this node leads. Defaults to none. */
  readonly blockedRemovals?: readonly BlockedRemoval[]
  /** Files of the config directory that failed to load, one line each. */
  readonly pluginProblems: readonly string[]
}
