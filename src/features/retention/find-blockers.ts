// Finds what blocks the removal of events: queries, handlers, processes and consumers that have not handled them, and copies in progress.
// Every member is asked each time, because only the member knows what its queries have parked. A member that does not answer blocks, too.
import type { ArchiveState } from '../../api/archive-status.ts'
import type { ConsumersApi } from '../../api/consumers-api.ts'
import { checkMember } from '../../cluster/cluster-state.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import type { AggregateKey } from '../../core/command.ts'
import { hasCode, messageOf } from '../../core/errors.ts'
import { type EventFilter, type RenamedTypes, toStoredFilter } from '../../core/event-filter.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import { forgottenEventType, removedEventType } from '../../core/system-types.ts'
import { parseToken } from '../../core/token.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { StoredConsumer } from '../../readers/consumer/consumer.ts'
import { isSameAggregateKey } from '../../readers/dead-letters/parked-events.ts'
import { processOf } from '../../readers/process/process-aggregate.ts'
import type { QueryReads } from '../../readers/query/define-query.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { isOnlyLag, type LastEvent, mayRead, readsType } from '../../readers/reactions/pending-readers.ts'
import type { Blocker, BlockerCheck, NodeReason, Purpose, Reason } from './blocker.ts'
import { createProcessBlockers } from './process-blockers.ts'
import type { RunningCopies, RunningCopy } from './running-copies.ts'

const method = 'removals.readers'
export const askTimeoutMs = 5000
/** Older leaders do not say how long they wait, and give a deletion three seconds in total. */
const olderLeaderTimeoutMs = 2000
/** A query gets this share of the time that its member has, so that a stuck query is named instead of the member. */
const queryTimeShare = 0.5
const pageEvents = 1000

/** The progress of one member's query in a partition. */
export interface QueryRemovalProgress extends Pick<QueryReads, 'form' | 'filter'> {
  readonly name: string
  /** True if the query has loaded and does not declare that it can be rebuilt without ended aggregates. */
  readonly needsEnded: boolean
  /** The last processed index. It also accounts for a version that is being built. */
  readonly index: number
  /** Why the query is not advancing, if that is known. */
  readonly standing: string
  /** Whether its lag is normal. Releases up to 0.4.0 leave this out. */
  readonly wait?: Reason['wait']
  /** The aggregates with parked events, limited to those in the request if it names any. */
  readonly parked: readonly AggregateKey[]
  /** The stored event types that can pass its filter, after renames on its node. Absent if any type can. */
  readonly storedTypes?: readonly string[] | undefined
}

/** What a leader wants to remove. Releases up to 0.4.0 neither send nor read these fields. */
export interface RemovalRequest {
  /** If absent, any aggregate may be removed. */
  readonly aggregates?: readonly AggregateKey[]
  /** How long the leader waits for the answer. */
  readonly timeoutMs?: number
}

/** The local information from which a member answers. */
export interface LocalBlockerSources {
  queries(partition: number, wanted: RemovalRequest): Promise<readonly QueryRemovalProgress[]>
  /** Returns the `unclaimedReadModels` of the member's queries. Defaults to none. */
  unclaimed?(): readonly string[]
  /** Returns null if the member has no archive. */
  archive(): Pick<ArchiveState, 'token'> | null
}

interface MemberAnswer {
  readonly queries: readonly QueryRemovalProgress[]
  /** The read model files of deleted queries, which may be restored. */
  readonly unclaimed: readonly string[]
  readonly copies: readonly (Omit<RunningCopy, 'ends'> & { readonly index: number })[]
  /** The last index that this member has verified in the archive, or null if it has no archive. */
  readonly archived: number | null
  /** The member overwrites removed events in its database. Releases up to 0.4.0 do not, and leave this out. */
  readonly erasesRows?: true
}

/** `answer` is the error message if the member did not answer. */
export type MemberAnswers = readonly { readonly node: string; readonly answer: MemberAnswer | string }[]

interface ReadersRequest extends RemovalRequest {
  readonly partition: number
  readonly isDeleting?: boolean
}

export interface BlockerFinder {
  /** Returns this member's name as it appears in answers. */
  ownName(): string
  /** Asks all members. Set `isDeleting` when calling from {@link RunningCopies.deleting}. */
  ask(partition: number, options?: Omit<ReadersRequest, 'partition'>): Promise<MemberAnswers>
  /**
   * Returns the blockers of each aggregate. All must share a type and a partition. Throws like any call to a leader.
   */
  findBlockers(
    lasts: readonly LastEvent[],
    facts: { readonly answers: MemberAnswers; readonly purpose: Purpose },
  ): Promise<readonly (readonly Blocker[])[]>
}

export interface BlockerFinderInit {
  readonly self: string
  readonly rpc: Rpc
  readonly parts: Pick<
    NodeParts,
    'router' | 'host' | 'remote' | 'partitionOf' | 'state' | 'reactions' | 'upcaster'
  >
  readonly here: LocalBlockerSources
  readonly copies: RunningCopies
  /** Loads the up-to-date list of consumers. Throws if it is unavailable. */
  readonly consumers: () => Promise<readonly StoredConsumer[]>
  /** Needed for consumers in the global order, whose checkpoints are stored in another partition. */
  readonly consumersApi: Pick<ConsumersApi, 'list' | 'parked'>
}

export function createBlockerFinder(init: BlockerFinderInit): BlockerFinder {
  const { self, rpc, parts, here } = init
  const { host, state, reactions, upcaster } = parts
  const { listedBy, neededByInstances } = createProcessBlockers(parts)

  const ownName = (): string => state().nodes.get(self)?.name ?? self

  const localAnswer = async (
    asker: string,
    { partition, isDeleting, ...wanted }: ReadersRequest,
  ): Promise<MemberAnswer> => ({
    // Read this in the same turn as the queries, because a query's file may appear or disappear.
    unclaimed: here.unclaimed?.() ?? [],
    queries: (await here.queries(partition, wanted)).map(query => ({
      ...query,
      storedTypes: storedTypesOf(query.filter, upcaster.renamed),
    })),
    copies: init.copies
      .list(isDeleting === true ? asker : undefined)
      .map(({ ends, ...copy }) => ({ ...copy, index: ends.get(partition) ?? 0 })),
    archived: archivedOf(here.archive(), partition),
    erasesRows: true,
  })

  rpc.serve(method, async (from, body) => {
    checkMember(state(), from)
    return encodeJson(await localAnswer(from, decodeJson<ReadersRequest>(body)))
  })

  async function ask(
    partition: number,
    options: Omit<ReadersRequest, 'partition'> = {},
  ): Promise<MemberAnswers> {
    const { timeoutMs = askTimeoutMs } = options
    const request: ReadersRequest = { ...options, partition, timeoutMs }
    const members = [...state().nodes.values()].filter(node => node.state !== 'removed')
    return await Promise.all(
      members.map(async ({ peerId, name: node }) => {
        try {
          if (peerId === self) return { node, answer: await localAnswer(self, request) }
          const answer = await rpc.request(peerId, method, encodeJson(request), { timeoutMs })
          return { node, answer: decodeJson<MemberAnswer>(answer) }
        } catch (error) {
          return { node, answer: messageOf(error) }
        }
      }),
    )
  }

  async function consumersInOrder(consumers: readonly StoredConsumer[]): Promise<readonly BlockerCheck[]> {
    const known = consumers.length === 0 ? [] : await init.consumersApi.list()
    return await Promise.all(
      consumers.map(async ({ name, filter }): Promise<BlockerCheck> => {
        const { token, parked = 0 } = known.find(one => one.name === name) ?? {}
        if (token === undefined)
          return last => (mayRead(filter, last) ? [`consumer ${name}: its position is not known yet`] : [])
        const parkedEvents = parked === 0 ? [] : await init.consumersApi.parked(name)
        return last => {
          const { aggregate, partition, index } = last
          if (!mayRead(filter, last)) return []
          if ((parseToken(token).get(partition) ?? 0) < index)
            return [`consumer ${name} has not handled all events of ${aggregateName(aggregate)}`]
          if (!parkedEvents.some(one => isSameAggregateKey(one.aggregate, aggregate))) return []
          return [
            `consumer ${name} has put events of ${aggregateName(aggregate)} aside: glyn-node consumers parked ${name}, then retry or drop them`,
          ]
        }
      }),
    )
  }

  /** Adds the types of the aggregate's events, if it can be loaded. */
  async function withHistory(last: LastEvent, purpose: Purpose): Promise<LastEvent> {
    const eventTypes = new Set<string>()
    for (let fromSequence = 1; ; ) {
      const page = await host
        .loadEvents(last.partition, last.aggregate, { fromSequence, limit: pageEvents })
        .catch((error: unknown) => {
          describeLoadFailure(last.aggregate, error)
          return null
        })
      if (page === null) return last
      for (const { type } of page) eventTypes.add(type)
      const end = page.at(-1)
      if (end === undefined || page.length < pageEvents) break
      // Retention checks hundreds of aggregates in every round, so it does not read long ones.
      if (purpose !== 'delete') return last
      fromSequence = end.sequence + 1
    }
    return { ...last, history: { eventTypes: [...eventTypes], renamed: upcaster.renamed } }
  }

  async function findBlockers(
    lasts: readonly LastEvent[],
    { answers, purpose }: Parameters<BlockerFinder['findBlockers']>[1],
  ): ReturnType<BlockerFinder['findBlockers']> {
    const [first] = lasts
    if (first === undefined) return []
    const process = processOf(first.aggregate.type)
    const reads = (filter: EventFilter): boolean =>
      process === undefined && readsType(filter, first.aggregate)
    const consumers = (await init.consumers()).filter(({ filter }) => reads(filter))
    const byPartition = consumers.filter(({ order }) => order === undefined)
    const queries = answers.flatMap(({ answer }) => (typeof answer === 'string' ? [] : answer.queries))
    const hasEventFilter = [...queries, ...reactions.reads(), ...consumers].some(
      ({ filter }) => reads(filter) && filter.eventTypes !== undefined,
    )
    const targets = hasEventFilter ? await Promise.all(lasts.map(last => withHistory(last, purpose))) : lasts
    // Positions are read first, so that an event that is parked meanwhile is on the lists when those are read.
    const behind = await Promise.all(targets.map(last => reactions.pendingReaders(last, byPartition)))
    const processes = reactions
      .reads()
      .filter(({ kind, formerly, filter }) => kind === 'process' && (formerly === process || reads(filter)))
    const checks = [
      ...(await consumersInOrder(consumers.filter(({ order }) => order !== undefined))),
      ...(await Promise.all(processes.map(listedBy))),
    ]
    const own = ownName()
    const isReadByProcess = process === undefined && processes.length > 0
    return await Promise.all(
      targets.map(async (last, at) => {
        const texts = [...(behind[at] ?? []), ...checks.flatMap(check => check(last))]
        const lines = [
          ...reasonsIn(answers, last, { purpose, reads }),
          ...texts.map(
            (text): NodeReason =>
              isOnlyLag(text, last.aggregate) ? { node: own, text, wait: 'lag' } : { node: own, text },
          ),
        ]
        if (lines.length > 0 || !isReadByProcess) return groupByText(lines)
        const needed = await neededByInstances(last, purpose).catch((error: unknown) => [
          { text: describeLoadFailure(last.aggregate, error) },
        ])
        return needed.map(reason => ({ ...reason, nodes: [own] }))
      }),
    )
  }

  return { ownName, ask, findBlockers }
}

function storedTypesOf(filter: EventFilter, renamed: RenamedTypes): readonly string[] | undefined {
  const isAddedForStores = (type: string): boolean =>
    [forgottenEventType, removedEventType].includes(type) && filter.eventTypes?.includes(type) === false
  return toStoredFilter(filter, renamed).eventTypes?.filter(type => !isAddedForStores(type))
}

const archivedOf = (archive: ReturnType<LocalBlockerSources['archive']>, partition: number): number | null =>
  archive && (parseToken(archive.token ?? '').get(partition) ?? 0)

/** Checks only the members' answers. For a deletion whose other checks have passed already. */
export const blockingCopies = (answers: MemberAnswers, last: LastEvent): readonly Blocker[] =>
  groupByText(reasonsIn(answers, last, { purpose: 'delete', reads: () => false }))

/** The blockers in the members' answers. */
function reasonsIn(
  answers: MemberAnswers,
  { aggregate, partition, index, history }: LastEvent,
  { purpose, reads }: { readonly purpose: Purpose; readonly reads: (filter: EventFilter) => boolean },
): readonly NodeReason[] {
  const lines = answers.flatMap(({ node, answer }): readonly NodeReason[] => {
    if (typeof answer === 'string')
      return [
        {
          node,
          text: `how far its queries are is not known (${answer}): start it, or remove it from the cluster`,
        },
      ]
    // A restored query will receive a deletion. Only its file can say whether it needs the events of ended aggregates.
    const unclaimed = purpose !== 'delete' && reads({}) ? answer.unclaimed : []
    const planned = [
      ...unclaimed.map(
        path =>
          `a query whose file is gone may come back and need them: its read model is kept for a day, unless you remove ${path}`,
      ),
      ...answer.copies.filter(isBlocking).map(({ name }) => `${name} is being made`),
    ]
    return [
      ...answer.queries
        .filter(isReader)
        .flatMap(ofQuery)
        .map(reason => ({ ...reason, node })),
      ...planned.map((text): NodeReason => ({ node, text, wait: 'planned' })),
    ]
  })
  const archives = answers.flatMap(({ node, answer }) =>
    typeof answer === 'string' || answer.archived === null ? [] : { node, through: answer.archived },
  )
  if (purpose !== 'release' || archives.some(({ through }) => through >= index)) return lines
  const text = `the archive does not have entry ${index} of partition ${partition} yet`
  return [...lines, ...archives.map(({ node }): NodeReason => ({ node, text, wait: 'lag' }))]

  function isReader({ filter, storedTypes }: QueryRemovalProgress): boolean {
    if (!reads(filter)) return false
    return storedTypes === undefined || (history?.eventTypes.some(type => storedTypes.includes(type)) ?? true)
  }

  function ofQuery({
    name,
    index: position,
    standing,
    wait,
    parked,
  }: QueryRemovalProgress): readonly Reason[] {
    if (position < index)
      return [
        {
          text: `query ${name} has not handled all of its events: ${standing}`,
          ...(wait === undefined ? {} : { wait }),
        },
      ]
    if (!parked.some(one => isSameAggregateKey(one, aggregate))) return []
    return [
      {
        text: `query ${name} has put events of it aside: glyn-node queries retry ${name} ${aggregate.id}, or drop`,
      },
    ]
  }

  /** The `glyn.Removed` of a deletion is not written yet, so no copy in progress will contain it. */
  function isBlocking(copy: MemberAnswer['copies'][number]): boolean {
    return (
      readsType(copy.filter, aggregate) &&
      (purpose === 'delete' || (purpose === 'release' && copy.index < index))
    )
  }
}

/** The positions of this node's queries. Only a query that reads a wanted aggregate is asked for its parked events. */
export async function progressOfQueries(
  queries: Pick<QueryHost, 'status' | 'reads' | 'ask'>,
  partition: number,
  { aggregates, timeoutMs = olderLeaderTimeoutMs }: RemovalRequest = {},
): Promise<readonly QueryRemovalProgress[]> {
  const reads = new Map(queries.reads().map(one => [one.name, one]))

  async function withParked(progress: QueryRemovalProgress): Promise<QueryRemovalProgress> {
    const among = aggregates?.filter(
      one => processOf(one.type) === undefined && readsType(progress.filter, one),
    )
    if (among?.length === 0) return progress
    const options = { kind: 'parked-aggregates', timeoutMs: Math.ceil(timeoutMs * queryTimeShare) } as const
    try {
      const parked = await queries.ask(progress.name, 'parked', among === undefined ? {} : { among }, options)
      return { ...progress, parked: parked as readonly AggregateKey[] }
    } catch (error) {
      // Index 0 blocks whatever this query reads, and nothing else. Leaders of older releases understand that, too.
      const standing = `it has parked events and cannot list them (${messageOf(error)})`
      return { ...progress, index: 0, standing, wait: undefined }
    }
  }

  return await Promise.all(
    queries.status().map(({ name, state, reason, positions, building, parked, held }) => {
      const { form = 'definition', filter = {}, needsEnded = true, next } = reads.get(name) ?? {}
      const isKnown = reads.has(name)
      const why = reason === undefined ? '' : `: ${reason}`
      const isHealthy = ['running', 'catching-up', 'loading'].includes(building?.state ?? state)
      const wait = building === null ? 'lag' : 'planned'
      const progress: QueryRemovalProgress = {
        name,
        form,
        filter: next === undefined ? filter : unionOf(filter, next.filter),
        // A query that is being rebuilt blocks by its position already.
        needsEnded: isKnown && needsEnded && next === undefined,
        index: isKnown && building === null ? (positions[partition] ?? 0) : 0,
        standing: building === null ? `it is ${state}${why}` : 'its next version is being built',
        wait: isHealthy ? wait : undefined,
        parked: [],
      }
      return parked + held === 0 ? progress : withParked(progress)
    }),
  )
}

/** A filter that passes at least what either of the two passes. */
const unionOf = (one: EventFilter, other: EventFilter): EventFilter => ({
  ...(one.aggregateTypes &&
    other.aggregateTypes && { aggregateTypes: [...one.aggregateTypes, ...other.aggregateTypes] }),
  ...(one.eventTypes && other.eventTypes && { eventTypes: [...one.eventTypes, ...other.eventTypes] }),
})

/** An aggregate that cannot be loaded must not block the others. Rethrows every other error. */
export function describeLoadFailure(aggregate: AggregateKey, error: unknown): string {
  if (!hasCode(error, 'AGGREGATE_QUARANTINED', 'AGGREGATE_FAILED', 'KEY_UNAVAILABLE')) throw error
  return `${aggregateName(aggregate)}: ${error.message}`
}

export const groupByText = (lines: readonly NodeReason[]): readonly Blocker[] =>
  [...Map.groupBy(lines, ({ text }) => text)].map(([text, all]) => {
    const wait = all.every(line => line.wait === all[0]?.wait) ? all[0]?.wait : undefined
    return {
      text,
      nodes: [...new Set(all.map(({ node }) => node))].sort(),
      ...(wait === undefined ? {} : { wait }),
    }
  })
