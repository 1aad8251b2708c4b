// Lists where a subject's data may remain after `forget` has destroyed its keys. Each member inspects its own queries,
// handlers and processes, because only it knows which are stalled or have parked events.

import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import type { ConsumerStatus } from '../../api/consumers-api.ts'
import type { NotReached } from '../../api/erasure-reports.ts'
import { type ClusterState, checkMember } from '../../cluster/cluster-state.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import type { AggregateKey } from '../../core/command.ts'
import { isGlynError, messageOf } from '../../core/errors.ts'
import type { EventFilter } from '../../core/event-filter.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import { forgottenEventType, removedEventType } from '../../core/system-types.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import { isQueryStalled } from '../../readers/query/host/version-status.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { ParkedList } from '../../readers/query/thread/parked-operations.ts'
import type { Reactions } from '../../readers/reactions/reactions.ts'
import type { LocalStore } from '../../store/store.ts'

const notReachedMethod = 'subject.not-reached'
/** A member that does not answer within this time is reported as unknown. */
const askTimeoutMs = 5000
/** The maximum number of entries that a query parks. */
const parkedMax = 10_000

interface Sources {
  /** The aggregates for which the subject has keys. */
  readonly aggregates: readonly AggregateKey[]
  /** Returns those that are deleted or have ended, according to their leaders. */
  readonly ended: (aggregates: readonly AggregateKey[]) => Promise<readonly AggregateKey[]>
  readonly queries: Pick<QueryHost, 'status' | 'ask' | 'reads' | 'unclaimedReadModels'>
  readonly reactions: Pick<Reactions, 'reads'>
  readonly consumers: () => Promise<readonly Pick<ConsumerStatus, 'name' | 'filter'>[]>
  /** Returns the readers that have stored unencrypted failure reasons about these aggregates. */
  readonly plainReasons: (aggregates: ReadonlySet<string>) => readonly string[]
}

/** Every node reports these copies, because no node can locate them. */
const untrackedCopies =
  'logs, traces, error texts in `status` (until the node is restarted), exports (also unfinished ones, *.part), copies of the key files that you made, and what was sent to other systems: delete them yourself'

/**
 * Returns the aggregates that are deleted or have ended, and therefore get no event when a subject is forgotten. Covers
 * only those that this node leads and can load.
 */
export async function findEndedAggregates(
  { engine, host, partitionOf }: Pick<NodeParts, 'engine' | 'host' | 'partitionOf'>,
  store: Pick<LocalStore, 'eventKinds'>,
  aggregates: readonly AggregateKey[],
): Promise<readonly AggregateKey[]> {
  if (!store.eventKinds().some(({ eventType }) => eventType === removedEventType)) return []
  const found = aggregates.map(async aggregate => {
    const partition = partitionOf(aggregate)
    if (engine.status(partition)?.canServe !== true) return []
    try {
      return (await host.load(partition, aggregate)).hasEnded === true ? [aggregate] : []
    } catch (error) {
      // One aggregate that fails to load must not fail the whole list.
      if (!isGlynError(error)) throw error
      return []
    }
  })
  return (await Promise.all(found)).flat()
}

/** Returns one line per remaining copy on this node. The list is empty if nothing was encrypted for the subject. */
export async function listLocalRemainingCopies({
  aggregates,
  ended,
  queries,
  reactions,
  consumers,
  plainReasons,
}: Sources): Promise<string[]> {
  if (aggregates.length === 0) return []
  const types = new Set(aggregates.map(({ type }) => type))
  const reads = ({ aggregateTypes }: EventFilter): boolean =>
    aggregateTypes === undefined || aggregateTypes.some(type => types.has(type))
  const receivesForgotten = ({ eventTypes }: EventFilter): boolean =>
    eventTypes === undefined || eventTypes.includes(forgottenEventType)
  const keys = new Set(aggregates.map(aggregateName))
  const states = new Map(queries.status().map(status => [status.name, status]))
  const lines: string[] = []
  const notified: string[] = []

  for (const { name, form, filter } of queries.reads()) {
    const status = states.get(name)
    if (!reads(filter)) continue
    if (form === 'function') {
      lines.push(`query ${name} is a function: what it wrote anywhere is for it to delete, or for you`)
      continue
    }
    if (!receivesForgotten(filter)) {
      lines.push(
        `the read model of query ${name} keeps what it has: the filter leaves ${forgottenEventType} out. Add that to its eventTypes, and delete on it`,
      )
      continue
    }
    if (status !== undefined && isQueryStalled(status)) {
      lines.push(
        `the read model of query ${name} keeps what it has until the query goes on: it is ${status.state}`,
      )
      continue
    }
    const parked = status === undefined || status.parked + status.held === 0 ? [] : await parkedOf(name)
    for (const aggregate of parked)
      lines.push(
        `query ${name} has parked entries of ${aggregate}, and keeps what it has of it until you decide: glyn-node queries retry ${name} ${aggregate}, or drop`,
      )
    if (parked.length === 0) notified.push(name)
  }
  if (notified.length > 0)
    lines.push(
      `read models of ${notified.join(', ')}: each gets ${forgottenEventType}, and its handle deletes what it has. Check that this is everything`,
    )
  const notNotified = (await ended(aggregates)).map(aggregateName)
  if (notNotified.length > 0)
    lines.push(
      `deleted or ended, and so without ${forgottenEventType}: ${notNotified.join(', ')}. On every node, readers keep what they have not deleted on ${removedEventType}: rebuild such queries, and tell other systems yourself`,
    )
  for (const path of queries.unclaimedReadModels())
    lines.push(
      `${path}, the read model of a query that is not loaded: delete the file, or wait until the node does`,
    )
  for (const { kind, name, formerly, filter } of reactions.reads()) {
    if (!reads(filter)) continue
    if (kind === 'process')
      lines.push(
        `process ${name}: what it keeps in its state and puts into commands is stored as it is, in ${instanceType(formerly)}; so is why its commands were rejected before all members ran this release, in ${keptOutcomeType}`,
      )
    else
      lines.push(
        `handler ${name}: what it sent elsewhere${receivesForgotten(filter) ? '' : `; it is not told, because its filter leaves ${forgottenEventType} out`}`,
      )
  }
  for (const { name, filter } of await consumers())
    if (reads(filter))
      lines.push(
        `consumer ${name}: what its programs keep${receivesForgotten(filter) ? '' : `; they are not told, because its filter leaves ${forgottenEventType} out`}`,
      )
  for (const owner of plainReasons(keys))
    lines.push(
      `${owner}: an earlier release stored why it failed as it was told, and that stays in the log and in backups`,
    )
  return [...lines, untrackedCopies]

  async function parkedOf(name: string): Promise<readonly string[]> {
    const options = { kind: 'parked', timeoutMs: askTimeoutMs, signal: undefined } as const
    const { entries } = (await queries.ask(name, 'parked', { limit: parkedMax }, options)) as ParkedList
    return [...new Set(entries.map(({ aggregate }) => aggregateName(aggregate)))].filter(each =>
      keys.has(each),
    )
  }
}

/** Asks every connected member. The report already names the disconnected ones. */
export function createRemainingCopies(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly state: () => ClusterState
  readonly isConnected: (peerId: string) => boolean
  /** Lists the local copies, given the subject's reference. */
  readonly here: (reference: string) => Promise<string[]>
}): (reference: string) => Promise<readonly NotReached[]> {
  const { self, rpc, state } = init
  rpc.serve(notReachedMethod, async (from, body) => {
    checkMember(state(), from)
    return encodeJson(await init.here(decodeJson<{ readonly reference: string }>(body).reference))
  })

  async function ask(peerId: string, reference: string): Promise<readonly string[]> {
    if (peerId === self) return await init.here(reference)
    const options = { timeoutMs: askTimeoutMs }
    return decodeJson(await rpc.request(peerId, notReachedMethod, encodeJson({ reference }), options))
  }

  return async reference => {
    const members = [...state().nodes.values()].filter(
      node => node.state !== 'removed' && (node.peerId === self || init.isConnected(node.peerId)),
    )
    const nodes = new Map<string, string[]>()
    const answers = members.map(async ({ peerId, name }) => {
      const lines = await ask(peerId, reference).catch((error: unknown) => [
        `what its queries, handlers and processes keep is not known: ${messageOf(error)}`,
      ])
      return { name, lines }
    })
    for (const { name, lines } of await Promise.all(answers))
      for (const line of lines) nodes.set(line, [...(nodes.get(line) ?? []), name])
    return [...nodes].map(([text, names]) => ({ text, nodes: names.sort() }))
  }
}
