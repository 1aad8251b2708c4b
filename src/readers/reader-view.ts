// One view of how far every reader is. Features ask this view instead of the engines that run queries, handlers,
// process managers and consumers. It calls no other member, except in `consumers` and `reportedConsumers`.
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { EventFilter } from '../core/events/event-filter.ts'
import { parseToken } from '../core/history/token.ts'
import type { ConsumerDefinition, Consumers, StoredConsumer } from './consumer/consumer.ts'
import { isSameAggregateKey, type ParkedOwner } from './dead-letters/parked-events.ts'
import type { FailingPartition } from './query/host/query-lifecycle.ts'
import type { QueryStatus } from './query/query.ts'
import type { QueryDeclaration } from './query/query-declaration.ts'
import type { QueryHost } from './query/query-host.ts'
import type { PendingWork } from './reaction-host/pending-readers.ts'
import type { Reactions } from './reaction-host/reactions.ts'
import type { LastReader } from './reactions/partition/partition-cursors.ts'
import type { LastEvent, Reader } from './reader.ts'

/** How long `hasParked` waits for the thread of a query. */
const parkedTimeoutMs = 2000

/** A query of this node, as it was when it was listed. Each copy of a query reads all partitions. */
export interface QueryReader extends Reader {
  readonly kind: 'query'
  /** Passes what the serving version or the version being built reads. It passes everything until the query has loaded. */
  readonly filter: EventFilter
  readonly status: QueryStatus
  /** What the serving version reads. Undefined until the query has loaded. */
  readonly serving: QueryDeclaration | undefined
  /** What the version that is being built reads. */
  readonly next: QueryDeclaration | undefined
  /** Returns the checkpoint of the serving version, which is 0 for a partition that it has not read. */
  checkpoint(partition: number): Promise<number>
  /** Ends the open transaction of a busy query, which its checkpoint does not cover. Throws like {@link QueryHost.ask}. */
  commit(timeoutMs: number): Promise<void>
  /** Makes the serving version survive a power failure, up to that checkpoint. Throws like {@link QueryHost.ask}. */
  sync(timeoutMs: number): Promise<unknown>
  /**
   * Returns the aggregates with parked entries, or only those `among` a list. Throws like {@link QueryHost.ask} if the
   * query has parked entries and does not answer.
   */
  parkedAggregates(options: {
    readonly among?: readonly AggregateKey[] | undefined
    readonly timeoutMs: number
  }): Promise<readonly AggregateKey[]>
  /** Returns the partitions in which the serving version is failing. */
  failing(): readonly FailingPartition[]
  /** See {@link QueryHost.skipBackoff}. */
  skipBackoff(partition: number, action: 'retry' | 'park'): boolean
}

/** A reader that runs on the leader of each partition. Its checkpoint is unknown in the partitions that other nodes lead. */
export interface LeaderReader extends Reader {
  readonly kind: 'handler' | 'process' | 'consumer'
  /** Returns the reader's failing and parked events in one partition, or undefined if it does not run there yet. */
  owner(partition: number): ParkedOwner | undefined
  /** Like `owner`, for all partitions that this node leads. */
  owners(): Promise<ReadonlyMap<number, ParkedOwner>>
}

export interface ReactionReader extends LeaderReader {
  readonly kind: 'handler' | 'process'
  readonly isActivity?: true
  /** The original name, under which its data is stored. */
  readonly formerly: string
  /** Whether its definition declares that it handles `glyn.Removed`. */
  readonly handlesRemoved: boolean
}

export interface ConsumerReader extends LeaderReader {
  readonly kind: 'consumer'
  /** A consumer in the global order keeps all checkpoints in one partition. Use `reportedConsumers` for its progress. */
  readonly order: ConsumerDefinition['order']
  /** True for a projection that could not be rebuilt without the events that `ends` and `carry` remove. */
  readonly needsEnded: boolean
}

export interface ReaderView {
  /** Returns the queries of this node, sorted by name, including those that have not loaded. */
  queries(): readonly QueryReader[]
  /** Returns what the queries read that are defined on this node, but placed on others. */
  standbyQueries(): readonly QueryDeclaration[]
  /** Returns the handlers and process managers that have loaded on this node. */
  reactions(): readonly ReactionReader[]
  /**
   * Returns the consumers. The `cached` list may be slightly stale. The `current` list comes from its leader, and throws
   * if that is unavailable.
   */
  consumers(list: 'cached' | 'current'): Promise<readonly ConsumerReader[]>
  /** Returns the consumers with the progress that the leaders of all partitions report now. It works on any node. */
  reportedConsumers(options?: { readonly timeoutMs: number }): Promise<readonly Reader[]>
  /** Returns the read model files that belong to no loaded query. Their queries may be restored. */
  unclaimedReadModels(): readonly string[]
  /** Returns the handler and process files that have not loaded. Their filters are unknown. */
  unloadedFiles(): readonly string[]
  /** Returns the slowest handler or process of a partition that this node leads, or undefined while that is unknown. */
  slowestReaction(partition: number): LastReader | undefined
  /** See {@link Reactions.pendingWork}. */
  pendingWork(last: LastEvent): Promise<readonly PendingWork[]>
}

interface ConsumerReport extends Pick<ConsumerDefinition, 'name' | 'filter'> {
  /** Absent until every leader has reported. */
  readonly token?: string
  readonly parked: number
}

export interface ReaderSources {
  readonly queries: Pick<
    QueryHost,
    'status' | 'reads' | 'ask' | 'failing' | 'skipBackoff' | 'unclaimedReadModels' | 'isAheadOfFile'
  >
  readonly reactions: Pick<
    Reactions,
    'reads' | 'owners' | 'checkpointOf' | 'consumerIn' | 'unloadedFiles' | 'lastReader' | 'pendingWork'
  > & { readonly consumers: Pick<Reactions['consumers'], 'owners'> }
  readonly consumerList: { known(): Promise<Consumers>; load(options: object): Promise<Consumers> }
  /** Asks the leaders of all partitions. */
  readonly consumers: {
    list(options?: { readonly timeoutMs: number }): Promise<readonly ConsumerReport[]>
    parked(name: string): Promise<ParkedList>
  }
}

type ParkedList = readonly { readonly aggregate: AggregateKey }[]

export function createReaderView(sources: ReaderSources): ReaderView {
  const { queries, reactions, consumerList, consumers } = sources
  return {
    queries() {
      const reads = new Map(queries.reads().map(one => [one.name, one]))
      const failing = Map.groupBy(queries.failing(), ({ name }) => name)
      return queries.status().map(status => ({
        ...queryReader(queries, status, reads.get(status.name)),
        failing: () => failing.get(status.name) ?? [],
      }))
    },
    standbyQueries() {
      const running = new Set(queries.status().map(({ name }) => name))
      return queries
        .reads()
        .flatMap(({ name, next, ...reads }) => (running.has(name) ? [] : { ...(next ?? reads), name }))
    },
    reactions: () => reactions.reads().map(reaction => reactionReader(reactions, reaction)),
    async consumers(list) {
      const { byName } = await (list === 'current' ? consumerList.load({}) : consumerList.known())
      return Object.values(byName).map(consumer => consumerReader(reactions, consumer))
    },
    reportedConsumers: async options =>
      (await consumers.list(options)).map(report => reportedConsumer(consumers, report)),
    unclaimedReadModels: () => queries.unclaimedReadModels(),
    unloadedFiles: () => reactions.unloadedFiles(),
    slowestReaction: partition => reactions.lastReader(partition),
    pendingWork: last => reactions.pendingWork(last),
  }
}

function queryReader(
  host: ReaderSources['queries'],
  status: QueryStatus,
  serving: (QueryDeclaration & { readonly next?: QueryDeclaration }) | undefined,
): Omit<QueryReader, 'failing'> {
  const { name } = status
  const { filter = {}, next } = serving ?? {}
  const parkedAggregates: QueryReader['parkedAggregates'] = async ({ among, timeoutMs }) => {
    if (status.parked + status.held === 0 || among?.length === 0) return []
    const parameters = among === undefined ? {} : { among }
    const parked = await host.ask(name, 'parked', parameters, { kind: 'parked-aggregates', timeoutMs })
    return parked as readonly AggregateKey[]
  }
  return {
    kind: 'query',
    name,
    filter: next === undefined ? filter : unionOf(filter, next.filter),
    status,
    serving,
    next,
    checkpoint: async partition => status.positions[partition] ?? 0,
    async commit(timeoutMs) {
      if (host.isAheadOfFile(name)) await host.ask(name, 'a commit', {}, { kind: 'commit', timeoutMs })
    },
    sync: timeoutMs => host.ask(name, 'the fsync of its file', {}, { kind: 'sync', timeoutMs }),
    hasParked: async aggregate =>
      (await parkedAggregates({ among: [aggregate], timeoutMs: parkedTimeoutMs })).length > 0,
    parkedAggregates,
    skipBackoff: (partition, action) => host.skipBackoff(name, partition, action),
  }
}

function reactionReader(
  reactions: ReaderSources['reactions'],
  reaction: Pick<ReactionReader, 'kind' | 'isActivity' | 'name' | 'formerly' | 'filter' | 'handlesRemoved'>,
): ReactionReader {
  const { kind, name } = reaction
  const owner: LeaderReader['owner'] = partition => reactions.owners(kind, name).get(partition)
  return {
    ...reaction,
    checkpoint: async partition => reactions.checkpointOf(kind, name, partition),
    hasParked: (aggregate, partition) => mayHaveParked(owner(partition), aggregate),
    owner,
    owners: async () => reactions.owners(kind, name),
  }
}

function consumerReader(reactions: ReaderSources['reactions'], consumer: StoredConsumer): ConsumerReader {
  const { name, filter, order } = consumer
  const owner = (partition: number) => reactions.consumerIn(consumer, partition)
  return {
    kind: 'consumer',
    name,
    filter,
    order,
    needsEnded: consumer.projection?.needsEnded === true,
    checkpoint: async partition => (await owner(partition)?.status())?.places?.get(partition),
    hasParked: (aggregate, partition) => mayHaveParked(owner(partition), aggregate),
    owner,
    owners: () => reactions.consumers.owners(consumer),
  }
}

function reportedConsumer(
  consumers: ReaderSources['consumers'],
  { name, filter, token, parked }: ConsumerReport,
): Reader {
  const checkpoints = token === undefined ? undefined : parseToken(token)
  let list: Promise<ParkedList> | undefined
  return {
    kind: 'consumer',
    name,
    filter,
    checkpoint: async partition => checkpoints && (checkpoints.get(partition) ?? 0),
    async hasParked(aggregate) {
      if (parked === 0) return false
      list ??= consumers.parked(name)
      return includes(await list, aggregate)
    },
  }
}

/** Without an owner the list is unknown, for example because the leadership has just ended. That must not count as an empty list. */
const mayHaveParked = async (owner: ParkedOwner | undefined, aggregate: AggregateKey): Promise<boolean> =>
  owner === undefined || includes(await owner.parked(0), aggregate)

const includes = (list: ParkedList, aggregate: AggregateKey): boolean =>
  list.some(one => isSameAggregateKey(one.aggregate, aggregate))

/** Returns a filter that passes at least what either of the two passes. */
const unionOf = (one: EventFilter, other: EventFilter): EventFilter => ({
  ...(one.aggregateTypes &&
    other.aggregateTypes && { aggregateTypes: [...one.aggregateTypes, ...other.aggregateTypes] }),
  ...(one.eventTypes && other.eventTypes && { eventTypes: [...one.eventTypes, ...other.eventTypes] }),
})
