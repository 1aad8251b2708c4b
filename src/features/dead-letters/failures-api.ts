// Lists, retries, parks and drops failed events across the cluster. Each node knows only its read models and the
// partitions that it leads, so the receiving node asks all members. The lists of refused commands are cluster-wide.
import { checkPositive, checkSelection } from '../../api/check-arguments.ts'
import { type DeadLetter, deadLettersHandled, deadLettersIn } from '../../api/dead-letters.ts'
import type {
  Failure,
  FailureKind,
  FailureOutcome,
  FailureSelection,
  FailuresApi,
  FailuresOf,
} from '../../api/failures-api.ts'
import type { NodeApi, ReadOptions } from '../../api/node-api.ts'
import { askMembers, type MembersInit } from '../../cluster/ask-members.ts'
import { aggregateName, aggregateNameOfRow } from '../../core/aggregate-name.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { type EventFilter, toStoredFilter } from '../../core/event-filter.ts'
import type { Log } from '../../core/log.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { FailingEvent, ParkedOwner } from '../../readers/dead-letters/parked-events.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { nextTurn } from '../../time/waiting.ts'
import type { ConsumerList } from '../consumers/consumer-list.ts'

const listTimeoutMs = 2000
const handleTimeoutMs = 60_000
const listedDefault = 100
/** The number of events scanned to count blocked aggregates. It is small enough to keep the call fast. */
const behindEventsMax = 2000
const pageEvents = 500
/** A page may contain no matching event, so the number of pages is limited too. */
const behindPagesMax = 100

type Action = 'retry' | 'park' | 'drop'
/** A failure as one node sees it. */
type OwnFailure = Omit<Failure, 'nodes'>
type Handled = Omit<FailureOutcome, 'silent' | 'nodes'>
interface OwnFailures extends Omit<FailuresOf, 'failures'> {
  readonly failures: readonly OwnFailure[]
}

/** The fields by which a failure can be selected. */
type Selectable = Pick<FailingEvent, 'event' | 'aggregate'> & { readonly entry?: string }

const nothing: Handled = { handled: 0, dropped: 0, failed: [] }

export function createFailuresApi(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly parts: Pick<
    NodeParts,
    'state' | 'memberContacts' | 'reactions' | 'feed' | 'upcaster' | 'dataPartitions'
  >
  readonly queries: Pick<QueryHost, 'status' | 'failing' | 'skipBackoff' | 'reads'>
  readonly consumerList: Pick<ConsumerList, 'known'>
  /** The APIs that serve this node or the whole cluster. */
  readonly node: Pick<NodeApi, 'handlers' | 'processes' | 'consumers'> & {
    readonly queries: Pick<NodeApi['queries'], 'parked' | 'retryParked' | 'dropParked'>
  }
  /** The number of refused commands per process, or null if it is unknown. */
  readonly refusedCounts: () => Promise<ReadonlyMap<string, number | null>>
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}): FailuresApi {
  const { self, rpc, clock, parts, queries, node } = init
  const { reactions, feed, upcaster } = parts

  const members: MembersInit = {
    self,
    rpc,
    log: init.log,
    state: parts.state,
    isThere: peerId => parts.memberContacts.isThere(peerId),
  }
  const listAll = askMembers(members, 'failures.list', ({ limit }: { readonly limit: number }) =>
    ownFailures(limit),
  )
  const handleAll = askMembers(
    members,
    'failures.handle',
    ({ action, selection, timeoutMs }: HandleRequest) => handleLocally(action, selection, timeoutMs),
  )

  interface HandleRequest {
    readonly action: Action
    readonly selection: FailureSelection
    readonly timeoutMs: number
  }

  /** Counts the aggregates that have committed events after this position. */
  async function countBlocked(
    position: { readonly partition: number; readonly index: number },
    filter: EventFilter | undefined,
  ): Promise<Failure['behind']> {
    const { partition } = position
    const waiting = new Map<string, Set<string>>()
    const head = feed.heads().get(partition) ?? 0
    const wanted = filter === undefined ? {} : { filter: toStoredFilter(filter, upcaster.renamed) }
    let scanned = 0
    let afterIndex = position.index
    for (
      let pages = 0;
      afterIndex < head && scanned < behindEventsMax && pages < behindPagesMax;
      pages += 1
    ) {
      const range = { afterIndex, limit: pageEvents, ...wanted }
      const page = await feed.read(partition, range, { signal: init.closed })
      for (const { aggregateType, aggregateId } of page.events) {
        const ids = waiting.get(aggregateType) ?? new Set()
        waiting.set(aggregateType, ids.add(aggregateId))
      }
      scanned += page.events.length
      if (page.throughIndex <= afterIndex) break
      afterIndex = page.throughIndex
      await nextTurn(clock)
    }
    return [...waiting].map(([type, { size }]) => ({ type, aggregates: size }))
  }

  async function failuresOfQueries(limit: number): Promise<readonly OwnFailures[]> {
    const failing = Map.groupBy(queries.failing(), ({ name }) => name)
    const reads = new Map(queries.reads().map(one => [one.name, one.filter]))
    const found = queries.status().map(async ({ name, parked, held }): Promise<OwnFailures> => {
      const filter = reads.get(name)
      const now = await Promise.all(
        (failing.get(name) ?? []).map(async ({ partition, afterIndex, attempts, ...why }) => {
          const row = await firstAfter(partition, afterIndex, filter)
          return row === undefined ? [] : [await failingAt(row, { ...why, attempts }, filter)]
        }),
      )
      const listed = parked + held === 0 ? [] : await parkedIn(name, limit)
      return {
        kind: 'query',
        name,
        total: now.flat().length + parked + held,
        failures: [...now.flat(), ...listed.map(asFailure)],
      }
    })
    return await Promise.all(found)
  }

  /**
   * Returns nothing for a query that fails to load. Its status gives the reason, and the other queries are still
   * listed.
   */
  async function parkedIn(name: string, limit: number): Promise<readonly DeadLetter[]> {
    try {
      return deadLettersIn(await node.queries.parked(name, { limit }))
    } catch (error) {
      if (hasCode(error, 'QUERY_FAILED', 'UNKNOWN_QUERY', 'TIMEOUT')) return []
      throw error
    }
  }

  /** Finds the event that a query fails on, which is the first one after its checkpoint. */
  async function firstAfter(
    partition: number,
    after: number,
    filter: EventFilter | undefined,
  ): Promise<StoredEvent | undefined> {
    const head = feed.heads().get(partition) ?? 0
    const wanted = filter === undefined ? {} : { filter: toStoredFilter(filter, upcaster.renamed) }
    for (let afterIndex = after; afterIndex < head; ) {
      const range = { afterIndex, limit: 1, ...wanted }
      const { events, throughIndex } = await feed.read(partition, range, { signal: init.closed })
      if (events[0] !== undefined || throughIndex <= afterIndex) return events[0]
      afterIndex = throughIndex
      await nextTurn(clock)
    }
    return undefined
  }

  const failingAt = async (
    row: StoredEvent,
    why: Pick<OwnFailure, 'message' | 'stack' | 'time' | 'attempts'>,
    filter: EventFilter | undefined,
  ): Promise<OwnFailure> => ({
    entry: `${row.partition}:${row.index}`,
    event: `${aggregateNameOfRow(row)}/${row.sequence}`,
    aggregate: { type: row.aggregateType, id: row.aggregateId },
    what: row.type,
    state: 'failing',
    message: why.message,
    stack: why.stack,
    time: why.time,
    attempts: why.attempts,
    behind: await countBlocked(row, filter),
  })

  /** `owners` is keyed by the partitions that this node leads. */
  async function failuresOfOwner(
    { kind, name }: Pick<FailuresOf, 'kind' | 'name'>,
    {
      owners,
      filter,
      limit,
    }: {
      readonly owners: ReadonlyMap<number, ParkedOwner>
      readonly filter: EventFilter | undefined
      readonly limit: number
    },
  ): Promise<OwnFailures> {
    const now = await Promise.all(
      [...owners].flatMap(([partition, owner]) =>
        owner.failing().map(async ({ index, event, type, stopsAll, ...rest }) => ({
          ...rest,
          entry: event,
          event,
          what: type,
          state: 'failing' as const,
          behind: stopsAll ? await countBlocked({ partition, index }, filter) : [],
        })),
      ),
    )
    // The parked events of a process are on its list of refused commands.
    const lists = kind === 'process' ? [] : [...owners.values()].map(owner => owner.parked())
    const parked = deadLettersIn((await Promise.all(lists)).flat()).map(asFailure)
    return {
      kind,
      name,
      total: now.length + parked.length,
      failures: [...now, ...parked].slice(0, limit),
    }
  }

  async function ownFailures(limit: number): Promise<readonly OwnFailures[]> {
    const ofReactions = reactions
      .reads()
      .map(({ kind, name, filter }) =>
        failuresOfOwner({ kind, name }, { owners: reactions.owners(kind, name), filter, limit }),
      )
    const consumers = Object.values((await init.consumerList.known()).byName)
    const ofConsumers = consumers.map(async consumer => {
      const owners = await reactions.consumers.owners(consumer)
      const { name, filter } = consumer
      return await failuresOfOwner({ kind: 'consumer', name }, { owners, filter, limit })
    })
    const all = await Promise.all([failuresOfQueries(limit), ...ofReactions, ...ofConsumers])
    return all.flat().filter(({ total }) => total > 0)
  }

  /** Returns the failures on the cluster-wide lists. */
  async function refused(limit: number): Promise<readonly OwnFailures[]> {
    const counts = [...(await init.refusedCounts())].filter(([, count]) => count !== 0)
    const lists = counts.map(async ([name]): Promise<OwnFailures> => {
      const failures = deadLettersIn(await node.processes.refused(name)).map(asFailure)
      return { kind: 'process', name, total: failures.length, failures: failures.slice(0, limit) }
    })
    return await Promise.all(lists)
  }

  /** Handles the failures of this node. A selection that matches nothing here is not an error. */
  async function handleLocally(
    action: Action,
    selection: FailureSelection,
    timeoutMs: number,
  ): Promise<Handled> {
    const { kind, name } = selection
    const isChosen = ({ event, aggregate, entry = event }: Selectable): boolean =>
      'all' in selection || [event, aggregate.id, entry].includes(selection.of)
    const urged = action === 'drop' ? 0 : await handleFailingLocally(action, { kind, name, isChosen })
    if (kind !== 'query' || action === 'park') return { ...nothing, handled: urged }
    try {
      const chosen = 'all' in selection ? { all: true as const } : { of: selection.of }
      const handle = action === 'retry' ? node.queries.retryParked : node.queries.dropParked
      const { retried, dropped, failed } = deadLettersHandled(
        action,
        await handle(name, chosen, { timeoutMs }),
      )
      return { handled: urged + retried, dropped, failed: failed.map(bare) }
    } catch (error) {
      // Another node may have the entry.
      if (hasCode(error, 'ENTITY_NOT_FOUND', 'UNKNOWN_QUERY')) return { ...nothing, handled: urged }
      throw error
    }
  }

  async function handleFailingLocally(
    action: 'retry' | 'park',
    {
      kind,
      name,
      isChosen,
    }: Pick<FailuresOf, 'kind' | 'name'> & { readonly isChosen: (one: Selectable) => boolean },
  ): Promise<number> {
    if (kind === 'query') {
      const filter = queries.reads().find(one => one.name === name)?.filter
      let count = 0
      for (const { partition, afterIndex } of queries.failing().filter(one => one.name === name)) {
        const row = await firstAfter(partition, afterIndex, filter)
        if (row === undefined) continue
        const { aggregateType: type, aggregateId: id, index } = row
        const entry = `${partition}:${index}`
        const one = {
          event: `${aggregateName({ type, id })}/${row.sequence}`,
          aggregate: { type, id },
          entry,
        }
        if (isChosen(one) && queries.skipBackoff(name, partition, action)) count += 1
      }
      return count
    }
    const consumer = kind === 'consumer' ? (await init.consumerList.known()).byName[name] : undefined
    const owners =
      kind !== 'consumer'
        ? ownersHere(kind, name)
        : consumer === undefined
          ? new Map<number, ParkedOwner>()
          : await reactions.consumers.owners(consumer)
    const counts = await Promise.all([...owners.values()].map(owner => owner.urge(action, isChosen)))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  function ownersHere(kind: 'handler' | 'process', name: string): ReadonlyMap<number, ParkedOwner> {
    const isHere = reactions.reads().some(one => one.kind === kind && one.name === name)
    return isHere ? reactions.owners(kind, name) : new Map()
  }

  /** Handles the dead letters that are reachable from any node. */
  async function handleEverywhere(
    action: 'retry' | 'drop',
    selection: FailureSelection,
    options: ReadOptions,
  ): Promise<Handled> {
    const { kind, name } = selection
    if (kind === 'query') return nothing
    const { retry, drop } = {
      handler: { retry: node.handlers.retryParked, drop: node.handlers.dropParked },
      consumer: { retry: node.consumers.retryParked, drop: node.consumers.dropParked },
      process: { retry: node.processes.retryRefused, drop: node.processes.dropRefused },
    }[kind]
    const chosen = 'all' in selection ? { all: true as const } : { of: selection.of }
    try {
      const outcome = await (action === 'retry' ? retry : drop)(name, chosen, options)
      const { retried, dropped, failed } = deadLettersHandled(action, outcome)
      return { handled: retried, dropped, failed: failed.map(bare) }
    } catch (error) {
      if (hasCode(error, 'ENTITY_NOT_FOUND')) return nothing
      throw error
    }
  }

  async function handle(
    action: Action,
    input: FailureSelection,
    { timeoutMs = handleTimeoutMs, signal }: ReadOptions = {},
  ): Promise<FailureOutcome> {
    const selection = checkFailures(input)
    checkPositive('timeoutMs', timeoutMs)
    const options = { timeoutMs, ...(signal === undefined ? {} : { signal }) }
    const { answers, silent } = await handleAll(timeoutMs, { action, selection, timeoutMs })
    const found = answers.flatMap(({ answer }) => answer ?? [])
    if (action !== 'park') found.push(await handleEverywhere(action, selection, options))
    const handled = found.reduce((sum, one) => sum + one.handled, 0)
    const dropped = found.reduce((sum, one) => sum + one.dropped, 0)
    // The same entry of a query may fail again on several nodes.
    const failed = [...new Map(found.flatMap(one => one.failed).map(one => [one.entry, one])).values()]
    const nodes = answers.flatMap(({ name, answer }) => (answer !== null && isAny(answer) ? [name] : []))
    if (!found.some(isAny) && 'of' in selection) {
      const { kind, name, of } = selection
      const missing = silent.length === 0 ? '' : `; ${silent.join(', ')} did not answer`
      const text = `${kind} ${name} has nothing of ${JSON.stringify(of)} to ${action}, or it is handled already${missing}`
      throw new GlynError('ENTITY_NOT_FOUND', text)
    }
    return { handled, dropped, failed, nodes, silent }
  }

  return {
    async list({ limit = listedDefault, timeoutMs = listTimeoutMs } = {}) {
      checkPositive('limit', limit)
      checkPositive('timeoutMs', timeoutMs)
      const [{ answers, silent }, lists] = await Promise.all([listAll(timeoutMs, { limit }), refused(limit)])
      const known = [
        { node: null, owners: lists },
        ...answers.map(({ name, answer }) => ({ node: name, owners: answer ?? [] })),
      ]
      return { owners: mergeOwners(known, limit), silent }
    },
    retry: (selection, options) => handle('retry', selection, options),
    park: (selection, options) => handle('park', selection, options),
    drop: (selection, options) => handle('drop', selection, options),
  }
}

const asFailure = (letter: DeadLetter): OwnFailure => ({ ...letter, behind: [] })

const isAny = ({ handled, dropped, failed }: Handled): boolean => handled + dropped + failed.length > 0

const bare = ({
  entry,
  aggregate,
  message,
  stack = null,
}: Pick<Failure, 'entry' | 'aggregate' | 'message'> & { readonly stack?: string | null }) => ({
  entry,
  aggregate,
  message,
  stack,
})

const kinds: readonly FailureKind[] = ['query', 'handler', 'process', 'consumer']

/** Validates a selection. Throws INVALID_ARGUMENT. */
function checkFailures(input: FailureSelection): FailureSelection {
  const { kind, name, ...chosen } = input ?? {}
  if (!kinds.includes(kind))
    throw new GlynError('INVALID_ARGUMENT', `kind is ${JSON.stringify(kind)}; allowed: ${kinds.join(', ')}`)
  if (typeof name !== 'string' || name === '')
    throw new GlynError('INVALID_ARGUMENT', `name is ${JSON.stringify(name)}; allowed: that of a ${kind}`)
  return { kind, name, ...checkSelection(chosen, 'an entry, or the id of an aggregate') }
}

/**
 * Merges the members' lists. A query's entry may fail on several nodes, whereas other failures are reported by one node
 * only.
 */
export function mergeOwners(
  answers: readonly { readonly node: string | null; readonly owners: readonly OwnFailures[] }[],
  limit: number,
): readonly FailuresOf[] {
  const all = answers.flatMap(({ node, owners }) => owners.map(owner => ({ ...owner, node })))
  const byOwner = Map.groupBy(all, ({ kind, name }) => `${kind} ${name}`)
  return [...byOwner.values()].flatMap(found => {
    const [first] = found
    if (first === undefined) return []
    const { kind, name } = first
    const entries = Map.groupBy(
      found.flatMap(({ node, failures }) => failures.map(failure => ({ failure, node }))),
      ({ failure: { entry, state } }) => `${state === 'failing'} ${entry}`,
    )
    const failures = [...entries.values()].flatMap(same => {
      const [one] = same
      const nodes = kind === 'query' ? same.flatMap(({ node }) => node ?? []) : []
      return one === undefined ? [] : [{ ...one.failure, nodes }]
    })
    const totals = found.map(({ total }) => total)
    const total =
      kind === 'query' ? Math.max(failures.length, ...totals) : totals.reduce((sum, one) => sum + one, 0)
    return [{ kind, name, total, failures: failures.toSorted(byUrgency).slice(0, limit) }]
  })
}

/** Failures that block other events sort first, and those that resolve automatically sort last. */
const urgency = { failing: 0, failed: 1, refused: 1, retrying: 2, held: 2 } as const

const byUrgency = (a: Failure, b: Failure): number =>
  urgency[a.state] - urgency[b.state] || a.time.localeCompare(b.time)
