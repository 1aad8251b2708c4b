// What a node is made of: what it takes to assemble one, and its parts as everything above them knows them.

import type { RemoteAggregates } from '../../client/remote-aggregates.ts'
import type { CatchUp } from '../../cluster/catch-up.ts'
import type { ClusterSettings, ClusterState } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller-log.ts'
import type { CopyLimits } from '../../cluster/copying.ts'
import type { Leaving } from '../../cluster/decommission/leaving.ts'
import type { PaceLimits } from '../../cluster/disk-pace.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { MemberContacts } from '../../cluster/member-contacts.ts'
import type { Membership } from '../../cluster/membership.ts'
import type { Reconciler } from '../../cluster/reconciler.ts'
import type { ReplacingTimes } from '../../cluster/replace-members.ts'
import type { SlowDisks } from '../../cluster/slow-disks.ts'
import type { Clock, Random } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import type { GlynError } from '../../core/errors.ts'
import type { ReleaseLevels } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import type { Erasure } from '../../erasure/erasure.ts'
import type { Detours } from '../../mesh/detours.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { AggregateBinding, AggregateHost } from '../../partition/aggregate-host.ts'
import type { Quarantine } from '../../partition/quarantine.ts'
import type { GroupListener, RaftEngine, RaftTiming } from '../../partition/raft-engine.ts'
import type { StartThread } from '../../plugin/start-thread.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { MessageInbox } from '../../pubsub/message-inbox.ts'
import type { Publisher } from '../../pubsub/publisher.ts'
import type { SharedFeed } from '../../pubsub/shared-feed.ts'
import type { HostedHandler, HostedProcess } from '../../reaction/hosted-reactions.ts'
import type { Reactions } from '../../reaction/reactions.ts'
import type { Announcer } from '../../registry/announcer.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { LeaderWait } from '../../registry/leader-wait.ts'
import type { Router } from '../../registry/router.ts'
import type { CreateSubjectKey } from '../../store/event-cipher.ts'
import type { KeyStore } from '../../store/key-store.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import type { LocalStore } from '../../store/store.ts'
import type { TwiceHeld } from './claim-rules.ts'
import type { Contacts } from './contacts.ts'
import type { EventOrder } from './event-order.ts'
import type { LogCopy } from './log-copy.ts'
import type { MissingReplicas } from './missing-replicas.ts'
import type { RemovalMarks } from './removal-marks.ts'
import type { RestorePoints } from './restore-points.ts'
import type { EventUpcaster } from './upcast-events.ts'

export interface NodePartsInit {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly store: LocalStore
  /** Where events rest. Left out: in `store`, replicated by Raft, which else only elects. */
  readonly shared?: SharedStore
  /** In memory when left out. Closed by whoever opened it. */
  readonly keys?: KeyStore
  /** Generates encryption keys. The default uses `node:crypto`. */
  readonly createSubjectKey?: CreateSubjectKey | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly timing: RaftTiming
  readonly topic: string
  readonly scope: string
  readonly name: string
  readonly role: 'full' | 'query'
  readonly zone?: string | undefined
  /** As in the member's record. Left out: this node keeps all events. */
  readonly oldEvents?: 'offloaded' | 'archive-alone' | undefined
  /** Shorter ones, for tests and simulations. */
  readonly replacing?: ReplacingTimes
  /** Smaller ones, for tests and simulations. */
  readonly copyLimits?: CopyLimits
  /** When a disk counts as slow, and when no more. */
  readonly paceLimits?: PaceLimits
  /** As in `RaftOptions`, for tests and simulations, whose logs are short. */
  readonly caughtUpEntriesMax?: number
  /** Another release than this one, for tests. */
  readonly release?: ReleaseLevels
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  /** Files of aggregates that could not be loaded, a line each. */
  readonly aggregateProblems?: () => readonly string[]
  /** Other code may be put into `aggregates` while the node runs. */
  readonly codeMayChange?: boolean
  /** What the names of registers of claims are made with. By chance when left out. */
  readonly claimSecret?: string
  /** None when left out. */
  readonly handlers?: readonly HostedHandler[]
  readonly processes?: readonly HostedProcess[]
  readonly startThread?: StartThread
  /** The cluster this node belongs to, once it does. */
  readonly settings: () => ClusterSettings | undefined
  /** This node must stop now. After a failure of the store, what it led was handed over first. */
  readonly onFatal: (error: Error) => void
  /** Before what it leads is handed over. */
  readonly onStoreFailed?: (error: Error) => void
  /** This node does not belong to the cluster any more. `hasLeft`: it wanted to go. */
  readonly onRemoved?: (error: GlynError, options: { readonly hasLeft: boolean }) => void
  /** How to say that no member can be reached, and after how long. In the log when left out. */
  readonly noContact?: { readonly tell: (text: string) => void; readonly tellAfterMs?: number }
  /** Actors that rest in the cache at most. */
  readonly actorsMax?: number
  /** Entries of a part of the reactions' checkpoints. */
  readonly checkpointsPerPartMax?: number
  /** Stands between consensus and the parts: the simulator sees what is committed before anyone acts on it. */
  readonly watch?: (partition: number, listener: GroupListener) => GroupListener
}

export interface NodeParts {
  /** As it was given, with ways around links that do not work. */
  readonly rpc: Detours
  readonly members: MemberCalls
  readonly memberContacts: MemberContacts
  readonly engine: RaftEngine
  readonly host: AggregateHost
  readonly quarantine: Quarantine
  readonly upcaster: EventUpcaster
  readonly controller: ControllerLog
  readonly membership: Membership
  readonly reconciler: Reconciler
  readonly leaving: Leaving
  /** With what was changed in the cluster through other nodes. */
  readonly catchUp: CatchUp
  readonly table: LeaderTable
  readonly router: Router
  readonly leaderWait: LeaderWait
  readonly remote: RemoteAggregates
  readonly announcer: Announcer
  readonly publisher: Publisher
  readonly feed: Feed
  /** On a shared store: the same feed. */
  readonly sharedFeed: SharedFeed | undefined
  /** Undefined on a shared store, which has none. */
  readonly order: EventOrder | undefined
  readonly erasure: Erasure
  readonly inbox: MessageInbox
  readonly reactions: Reactions
  readonly contacts: Contacts
  readonly logCopy: LogCopy
  readonly removalMarks: RemovalMarks
  readonly restorePoints: RestorePoints
  state(): ClusterState
  /** 1..partitions; empty before the cluster is known. */
  dataPartitions(): readonly number[]
  /** See {@link ClusterLookup.revision}. */
  revision(): number
  /** Where the aggregate is, or would be. */
  partitionOf(aggregate: AggregateKey): number
  isLocal(partition: number): boolean
  /** Voters that this node cannot reach. Null for none. */
  missingOf(partition: number): MissingReplicas | null
  readonly slowDisks: SlowDisks
  /** Why this node is about to stop. */
  failure(): Error | undefined
  /** That no member has been reached for some time, and what to do; null when all is well. */
  noContact(): string | null
  /** Unique values that two aggregates hold. */
  twiceHeld(): readonly TwiceHeld[]
  /** Opens what the store holds and starts every timer but those of membership. */
  start(): void
  /** Once the node belongs to a cluster. */
  startMembership(): void
  stop(): Promise<void>
}
