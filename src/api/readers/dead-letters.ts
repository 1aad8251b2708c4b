// One interface to list, retry and drop dead letters: failed items that are parked until an operator decides. Storage
// depends on the owner. A query uses its read model, a consumer the event's partition, and a process its own list. Each
// has released routes and fields of its own, which its row of `deadLetterOwners` converts to the common form.

import type { NodeApi } from '../node-api.ts'
import type { ParkedEvent, ParkedEventsApi } from './consumers-api.ts'
import type { DeadLetter, Failure, FailureKind, FailureOutcome } from './failures-api.ts'
import type { ProcessesApi, RefusedCommand } from './processes-api.ts'
import type { ParkedList, ParkedSelection, ReadOptions } from './queries-api.ts'

export interface DeadLetterList {
  readonly letters: readonly DeadLetter[]
  /** The numbers by state, including the letters that a limit has omitted. */
  readonly counts: Readonly<Record<string, number>>
  /** Whether the letters are on several nodes, or on another than the responding one. */
  readonly isSpread?: boolean
  /** The names of nodes that did not respond. Their letters may be missing. */
  readonly silent?: readonly string[]
  /** The owner's own fields, which `--json` prints. */
  readonly json: object
}

/** The result of a retry or drop. `nodes` and `silent` are absent if the letters are cluster-wide. */
export interface DeadLettersHandled
  extends Omit<FailureOutcome, 'nodes' | 'silent'>,
    Partial<Pick<FailureOutcome, 'nodes' | 'silent'>> {
  /** The number of remaining letters, or null if not yet known. */
  readonly left: number | null
  /** The owner's own outcome, which `--json` prints. */
  readonly json: object
}

interface HandleRequest {
  readonly action: 'retry' | 'drop'
  readonly name: string
  readonly selection: ParkedSelection
  readonly options: ReadOptions
}

export interface DeadLetterOwner<Node = Pick<NodeApi, 'queries' | 'failures'> & ClusterWideLists> {
  list(node: Node, name: string, options: { readonly limit?: number }): Promise<DeadLetterList>
  handle(node: Node, request: HandleRequest): Promise<DeadLettersHandled>
  /** Returns the names of owners that may have dead letters, and of nodes that did not respond. */
  waiting(node: Pick<NodeApi, 'status' | 'failures'>): Promise<{
    readonly names: readonly string[]
    readonly silent?: readonly string[]
  }>
}

/** The lists that any node handles for the whole cluster. */
export interface ClusterWideLists {
  readonly consumers: ParkedEventsApi
  readonly handlers: ParkedEventsApi
  readonly processes: Pick<ProcessesApi, 'refused' | 'retryRefused' | 'dropRefused'>
}

export function letterOfEntry(parked: ParkedList['entries'][number]): DeadLetter {
  const { aggregate, message, time, stack, entry, events, state } = parked
  const what = events.map(({ type }) => type).join(', ')
  const attempts = state === 'held' ? null : parked.attempts
  return { aggregate, message, time, stack, entry, event: events[0]?.id ?? null, what, state, attempts }
}

export function letterOfEvent(parked: ParkedEvent): DeadLetter {
  const { aggregate, message, time, event, type, attempts } = parked
  const state = parked.state === 'parked' ? 'failed' : parked.state
  return { aggregate, message, time, stack: null, entry: event, event, what: type, state, attempts }
}

function letterOfCommand(refused: RefusedCommand): DeadLetter {
  const { aggregate, time, entry, event = null, command } = refused
  const message = `${refused.code}: ${refused.message}`
  const state = event === null ? 'refused' : 'failed'
  return { aggregate, message, time, stack: null, entry, event, what: command, state, attempts: null }
}

const countStates = (letters: readonly DeadLetter[]): Record<string, number> =>
  Object.fromEntries([...Map.groupBy(letters, one => one.state)].map(([state, all]) => [state, all.length]))

const isParked = (failure: Failure): failure is Failure & DeadLetter => failure.state !== 'failing'

const namesOf = (all: readonly { readonly name: string }[]): readonly string[] => all.map(({ name }) => name)

const reactionsOf = async ({ status }: Pick<NodeApi, 'status'>, wanted: 'handler' | 'process') => {
  const { reactions } = await status()
  // The refused commands of an activity are listed under a process name of their own.
  const activities = wanted === 'process' ? reactions.filter(({ isActivity }) => isActivity === true) : []
  const names = namesOf(reactions.filter(({ kind }) => kind === wanted))
  return { names: [...names, ...activities.map(({ name }) => `activity.${name}`)] }
}

/** Each node has its own read models, and all of them must give the same answers. */
const queryOwner: DeadLetterOwner = {
  async list({ queries, failures }, name, options) {
    const [own, { owners, silent }] = await Promise.all([
      queries.parked(name, options),
      failures.list(options),
    ])
    const all = owners.find(one => one.kind === 'query' && one.name === name)?.failures ?? []
    const found = new Map(all.filter(isParked).map(one => [one.entry, one]))
    const entries = own.entries.map(one => ({ ...one, nodes: found.get(one.entry)?.nodes ?? [] }))
    for (const { entry } of entries) found.delete(entry)
    const elsewhere = [...found.values()]
    const counts = countStates(elsewhere)
    for (const [state, count] of Object.entries(own.counts)) counts[state] = (counts[state] ?? 0) + count
    return {
      letters: [...entries.map(one => ({ ...letterOfEntry(one), nodes: one.nodes })), ...elsewhere],
      counts,
      isSpread: elsewhere.length > 0 || new Set(entries.flatMap(({ nodes }) => nodes)).size > 1,
      silent,
      json: { ...own, entries, elsewhere, silent },
    }
  },
  async handle({ queries, failures }, { action, name, selection, options }) {
    // For an unknown query, this throws an error that lists the existing ones.
    await queries.parked(name, { limit: 1 })
    const outcome = await failures[action]({ kind: 'query', name, ...selection }, options)
    const { counts } = await queries.parked(name, { limit: 1 })
    return { ...outcome, left: counts.failed + counts.held, json: { ...outcome, counts } }
  },
  async waiting({ failures }) {
    const { owners, silent } = await failures.list()
    const found = owners.filter(
      ({ kind, total, failures }) =>
        kind === 'query' && total > failures.filter(one => !isParked(one)).length,
    )
    return { names: namesOf(found), silent }
  },
}

const eventOwner = (
  api: 'consumers' | 'handlers',
  waiting: DeadLetterOwner['waiting'],
): DeadLetterOwner<ClusterWideLists> => ({
  async list(node, name) {
    const events = await node[api].parked(name)
    const letters = events.map(letterOfEvent)
    return { letters, counts: countStates(letters), json: { events } }
  },
  async handle(node, { action, name, selection, options }) {
    const json = await node[api][`${action}Parked`](name, selection, options)
    const [handled, dropped] = action === 'retry' ? [json.handled, 0] : [0, json.handled]
    return { handled, dropped, failed: [], left: null, json }
  },
  waiting,
})

const processOwner: DeadLetterOwner<ClusterWideLists> = {
  async list({ processes }, name) {
    const commands = await processes.refused(name)
    const letters = commands.map(letterOfCommand)
    return { letters, counts: countStates(letters), json: { commands } }
  },
  async handle({ processes }, { action, name, selection, options }) {
    const json = await processes[`${action}Refused`](name, selection, options)
    const failed = json.refused.map(({ entry, aggregate, message }) => ({
      entry,
      aggregate,
      message,
      stack: null,
    }))
    return { handled: json.sent, dropped: json.dropped, failed, left: json.left, json }
  },
  waiting: node => reactionsOf(node, 'process'),
}

export const deadLetterOwners = {
  query: queryOwner,
  // Only the leader of each partition knows its parked events.
  handler: eventOwner('handlers', node => reactionsOf(node, 'handler')),
  process: processOwner,
  consumer: eventOwner('consumers', async ({ status }) => ({
    names: namesOf((await status()).consumers.filter(({ parked }) => parked > 0)),
  })),
} satisfies Readonly<Record<FailureKind, DeadLetterOwner>>
