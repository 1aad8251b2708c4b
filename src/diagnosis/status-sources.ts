// What a node knows of itself and its cluster: all that watchers and `status` go by, gathered from its parts.

import type { ArchiveState } from '../api/archive-status.ts'
import type { ConsumerStatus } from '../api/consumers-api.ts'
import type { MemberStatus, NodeStatus } from '../api/node-api.ts'
import type { ClusterState } from '../cluster/cluster-state.ts'
import type { LostLink } from '../cluster/member-contacts.ts'
import type { StandingMove } from '../cluster/move-watch.ts'
import type { QuarantineStatus } from '../partition/quarantine.ts'
import type { QueryReads } from '../query/define-query.ts'
import type { QueryStatus } from '../query/query.ts'
import type { RaftStatus } from '../raft/raft.ts'
import type { ReactionStatus } from '../reaction/reaction-status.ts'
import type { StuckTimers } from '../reaction/timers.ts'
import type { LeaderTable } from '../registry/leader-table.ts'
import type { TwiceHeld } from '../runtime/parts/claim-rules.ts'
import type { Contacts } from '../runtime/parts/contacts.ts'
import type { Unordered } from '../runtime/parts/cut-waits.ts'
import type { MissingReplicas } from '../runtime/parts/missing-replicas.ts'
import type { HeldUp } from '../runtime/removal/sweeper.ts'
import type { Truncation } from '../store/shared-log.ts'
import type { OddNames } from './filter-names.ts'

/** A member in contact that does not say what is wrong with it. `older`, `starting`: it does not know the question, or not yet. */
export interface Silent {
  readonly peerId: string
  readonly name: string
  readonly why: 'silent' | 'older' | 'starting'
}

/** What a member runs that every member should: its handlers and processes. */
export interface Running {
  readonly peerId: string
  readonly name: string
  /** `handler mails`, `process savings`. Null: not all of them have loaded. */
  readonly runs: readonly string[] | null
  /** Null: it has none. Left out by members of earlier releases. */
  readonly archive?: ArchiveState | null
}

/** A query that reads types with `ends` or `carry`, and does not say that it can do without what these remove. */
export interface NeedingQuery extends Pick<QueryReads, 'form'> {
  readonly name: string
  readonly types: readonly string[]
  /** Some of their events may be gone already: it is newer than that. */
  readonly mayLack: boolean
}

export interface StatusSources {
  /** Asks for this partition alone: for `explain`. */
  readonly only?: number
  readonly self: string
  /** Wall time. */
  readonly nowMs: number
  readonly state: ClusterState
  readonly table: LeaderTable
  readonly statusOf: (partition: number) => RaftStatus | undefined
  readonly contacts: Contacts
  /** Why a member stopped, as it said itself; null when it said nothing. */
  readonly lastWordsOf: (peerId: string) => string | null
  /** Until the level of the cluster rises. Left out where nobody asked for it. */
  readonly levelLeftMs?: number | null
  /** The level that a member understood when it connected last; undefined when this node has not heard it. */
  readonly heardLevel: (peerId: string) => number | undefined
  /** As far as they were asked, with this node. */
  readonly running: readonly Running[]
  /** Partitions of which this node has offloaded events to the archive. None when left out. */
  readonly offloadedPartitions?: readonly number[]
  /** Whether another member offloads old events, as it last reported. Undefined if it has not reported recently. */
  readonly offloadsOf?: (peerId: string) => boolean | undefined
  /** Some data are encrypted with keys that rest on the nodes alone. */
  readonly hasKeys: boolean
  /** Members that were asked for their problems in vain. */
  readonly silent: readonly Silent[]
  /** Voters that cannot be reached from here; null for none. */
  readonly missingOf: (partition: number) => MissingReplicas | null
  /** Moves of partitions that this node leads, and that do not get on. */
  readonly standing: readonly StandingMove[]
  readonly disk: NodeStatus['disk']
  /** The disk of this node takes too long for its syncs. `sinceMs`: wall time. `syncMs`: of one of them, about. */
  readonly slowDisk: { readonly sinceMs: number; readonly syncMs: number } | null
  /** Why this node is about to stop. */
  readonly failure: Error | undefined
  /** Why it takes no commands: its cluster was begun by mistake. */
  readonly refusal: Error | null
  /** As {@link MemberStatus} has it. */
  readonly clockOffsetOf: (peerId: string) => number | null
  /** Members that this node cannot dial, and those that cannot dial it, though they are connected. */
  readonly undialable: { readonly here: readonly string[]; readonly there: readonly string[] }
  /** Members that have no contact with each other, though both work. */
  readonly lostLinks: readonly LostLink[]
  /** That no member has been reached for some time, and what to do. */
  readonly noContact: string | null
  readonly heads: ReadonlyMap<number, number>
  /** `problem`: why a shared store cannot be used; null when it can. */
  readonly store: NodeStatus['store'] & { readonly problem: string | null }
  /** Of the node's own store, a line each. */
  readonly diskProblems: readonly string[]
  /** Entries that the shared store lost, as far as this node noticed it since it runs. */
  readonly truncations: readonly Truncation[]
  readonly queries: readonly QueryStatus[]
  readonly reactions: readonly ReactionStatus[]
  /** Handlers and processes here go on without the order of events; null: they wait for it, or nobody has asked for it. */
  readonly unordered: Unordered | null
  /** Timers of the partitions that this node leads, which do not fire. */
  readonly stuckTimers: readonly StuckTimers[]
  readonly consumers: readonly ConsumerStatus[]
  /** Unique values that two aggregates hold, by type. */
  readonly twiceHeld: readonly TwiceHeld[]
  /** Aggregates that this node met and could not load. */
  readonly quarantined: QuarantineStatus
  readonly commands: NodeStatus['commands']
  readonly leaderships: number
  /** When callers over TLS will refuse the certificate of this node; null without TLS. */
  readonly certificateEndsMs: number | null
  /** Kinds of events that rest here and that nothing which is loaded can read, a line each. */
  readonly historyProblems: readonly string[]
  readonly oddNames: readonly OddNames[]
  /** Of this node. None when left out. */
  readonly needingQueries?: readonly NeedingQuery[]
  /** In the partitions that this node leads. Nothing when left out. */
  readonly heldUp?: readonly HeldUp[]
  /** Files of the config directory that were not loaded, a line each. */
  readonly pluginProblems: readonly string[]
}
