// The responses of the HTTP API. `response-schemas.ts` generates their schemas from these types and their docstrings.

import type { QuarantinedAggregate } from '../../src/aggregates/quarantine.ts'
import type { Ticket } from '../../src/api/access/ticket-api.ts'
import type { OwnAccess, TokenStatus } from '../../src/api/access/tokens-api.ts'
import type { SignedJwt } from '../../src/api/access/users-api.ts'
import type {
  ArchiveRepair,
  ArchiveSync,
  ConfirmedOff,
  SavedKeys,
  SkippedErasures,
} from '../../src/api/history/archive-api.ts'
import type { Deletion } from '../../src/api/history/deletion.ts'
import type { FoundSubject, LostKeys, SubjectReport } from '../../src/api/history/erasure-reports.ts'
import type { ResumedWrites, StoppedWrites } from '../../src/api/history/write-stop.ts'
import type {
  LeaveProgress,
  LoadedAggregate,
  NodeSubscribers,
  PublishedMessage,
} from '../../src/api/node-api.ts'
import type {
  ConsumerStatus,
  ParkedEvent,
  ParkedEventOutcome,
  PulledEvents,
} from '../../src/api/readers/consumers-api.ts'
import type { FailureList, FailureOutcome } from '../../src/api/readers/failures-api.ts'
import type { PauseOutcome } from '../../src/api/readers/handlers-api.ts'
import type { LeftBehind } from '../../src/api/readers/left-behind-api.ts'
import type {
  FinishedInstance,
  InstanceCounts,
  InstanceEnd,
  InstanceList,
  MigratedInstances,
  RefusedCommand,
  RefusedOutcome,
} from '../../src/api/readers/processes-api.ts'
import type {
  OpenedProjection,
  PartitionProgress,
  ProjectionPage,
} from '../../src/api/readers/projections-api.ts'
import type {
  ParkedList,
  ParkedOutcome,
  QueryStatus,
  QueryVerification,
  SqlAnswer,
} from '../../src/api/readers/queries-api.ts'
import type { ReactionTotal } from '../../src/api/readers/reaction-totals.ts'
import type { ClusterActivity, Flow, Speed } from '../../src/api/status/activity.ts'
import type { NodeStatus, PlacementStatus, SharedSettings } from '../../src/api/status/cluster-status.ts'
import type { Explanation } from '../../src/api/status/explanation.ts'
import type {
  AggregateSnapshot,
  AggregateStats,
  SnapshotRebuildProgress,
  SnapshotRebuildSummary,
  SystemStats,
} from '../../src/api/status/inspection.ts'
import type { RunTimeline } from '../../src/api/status/run-timeline.ts'
import type { FoundList, Story } from '../../src/api/status/story-api.ts'
import type { SharedWatchMessage } from '../../src/api/streams/shared-watch-protocol.ts'
import type { WatchHistory } from '../../src/api/streams/watch-api.ts'
import type { AggregateKey } from '../../src/core/aggregate/command.ts'
import type { Accepted, Outcome, Rejected } from '../../src/core/aggregate/outcome.ts'
import type { ErrorBody } from '../../src/core/errors.ts'
import type { EventEnvelope } from '../../src/core/events/event.ts'
import type { Position } from '../../src/core/history/position.ts'

/**
 * The type of each response, by the name of its schema in the OpenAPI document. Run `npm run schemas` after changing
 * one of these types or its docstrings.
 */
export interface Responses {
  readonly Accepted: Accepted
  readonly AggregateStats: AggregateStats
  readonly AllLeftBehind: readonly LeftBehind[]
  readonly ArchiveRepair: ArchiveRepair
  readonly ArchiveSync: ArchiveSync
  readonly SavedKeys: SavedKeys
  readonly StoppedWrites: StoppedWrites
  readonly ResumedWrites: ResumedWrites
  readonly ResumedCluster: { readonly wasPaused: boolean }
  readonly ClusterActivity: ClusterActivity
  readonly ConfirmedOff: ConfirmedOff
  readonly ConsumerStatus: ConsumerStatus
  readonly ConsumerStatuses: readonly ConsumerStatus[]
  readonly Deletion: Deletion
  readonly ErrorBody: ErrorBody
  readonly Event: EventEnvelope
  readonly Explanation: Explanation
  readonly FailureOutcome: FailureOutcome
  readonly Failures: FailureList
  readonly Flow: Flow
  readonly FinishedInstance: FinishedInstance
  readonly Found: FoundList
  readonly InstanceCounts: InstanceCounts
  readonly InstanceEnd: InstanceEnd
  readonly InstanceList: InstanceList
  readonly LeaveProgress: { readonly event: 'leaving' } & LeaveProgress
  readonly LeftBehind: LeftBehind
  readonly LoadedAggregate: LoadedAggregate
  readonly FoundSubject: FoundSubject
  readonly LostKeys: LostKeys
  readonly MigratedInstances: MigratedInstances
  readonly NodeStatus: NodeStatus
  readonly OpenedProjection: OpenedProjection
  readonly Outcome: Outcome
  readonly OwnAccess: OwnAccess
  readonly ParkedEvent: ParkedEvent
  readonly ParkedEventOutcome: ParkedEventOutcome
  readonly ParkedEvents: readonly ParkedEvent[]
  readonly ParkedList: ParkedList
  readonly ParkedOutcome: ParkedOutcome
  readonly PauseOutcome: PauseOutcome
  readonly Placement: PlacementStatus
  readonly Position: Position
  readonly ProjectionPage: ProjectionPage
  readonly PublishedMessage: PublishedMessage
  readonly PulledEvents: PulledEvents
  readonly QuarantinedAggregate: QuarantinedAggregate
  readonly QueryStatus: QueryStatus
  readonly QueryStatuses: readonly QueryStatus[]
  readonly QueryVerification: QueryVerification
  readonly ReactionTotal: ReactionTotal
  readonly ReactionTotals: readonly ReactionTotal[]
  readonly RefusedCommand: RefusedCommand
  readonly RefusedCommands: readonly RefusedCommand[]
  readonly RefusedOutcome: RefusedOutcome
  readonly Rejected: Rejected
  readonly RestrictedTicket: Ticket
  readonly SharedSettings: SharedSettings
  readonly SignedJwt: SignedJwt
  readonly SkippedErasures: SkippedErasures
  readonly Snapshot: AggregateSnapshot
  readonly SnapshotRebuildProgress: { readonly event: 'rebuilding' } & SnapshotRebuildProgress
  readonly SnapshotRebuildSummary: { readonly event: 'rebuilt' } & SnapshotRebuildSummary
  readonly Speed: Speed
  readonly SqlAnswer: SqlAnswer
  readonly Story: Story
  readonly RunTimeline: RunTimeline
  readonly SubjectReport: SubjectReport
  readonly Subscribers: readonly NodeSubscribers[]
  readonly SystemStats: SystemStats
  readonly Token: TokenStatus
  readonly Tokens: readonly TokenStatus[]
  readonly WatchListUpdate: SharedWatchMessage
  readonly WatchedHistory: WatchHistory

  // The following responses exist only in the HTTP API.
  readonly Alive: { readonly status: 'ok' }
  readonly AppendAnswer: { readonly key: LineKey; readonly result: AppendLineResult } | FailedLine
  readonly BatchAnswer: { readonly key: LineKey; readonly outcome: Outcome } | FailedLine
  readonly CommandListAnswer: (Indexed & { readonly outcome: Outcome }) | (Indexed & Responses['Error'])
  readonly CreatedToken: TokenStatus & { readonly token: string }
  readonly Document: Readonly<Record<string, unknown>>
  readonly Error: { readonly error: ErrorBody }
  readonly Heads: { readonly token: string }
  readonly Kept: { readonly kept: true }
  readonly Lease: { readonly lease: string }
  readonly LeaveLine:
    | Responses['LeaveProgress' | 'Error']
    | { readonly event: 'left'; readonly peerId: string }
  readonly NoData: Record<never, never>
  readonly NotedBackup: { readonly noted: true }
  /** The answer to the question. */
  readonly QueryAnswer: unknown
  readonly Ready: { readonly status: 'ready'; readonly peerId: string }
  readonly Removed: { readonly removed: string }
  readonly RemovedConsumer: { readonly removed: string }
  readonly ReportedProjection: { readonly reported: string }
  readonly RevokedToken: { readonly revoked: string }
  readonly SnapshotRebuildLine: Responses['SnapshotRebuildProgress' | 'SnapshotRebuildSummary' | 'Error']
  readonly Staying: { readonly staying: string }
  readonly StreamReady: {
    /** Identifies the history of the ids in this stream. Send it as `history` when you resume. */
    readonly history?: string
  }
  /** The whole answer to the question. */
  readonly WatchedAnswer: unknown
  readonly WatchedToken: Record<never, never>
}

/** Parts of responses that requests contain too. The document refers to the zod schemas with these names. */
export interface RequestParts {
  readonly AggregateKey: AggregateKey
  readonly PartitionProgress: PartitionProgress
}

/** Matches a response to its request line. Defaults to the line number. */
type LineKey = string | number

interface FailedLine {
  /** Null if the line could not be parsed, which ends the request. */
  readonly key: LineKey | null
  readonly error: ErrorBody
}

interface Indexed {
  /** The index of the command in the request, from 0. @count */
  readonly index: number
}

type AppendLineResult =
  | { readonly type: 'appended'; readonly position: Position }
  | {
      readonly type: 'conflict'
      /** @count */
      readonly sequence: number
    }
  | { readonly type: 'duplicate'; readonly events: readonly EventEnvelope[] }
