// What each member reports before events are removed: the progress of its queries, its running copies and its archive.
// Every member is asked each time, because only the member knows what its queries have parked. The types here are protocol.
import type { ArchiveState } from '../../api/history/archive-status.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { forgottenEventType, removedEventType } from '../../core/aggregate/system-types.ts'
import { messageOf } from '../../core/errors.ts'
import { type EventFilter, type RenamedTypes, toStoredFilter } from '../../core/events/event-filter.ts'
import { parseToken } from '../../core/history/token.ts'
import { processOf } from '../../readers/process/process-aggregate.ts'
import { handlesDeletions, type QueryDeclaration } from '../../readers/query/query-declaration.ts'
import { readsType } from '../../readers/reader.ts'
import type { QueryReader, ReaderView } from '../../readers/reader-view.ts'
import type { EventUpcaster } from '../../readers/upcast-events.ts'
import type { Reason } from './blocker.ts'
import type { RunningCopies, RunningCopy } from './running-copies.ts'

export const askTimeoutMs = 5000
/** The time that is assumed if the leader does not say how long it waits. */
const assumedTimeoutMs = 2000
/** A query gets this share of the time that its member has, so that a stuck query is named instead of the member. */
const queryTimeShare = 0.5

/** The progress of one member's query in a partition. */
export interface QueryRemovalProgress extends Pick<QueryDeclaration, 'form' | 'filter'> {
  readonly name: string
  /** True if the query has loaded and does not declare that it can be rebuilt without ended aggregates. */
  readonly needsEnded: boolean
  /** Whether it declares that it handles `glyn.Removed`. Absent until it has loaded. */
  readonly handlesRemoved?: boolean | undefined
  /** The last processed index. It also accounts for a version that is being built. */
  readonly index: number
  /** Why the query is not advancing, if that is known. */
  readonly standing: string
  /** Whether its lag is normal. */
  readonly wait?: Reason['wait']
  /** The aggregates with parked events, limited to those in the request if it names any. */
  readonly parked: readonly AggregateKey[]
  /** The stored event types that can pass its filter, after renames on its node. Absent if any type can. */
  readonly storedTypes?: readonly string[] | undefined
  /** The member has the query's definition, but no read model, because the query is placed on other nodes. */
  readonly isStandby?: true
}

/** What a leader wants to remove. */
export interface RemovalRequest {
  /** If absent, any aggregate may be removed. */
  readonly aggregates?: readonly AggregateKey[]
  /** How long the leader waits for the answer. */
  readonly timeoutMs?: number
  readonly isDeleting?: boolean
}

export interface MemberAnswer {
  readonly queries: readonly QueryRemovalProgress[]
  /** The read model files of deleted queries, which may be restored. */
  readonly unclaimed: readonly string[]
  readonly copies: readonly (Omit<RunningCopy, 'ends'> & { readonly index: number })[]
  /** The last index that this member has verified in the archive, or null if it has no archive. */
  readonly archived: number | null
}

/** `answer` is the error message if the member did not answer. */
export type MemberAnswers = readonly { readonly node: string; readonly answer: MemberAnswer | string }[]

interface ReadersRequest extends RemovalRequest {
  readonly partition: number
}

export interface MemberReports {
  /** Returns this member's name as it appears in answers. */
  ownName(): string
  /** Asks all members. Set `isDeleting` when calling from {@link RunningCopies.deleting}. */
  ask(partition: number, options?: Omit<ReadersRequest, 'partition'>): Promise<MemberAnswers>
}

export interface MemberReportsNeeds {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly readers: Pick<ReaderView, 'queries' | 'standbyQueries' | 'unclaimedReadModels'>
  readonly upcaster: Pick<EventUpcaster, 'renamed'>
  readonly copies: Pick<RunningCopies, 'list'>
  /** Returns null if this node has no archive. */
  readonly archive: () => Pick<ArchiveState, 'token'> | null
}

/** Serves this node's report from now on, so its queries must already be started. */
export function createMemberReports(needs: MemberReportsNeeds): MemberReports {
  const { state, readers, upcaster, copies } = needs
  const { self } = needs.members

  const report = needs.members.method<ReadersRequest, MemberAnswer>(
    'removals.readers',
    'open-in-outage',
    async ({ partition, ...wanted }, asker) => ({
      // Read this in the same turn as the queries, because a query's file may appear or disappear.
      unclaimed: readers.unclaimedReadModels(),
      queries: (await progressOfQueries(readers, partition, wanted)).map(query => ({
        ...query,
        storedTypes: storedTypesOf(query.filter, upcaster.renamed),
      })),
      copies: copies
        .list(wanted.isDeleting === true ? asker : undefined)
        .map(({ ends, ...copy }) => ({ ...copy, index: ends.get(partition) ?? 0 })),
      archived: archivedIndexOf(needs.archive(), partition),
    }),
  )

  return {
    ownName: () => state().nodes.get(self)?.name ?? self,
    async ask(partition, options = {}) {
      const { timeoutMs = askTimeoutMs } = options
      const request: ReadersRequest = { ...options, partition, timeoutMs }
      return await Promise.all(
        members(state()).map(async ({ peerId, name }) => ({
          node: name,
          answer: await report.on(peerId, request, { timeoutMs }).catch(messageOf),
        })),
      )
    },
  }
}

/** Returns the progress of this node's queries. Only a query that reads a wanted aggregate is asked for its parked events. */
export async function progressOfQueries(
  readers: Pick<ReaderView, 'queries' | 'standbyQueries'>,
  partition: number,
  request: RemovalRequest = {},
): Promise<readonly QueryRemovalProgress[]> {
  const standby = readers.standbyQueries().map(progressOfStandby)
  return [
    ...standby,
    ...(await Promise.all(readers.queries().map(query => progressOfQuery(query, partition, request)))),
  ]
}

/** The query has nothing to handle here. Its needs still count, because its last copy may be lost and await a rebuild. */
const progressOfStandby = (query: QueryDeclaration): QueryRemovalProgress => ({
  name: query.name,
  form: query.form,
  filter: query.filter,
  needsEnded: query.needsEnded !== false,
  handlesRemoved: query.handlesRemoved,
  index: Number.MAX_SAFE_INTEGER,
  standing: 'it runs on other nodes',
  parked: [],
  isStandby: true,
})

async function progressOfQuery(
  query: QueryReader,
  partition: number,
  { aggregates, isDeleting, timeoutMs = assumedTimeoutMs }: RemovalRequest,
): Promise<QueryRemovalProgress> {
  const { name, filter, serving, next } = query
  const { state, reason, building } = query.status
  const why = reason === undefined ? '' : `: ${reason}`
  const isHealthy = ['running', 'catching-up', 'loading'].includes(building?.state ?? state)
  const wait = building === null ? 'lag' : 'planned'
  const progress: QueryRemovalProgress = {
    name,
    form: serving?.form ?? 'definition',
    filter,
    // A query that is being rebuilt blocks by its position already.
    needsEnded: serving !== undefined && serving.needsEnded !== false && next === undefined,
    handlesRemoved: (next ?? serving)?.handlesRemoved,
    index: serving !== undefined && building === null ? await query.checkpoint(partition) : 0,
    standing: building === null ? `it is ${state}${why}` : 'its next version is being built',
    wait: isHealthy ? wait : undefined,
    parked: [],
  }
  const among = aggregates?.filter(one => processOf(one.type) === undefined && readsType(filter, one))
  const queryMs = Math.ceil(timeoutMs * queryTimeShare)
  let failure = 'it has parked events and cannot list them'
  try {
    const parked = await query.parkedAggregates({ among, timeoutMs: queryMs })
    failure = 'its rows cannot be written to disk'
    // A busy query reports only its last commit, so the next attempt of the deletion gets a newer one.
    if (isDeleting === true && among?.length)
      await (progress.index > 0 && mayLoseKeptRows(query) ? query.sync(queryMs) : query.commit(queryMs))
    return { ...progress, parked }
  } catch (error) {
    // Index 0 blocks whatever this query reads, and nothing else.
    return { ...progress, index: 0, standing: `${failure} (${messageOf(error)})`, wait: undefined }
  }
}

/**
 * After a power failure, an open read model handles its newest events again. It cannot once they are deleted, so a query
 * that keeps their amounts would lose them.
 */
const mayLoseKeptRows = ({ serving, status: { state } }: QueryReader): boolean =>
  serving?.form === 'definition' &&
  serving.needsEnded !== false &&
  handlesDeletions(serving) &&
  !['loading', 'stopped', 'failed'].includes(state)

function storedTypesOf(filter: EventFilter, renamed: RenamedTypes): readonly string[] | undefined {
  const isAddedForStores = (type: string): boolean =>
    [forgottenEventType, removedEventType].includes(type) && filter.eventTypes?.includes(type) === false
  return toStoredFilter(filter, renamed).eventTypes?.filter(type => !isAddedForStores(type))
}

const archivedIndexOf = (archive: Pick<ArchiveState, 'token'> | null, partition: number): number | null =>
  archive && (parseToken(archive.token ?? '').get(partition) ?? 0)
