// One interface to list, retry and drop dead letters: failed items that are parked until an operator decides. Storage
// depends on the owner. A query uses its read model, a consumer the event's partition, and a process its own list. To
// add an owner, extend `deadLetterOwners`.

import type { NodeApi } from '../node-api.ts'
import type { ParkedEvent, ParkedEventOutcome } from './consumers-api.ts'
import type { DeadLetter, Failure, FailureOutcome } from './failures-api.ts'
import type { RefusedCommand, RefusedOutcome } from './processes-api.ts'
import type { ParkedList, ParkedOutcome, ParkedSelection, ReadOptions } from './queries-api.ts'

export type { DeadLetter } from './failures-api.ts'

/** The parked entries of a query on all nodes. */
export interface ParkedEverywhere extends ParkedList {
  /** The entries of the responding node, each with the names of all nodes that have it. */
  readonly entries: readonly (ParkedList['entries'][number] & Pick<Failure, 'nodes'>)[]
  /** The entries that only other nodes have. */
  readonly elsewhere: readonly (Failure & DeadLetter)[]
  /** The names of nodes that did not respond. Their entries may be missing. */
  readonly silent: readonly string[]
}

/** The result of a retry or drop for a query on all nodes. */
export interface HandledEverywhere extends ParkedOutcome, Pick<FailureOutcome, 'nodes' | 'silent'> {}

/** The result of a retry or drop. */
export interface DeadLettersHandled {
  readonly retried: number
  readonly dropped: number
  readonly failed: readonly Pick<DeadLetter, 'entry' | 'aggregate' | 'message'>[]
  /** The number of remaining entries, or null if not yet known. */
  readonly left: number | null
  /** The names of the affected nodes. Absent if the entries are cluster-wide. */
  readonly nodes?: readonly string[]
  /** The names of nodes that did not respond. Their entries are unchanged. */
  readonly silent?: readonly string[]
}

type List = ParkedList | ParkedEverywhere | readonly RefusedCommand[] | readonly ParkedEvent[]
type Outcome = ParkedOutcome | HandledEverywhere | RefusedOutcome | ParkedEventOutcome

/** Converts the list of any owner to the common form. */
export function deadLettersIn(list: List): readonly DeadLetter[] {
  if ('elsewhere' in list) {
    const nodes = new Map(list.entries.map(one => [one.entry, one.nodes]))
    const { counts, entries, elsewhere } = list
    return [
      ...deadLettersIn({ counts, entries }).map(one => ({ ...one, nodes: nodes.get(one.entry) ?? [] })),
      ...elsewhere,
    ]
  }
  const items = 'counts' in list ? list.entries : list
  return items.map(item => {
    const { aggregate, message, time } = item
    const common = { aggregate, message, time, stack: null }
    if ('command' in item) {
      const reason = `${item.code}: ${message}`
      return {
        ...common,
        entry: item.entry,
        event: item.event ?? null,
        what: item.command,
        state: item.event === undefined ? 'refused' : 'failed',
        attempts: null,
        message: reason,
      }
    }
    if ('event' in item) {
      const state = item.state === 'parked' ? 'failed' : item.state
      const { event, type, attempts } = item
      return { ...common, entry: event, event, what: type, state, attempts }
    }
    const { entry, events, state, attempts, stack } = item
    const what = events.map(({ type }) => type).join(', ')
    const event = events[0]?.id ?? null
    return { ...common, entry, event, what, state, attempts: state === 'held' ? null : attempts, stack }
  })
}

export function deadLettersHandled(action: 'retry' | 'drop', outcome: Outcome): DeadLettersHandled {
  if ('counts' in outcome) {
    const { handled, dropped, failed, counts } = outcome
    const left = counts.failed + counts.held
    const where = 'nodes' in outcome ? { nodes: outcome.nodes, silent: outcome.silent } : {}
    return { retried: handled, dropped, failed, left, ...where }
  }
  if ('sent' in outcome) {
    const { sent, dropped, refused, left } = outcome
    return { retried: sent, dropped, failed: refused, left }
  }
  const { handled } = outcome
  return {
    retried: action === 'retry' ? handled : 0,
    dropped: action === 'drop' ? handled : 0,
    failed: [],
    left: null,
  }
}

/** The calls that every owner supports. `name` identifies the owner. */
export interface DeadLetters {
  list(name: string, options?: ReadOptions & { readonly limit?: number }): Promise<List>
  retry(name: string, selection: ParkedSelection, options?: ReadOptions): Promise<Outcome>
  drop(name: string, selection: ParkedSelection, options?: ReadOptions): Promise<Outcome>
}

export interface DeadLetterOwner {
  deadLetters(
    node: Pick<NodeApi, 'queries' | 'consumers' | 'handlers' | 'processes' | 'failures'>,
  ): DeadLetters
  /** Returns the names of owners that may have dead letters, and of nodes that did not respond. */
  waiting(node: Pick<NodeApi, 'status' | 'failures'>): Promise<{
    readonly names: readonly string[]
    readonly silent?: readonly string[]
  }>
}

const isParked = (failure: Failure): failure is Failure & DeadLetter => failure.state !== 'failing'

const namesOf = (all: readonly { readonly name: string }[]): readonly string[] => all.map(({ name }) => name)

const reactionsOf = async ({ status }: Pick<NodeApi, 'status'>, wanted: 'handler' | 'process') => {
  const { reactions } = await status()
  // The refused commands of an activity are listed under a process name of their own.
  const activities = wanted === 'process' ? reactions.filter(({ isActivity }) => isActivity === true) : []
  const names = namesOf(reactions.filter(({ kind }) => kind === wanted))
  return { names: [...names, ...activities.map(({ name }) => `activity.${name}`)] }
}

export const deadLetterOwners = {
  query: {
    // Each node has its own read models, and all of them must give the same answers.
    deadLetters: ({ queries: { parked }, failures }) => {
      async function list(
        name: string,
        { limit, ...options }: ReadOptions & { readonly limit?: number } = {},
      ): Promise<ParkedEverywhere> {
        const asked = { ...options, ...(limit === undefined ? {} : { limit }) }
        const [own, { owners, silent }] = await Promise.all([parked(name, asked), failures.list(asked)])
        const all = owners.find(one => one.kind === 'query' && one.name === name)?.failures ?? []
        const found = new Map(all.filter(isParked).map(one => [one.entry, one]))
        const entries = own.entries.map(one => ({ ...one, nodes: found.get(one.entry)?.nodes ?? [] }))
        for (const { entry } of entries) found.delete(entry)
        return { ...own, entries, elsewhere: [...found.values()], silent }
      }
      const everywhere =
        (action: 'retry' | 'drop') =>
        async (
          name: string,
          selection: ParkedSelection,
          options: ReadOptions = {},
        ): Promise<HandledEverywhere> => {
          // For an unknown query, this throws an error that lists the existing ones.
          await parked(name, { limit: 1 })
          const outcome = await failures[action]({ kind: 'query', name, ...selection }, options)
          const { counts } = await parked(name, { limit: 1 })
          return { ...outcome, counts }
        }
      return { list, retry: everywhere('retry'), drop: everywhere('drop') }
    },
    async waiting({ failures }) {
      const { owners, silent } = await failures.list()
      const found = owners.filter(
        ({ kind, total, failures }) =>
          kind === 'query' && total > failures.filter(one => !isParked(one)).length,
      )
      return { names: namesOf(found), silent }
    },
  },
  consumer: {
    deadLetters: ({ consumers: { parked, retryParked, dropParked } }) => ({
      list: parked,
      retry: retryParked,
      drop: dropParked,
    }),
    waiting: async ({ status }) => ({
      names: namesOf((await status()).consumers.filter(({ parked }) => parked > 0)),
    }),
  },
  handler: {
    deadLetters: ({ handlers: { parked, retryParked, dropParked } }) => ({
      list: parked,
      retry: retryParked,
      drop: dropParked,
    }),
    // Only the leader of each partition knows its parked events.
    waiting: node => reactionsOf(node, 'handler'),
  },
  process: {
    deadLetters: ({ processes: { refused, retryRefused, dropRefused } }) => ({
      list: refused,
      retry: retryRefused,
      drop: dropRefused,
    }),
    waiting: node => reactionsOf(node, 'process'),
  },
} satisfies Readonly<Record<string, DeadLetterOwner>>
