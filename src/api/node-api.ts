// What a running node offers to the library, the HTTP API and the CLI. Implemented by `createNode`.

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { LeaveProgress } from '../cluster/decommission/leaving.ts'
import type { AggregateKey, Command, CommandOptions, Metadata } from '../core/command.ts'
import type { DomainEvent, EventBatch, EventEnvelope } from '../core/event.ts'
import type { SubscriptionFilter } from '../core/event-filter.ts'
import type { Outcome } from '../core/outcome.ts'
import type { Position } from '../core/position.ts'
import type { NewQueryMessage } from '../core/query-message.ts'
import type { AccessToken } from '../core/rights.ts'
import type { Timing } from '../core/timings.ts'
import type { ForgetOptions, SubjectReport } from '../erasure/forgetting.ts'
import type { LostKeys } from '../erasure/lost-keys.ts'
import type { QueryQuestion } from '../query/define-query.ts'
import type { QueryStatus } from '../query/query.ts'
import type { HandlerFunction } from '../reaction/define-handler.ts'
import type { Append, AppendResult } from '../store/shared-store.ts'
import type { ClusterActivity, Flow, Speed, SpeedItem } from './activity.ts'
import type { ArchiveApi } from './archive-api.ts'
import type { NodeStatus, PlacementStatus, SharedSettings } from './cluster-status.ts'
import type { ConsumeOptions, ConsumersApi, ParkedEventsApi } from './consumers-api.ts'
import type { Deletion } from './deletion.ts'
import type { Explanation } from './explanation.ts'
import type { FailuresApi } from './failures-api.ts'
import type { InspectionApi, SystemStats } from './inspection.ts'
import type { LeftBehindApi } from './left-behind-api.ts'
import type { ProcessesApi } from './processes-api.ts'
import type { QueriesApi, ReadOptions } from './queries-api.ts'
import type { FoundList, Story } from './story-api.ts'
import type { TokensApi } from './tokens-api.ts'

export type { LeaveProgress } from '../cluster/decommission/leaving.ts'
export type {
  ForgetOptions,
  KeyCopyReport,
  MemberMemory,
  NotReached,
  SubjectReport,
} from '../erasure/forgetting.ts'
export type { LostKeys } from '../erasure/lost-keys.ts'
export type {
  DiskStatus,
  MemberStatus,
  NodeStatus,
  PartitionStatus,
  PlacementStatus,
  ProblemDetails,
  ProblemKind,
  SharedSettings,
} from './cluster-status.ts'
export type { ReadOptions } from './queries-api.ts'

/** A command that was sent, and may have no answer yet. */
export interface CommandUnderWay {
  readonly commandId: string
  /** Resolves when it has its answer. When it rejects, nothing that follows is tried. */
  readonly settled: Promise<void>
}

/** How a command is sent. */
export interface ExecuteOptions extends CommandOptions {
  /** A retry with the same id returns the first outcome. A UUIDv7 when left out. */
  readonly commandId?: string
  /**
   * `true` for a command that was sent before with this `commandId` and had no answer. When it is rejected now, or has nothing to
   * do, that is final: the earlier attempt, which may still be on its way, takes no effect any more. Without it a rejection is
   * decided afresh each time. What a node or a client sends again by itself is marked so. On a shared store no
   * rejection is final.
   */
  readonly retry?: boolean
  readonly metadata?: Metadata
  /** How long to try, over all retries and redirects. Default 10 000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Events that were decided elsewhere, of one aggregate: appended together or not at all. The node names the partition. */
export type GivenAppend = Omit<Append, 'partition'>

/** As a store answers, with the partition that `index` is of. */
export type GivenAppendResult =
  | (Extract<AppendResult, { type: 'appended' }> & { readonly partition: number })
  | Exclude<AppendResult, { type: 'appended' }>

/** Which state of an aggregate is read. */
export interface LoadOptions extends ReadOptions {
  /**
   * The state as it was: after the event with this sequence, or at this moment (ISO 8601, UTC when it has no offset). It is replayed with the
   * code of now. The present state when left out.
   */
  readonly at?: number | string
}

/** An aggregate as its leader has it. */
export interface LoadedAggregate<State = unknown> {
  readonly aggregate: AggregateKey
  /** 0 for an aggregate without events: `state` is the empty state then. */
  readonly sequence: number
  readonly state: State
  readonly position: Position
}

/** What the cluster is told of a backup. */
export interface FinishedBackup {
  /** The id of the cluster that it is of. */
  readonly cluster: string
  /** ISO 8601: when it was begun. */
  readonly takenAt: string
  /** More are to follow: the cluster says when the next one is late. */
  readonly isRepeated: boolean
}

/** What a node has loaded. */
export interface LoadedDefinitions {
  /** By aggregate type: the command names that its schemas list, or null when it has no list. */
  readonly aggregates: ReadonlyMap<string, readonly string[] | null>
  /** The schemas of these commands, by aggregate type and command name. Undefined: any data. */
  readonly commands: ReadonlyMap<string, Readonly<Record<string, StandardSchemaV1 | undefined>>>
  readonly queries: readonly string[]
  /** What each of these queries can be asked, as far as it has loaded. */
  readonly questions?: ReadonlyMap<string, readonly QueryQuestion[]>
  /** Why new data of an event do not fit their schema; null when they do, or nobody says what does. */
  eventIssues?(
    aggregateType: string,
    event: { readonly type: string; readonly version: number; readonly data: unknown },
  ): string | null
}

/** Where a subscription begins and ends. */
export interface SubscribeOptions {
  /** `start`, `now` (the moment of the call), or a token. */
  readonly from: 'start' | 'now' | (string & {})
  /**
   * `now`: ends after what was committed at the call, as far as the node knew. A token: when that is reached. Left out: it goes
   * on until `signal`, `break`, or the node closes.
   */
  readonly until?: 'now' | (string & {})
  /**
   * `cluster`: the events of all partitions come in one order, the same for every reader and for queries with this order. Left out: each
   * partition is in order. With `until` it ends where the order has passed that token, so later events of some partitions may come: go on
   * from `token()`. Needs a local store, and members that all run 0.4.0 or newer.
   */
  readonly order?: 'cluster'
  /**
   * True: events come in the version and under the name that their type has now, as far as the aggregate is loaded on the node,
   * and `filter` means these names. Else they come as they are stored.
   */
  readonly upcast?: boolean
  readonly signal?: AbortSignal
}

/** Events as an async iterable, once through: `for await (const event of node.subscribe(…))`. */
export interface Subscription<Envelope extends EventEnvelope = EventEnvelope>
  extends AsyncIterable<Envelope> {
  /**
   * Where to go on: a token of all that was handed out so far, whole commands only. Saved after the work on an event, it
   * makes that work happen at least once; the events of a command that was cut in the middle come again. That is also true if you
   * save it in the transaction of the work: to count each event once, store the event's `id` there too, and skip known ids.
   */
  token(): string
  /**
   * In place of one event after the other, what comes together: for a program that hands the events of a node on to many. Only on a
   * node, and not on a client. `token` says then where the iteration began.
   */
  batches?(): AsyncIterable<EventBatch<Envelope>>
}

/** A message that was sent. */
export interface PublishedMessage {
  /** Of the message: a UUIDv7. */
  readonly id: string
  /** The neighbours that it was handed to; they pass it on. 0 on a node that is alone, whose own queries have it. */
  readonly peers: number
}

/** The queries of one node, as it said itself. */
export interface NodeSubscribers {
  readonly peerId: string
  /** Of the node. */
  readonly name: string
  /** `unknown`: it did not answer in time, see `error`; it may run queries all the same. */
  readonly state: 'known' | 'unknown'
  readonly queries: readonly Pick<
    QueryStatus,
    'name' | 'version' | 'state' | 'lag' | 'lastError' | 'messages'
  >[]
  readonly error: string | null
}

/**
 * What every member answers for its cluster. Clients have all of it, too, over HTTP and over the mesh: an operation that calls one
 * of these methods is all that it takes.
 */
export interface MemberApi extends Pick<InspectionApi, 'latestSnapshot' | 'aggregateStats'> {
  /** Programs outside of the cluster that share the work of its events. */
  readonly consumers: ConsumersApi
  /**
   * Asks a query of the node that answers. With `after`, a token of a command, the answer includes what that command did: it waits until
   * the query has seen it, and throws QUERY_LAGGING when the time is up before.
   */
  query(
    name: string,
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options?: ReadOptions & { readonly after?: string },
  ): Promise<unknown>
  /**
   * Tells every query with an `onMessage`, on every node that can be reached, something that is no event: it is not stored,
   * has no order and comes at most once. Resolves when it is sent. Throws INVALID_ARGUMENT, MESSAGE_TOO_LARGE (above
   * 64 KiB of data), OVERLOADED, SHUTTING_DOWN.
   */
  publish(message: NewQueryMessage): Promise<PublishedMessage>
  /** Linearizable: includes every command acknowledged before the call. */
  loadAggregate(type: string, id: string, options?: LoadOptions): Promise<LoadedAggregate>
  /** Which nodes run which queries: asks every member, each for `timeoutMs` (default 2000) at most. Sorted by node name. */
  subscribers(options?: ReadOptions): Promise<readonly NodeSubscribers[]>
  /**
   * A token of all partitions, which includes everything that was acknowledged before the call, on whatever node. Throws
   * UNAVAILABLE when a partition has no leader for ten seconds.
   */
  heads(options?: ReadOptions): Promise<string>
  /**
   * The node that answers, its cluster as it sees it, its queries, and what is wrong. `brief` leaves out what grows with the number of
   * partitions: their list, and the positions of queries. The others are asked what is wrong with them, for a second at most; with `own`
   * they are not, and the problems are those that this node sees.
   */
  status(options?: ReadOptions & { readonly brief?: boolean; readonly own?: boolean }): Promise<NodeStatus>
  /** Which node holds which partition, and what has to move. */
  placement(options?: ReadOptions): Promise<PlacementStatus>
  /** What the cluster did in the last hour, as its nodes remember it. Asks every member that can be reached. */
  activity(options?: ReadOptions): Promise<ClusterActivity>
  /** What takes how long: commands by type, questions and handlers, in the last hour. Asks every member that can be reached. */
  speed(options?: ReadOptions): Promise<Speed>
  /** Who tells whom, and how much in the last hour: types of aggregates, and those who read their events. Asks as `speed` does. */
  flow(options?: ReadOptions): Promise<Flow>
  /**
   * The story of a business case: what led to what, and what comes next. `of` is an aggregate, `order/o-300`, or the id of an event, a
   * command or a correlation. Throws ENTITY_NOT_FOUND when nothing has this name, and TIMEOUT.
   */
  story(of: string, options?: ReadOptions): Promise<Story>
  /**
   * Aggregates with this id, or one that begins so; what the id of an event, a command or a correlation leads to; and types of events that
   * are called so. It looks for beginnings and types in what rests on this node.
   */
  find(text: string, options?: ReadOptions): Promise<FoundList>
  /**
   * Where an aggregate lives, why there, how far its replicas and queries are, and the last changes of leadership. It
   * asks every member that can be reached, and needs neither a leader nor a majority. The aggregate need not exist.
   */
  explain(type: string, id: string, options?: ReadOptions): Promise<Explanation>
}

/** Whether callers should come to a node. */
export interface Readiness {
  readonly isReady: boolean
  /** Why not: "it is stopping". Null when it is. */
  readonly reason: string | null
}

/** What a running node does, by name; `GlynNode` adds definitions and their types. */
export interface NodeApi extends InspectionApi, MemberApi {
  readonly peerId: string
  readonly clusterId: string
  /** Where others reach this node: multiaddrs with `/p2p/<peer id>`. */
  addresses(): readonly string[]
  /**
   * What `GET /readyz` says, for programs with a server of their own. A node is ready from when it has its replicas and its queries
   * have caught up for the first time, and while it reaches a majority of the replicas of most partitions, until it stops.
   */
  readiness(): Readiness
  /** What this node has loaded. */
  definitions(): LoadedDefinitions
  /** As `query`, and gives the answer as JSON in UTF-8: a server that hands on a large one need not read it. */
  queryJson: (...question: Parameters<MemberApi['query']>) => Promise<Uint8Array>
  /** Throws GlynError. A rejection by the domain is an outcome. */
  execute(type: string, id: string, command: Command, options?: ExecuteOptions): Promise<Outcome>
  /**
   * The same for a command that follows another one of its aggregate, which may be under way: it is decided after that, and not before. Left
   * out where the answer to the other has to be waited for.
   */
  executeNext?(before: CommandUnderWay, ...command: Parameters<NodeApi['execute']>): Promise<Outcome>
  /**
   * Appends events as they are: nothing is decided, types need not be loaded, but what loaded code cannot `apply` is refused
   * (AGGREGATE_FAILED). One result for each, in order; those of one aggregate are made in their order. A command id counts
   * once per aggregate, for ever, as for commands. Durable and published as commands are. Each append is atomic by itself:
   * when the call throws, some may be written. The same call again, with the same ids, finds out: those are `duplicate`.
   * Throws INVALID_ARGUMENT before anything is written, MESSAGE_TOO_LARGE, OVERLOADED, UNAVAILABLE.
   */
  append(appends: readonly GivenAppend[], options?: ReadOptions): Promise<readonly GivenAppendResult[]>
  /** Linearizable; by sequence. */
  loadEvents(
    type: string,
    id: string,
    options?: ReadOptions & { readonly fromSequence?: number; readonly limit?: number },
  ): Promise<readonly EventEnvelope[]>
  /** What there is to do with queries beside asking them. */
  readonly queries: QueriesApi
  /** What there is to do with events that handlers have parked. */
  readonly handlers: ParkedEventsApi
  /** What there is to do with commands of processes that were refused, and with events that they failed at. */
  readonly processes: ProcessesApi
  /** The same for queries, handlers, processes and consumers alike, on all nodes. */
  readonly failures: FailuresApi
  /** What handlers and processes have left whose files are gone. */
  readonly leftBehind: LeftBehindApi
  /** Who may do what over HTTP. */
  readonly tokens: TokensApi
  /** Waits for the archive, or repairs it. */
  readonly archive: ArchiveApi
  /** The same with their hashes, by name, as this node knows them now: for the server in front of it. */
  accessTokens(): ReadonlyMap<string, AccessToken>
  /**
   * Resolves when {@link accessTokens} has every change that was made at the call, through whatever node. Throws UNAVAILABLE when this node
   * cannot ask in time.
   */
  learnAccessTokens(options?: ReadOptions): Promise<void>
  /**
   * Calls the function for each event of a named consumer, as a handler: those of a partition in order, at least once. Programs that do
   * so under the same name, on whatever node or client, share the events. Resolves when `signal` is aborted or the node closes. Throws
   * ENTITY_NOT_FOUND for a consumer that does not exist, INVALID_ARGUMENT where `create` says something else than it was created with.
   */
  consume<Event extends DomainEvent = DomainEvent>(
    name: string,
    handle: HandlerFunction<Event>,
    options?: ConsumeOptions,
  ): Promise<void>
  /**
   * Committed events of all partitions, each partition in order, from `from` on: `start`, `now` (the moment of the call)
   * or a token; one that is ahead of the log waits for it. The events of one entry follow each other. With `until: 'now'`
   * it ends after what was committed at the call, as far as this node knew, with a token when that is reached, else only by `signal`, `break` or, with SHUTTING_DOWN, when the node
   * closes. Nothing is read ahead of a slow reader but one page. Throws INVALID_ARGUMENT for a token of another cluster.
   */
  subscribe(options: SubscribeOptions & { readonly filter?: SubscriptionFilter }): Subscription
  /**
   * A backup of all partitions while the node runs: the bytes of one file, which `glyn-node restore` takes. Everything that
   * was acknowledged before the call is in it, and nothing that is not committed; each partition up to where it was when the
   * backup began. Throws UNAVAILABLE when a partition has no leader, or none of its replicas can be read.
   */
  backup(options?: { readonly signal?: AbortSignal }): AsyncIterable<Uint8Array>
  /**
   * A backup is written whole, and is durable: the cluster remembers when it was made, and says when the next one is late. Throws
   * CLUSTER_MISMATCH for that of another cluster, INVALID_ARGUMENT for a time that is none, and UNAVAILABLE.
   */
  noteBackup(backup: FinishedBackup): Promise<void>
  /** How long commands, questions and handlers took on this node since it runs: for the server in front of it. */
  timings(): Readonly<Record<SpeedItem['kind'], ReadonlyMap<string, Timing>>>
  /** Counts of this node: of its disk, and of what was asked of it since it runs. */
  systemStats(): Promise<SystemStats>
  /**
   * Handlers and processes that are stopped because the shared store has lost events, see `lost` in their status, go on within
   * seconds, on every node: with the first event that came after the loss, and maybe some before it once more. Throws
   * INVALID_ARGUMENT where the nodes keep the events themselves, and UNAVAILABLE.
   */
  resumeReactions(): Promise<void>
  /**
   * The cluster of this node was begun beside an older one and takes no commands: this says that it was no mistake, and it takes
   * them again. Throws INVALID_ARGUMENT when it takes them anyway.
   */
  keepCluster(): Promise<void>
  /**
   * Destroys the keys of a subject on every node, for ever: the data of its events cannot be read any more, and nothing is
   * stored for it again (SUBJECT_FORGOTTEN). Waits for members that do not confirm; the report says who has. Those that
   * could not be reached forget when they are back. It also names what this does not reach. May be called again. Throws ENTITY_NOT_FOUND for a subject without keys,
   * unless it is forced, and what the store of keys throws.
   */
  forget(subject: string, options?: ForgetOptions): Promise<SubjectReport>
  /**
   * Removes all events of an aggregate from the history, for ever, on every node: it takes no more commands (AGGREGATE_ENDED), and its id is
   * not free again. Waits until every query, handler, process and consumer has handled them; the answer names those that have not by then, and
   * what this does not reach. May be called again. Throws ENTITY_NOT_FOUND for an aggregate without events, INVALID_ARGUMENT on a shared store,
   * and UNAVAILABLE.
   */
  deleteAggregate(type: string, id: string, options?: ReadOptions): Promise<Deletion>
  /** Who has forgotten a subject, and what that does not reach. Changes nothing. Asks every member, for 2000 ms at most when left out. */
  forgetStatus(subject: string, options?: ReadOptions): Promise<SubjectReport>
  /**
   * Which keys of subjects no member has, though events need them. Reads all of the history, for 600 000 ms at most when left out, and
   * changes nothing. Throws UNAVAILABLE when a partition cannot be read.
   */
  lostKeys(options?: ReadOptions): Promise<LostKeys>
  /**
   * Declares the keys that `lostKeys` finds lost for ever: readers get `glyn.Forgotten` in place of their events, and go on. A copy of
   * such a key that turns up later is destroyed. Throws UNAVAILABLE, too, when a member that may have them cannot be asked.
   */
  forgetLostKeys(options?: ReadOptions): Promise<LostKeys>
  /**
   * Changes what all members share, while they run: replicas move where that is needed. Resolves with what holds now. Throws
   * INVALID_ARGUMENT, also while a member runs an older release.
   */
  changeSettings(settings: Partial<SharedSettings>): Promise<SharedSettings>
  /**
   * Removes a member for ever, at once: for one that is dead. Throws ENTITY_NOT_FOUND, INVALID_ARGUMENT when the others
   * could not go on without it, and UNAVAILABLE when that is only so until replicas have moved, or the controller has no
   * majority.
   */
  removeMember(peerId: string): Promise<void>
  /**
   * This node leaves for ever: its replicas and leaderships move to others while commands go on; then it is removed and
   * closes. Resolves when it is closed. Throws INVALID_ARGUMENT for the last node that holds replicas. When the signal
   * is aborted, or this process ends, the node goes on leaving, also after a restart.
   */
  leave(options?: {
    readonly signal?: AbortSignal
    readonly onProgress?: (progress: LeaveProgress) => void
  }): Promise<void>
  /** Stays after all; what moved away comes back. */
  cancelLeave(): Promise<void>
  /** Hands leaderships over, finishes what was accepted, closes. Idempotent. */
  close(): Promise<void>
}
