// Lists where a subject's data may remain after `forget` has destroyed its keys. Each member inspects its own queries,
// handlers and processes, because only it knows which are stalled or have parked events.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import type { NotReached } from '../../api/history/erasure-reports.ts'
import { describeKind } from '../../api/readers/describe-calls.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { forgottenEventType, removedEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import { isQueryStalled } from '../../readers/query/host/version-status.ts'
import type { QueryDeclaration } from '../../readers/query/query-declaration.ts'
import { receivesForgotten } from '../../readers/query/thread/watch-reads.ts'
import { readsType } from '../../readers/reader.ts'
import type { QueryReader, ReaderView } from '../../readers/reader-view.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import { withHardDeadline, within } from '../../time/waiting.ts'

/** The members get this long even if the keys have used up the caller's time. It fits into the grace period of clients. */
const askMsMin = 400
/** A member that does not answer within this time is reported as unknown. */
const askMsMax = 5000
/** A query gets less time than its member, so that a stuck query is named instead of the member. */
const queriesShare = 0.5
/** Only the names and filters of consumers are needed, so leaders that are slow to report their progress are not waited for. */
const consumersShare = 0.2

interface Sources {
  readonly clock: Clock
  readonly timeoutMs: number
  /** The aggregates for which the subject has keys. */
  readonly aggregates: readonly AggregateKey[]
  /** Those of them that may have events without `rest`, which no rebuild erases. */
  readonly early: readonly AggregateKey[]
  /** Returns those that are deleted or have ended, according to their leaders. */
  readonly ended: (aggregates: readonly AggregateKey[]) => Promise<readonly AggregateKey[]>
  /** Whether an aggregate type declares `carry`. */
  readonly carries: (type: string) => boolean
  readonly readers: Pick<ReaderView, 'queries' | 'reactions' | 'reportedConsumers' | 'unloadedFiles'>
  /** Returns the readers that have stored unencrypted failure reasons about these aggregates. */
  readonly plainReasons: (aggregates: readonly AggregateKey[]) => Promise<readonly string[]>
}

/** Every node reports these copies, because no node can locate them. */
const untrackedCopies =
  'logs, traces, error messages in `status` (until the node is restarted), exports (also unfinished ones, *.part), your copies of the key files, and data that was sent to other systems: delete them yourself'

/**
 * Returns the aggregates that are deleted or have ended, and therefore get no event when a subject is forgotten. Covers
 * only those that this node leads and can load.
 */
export async function findEndedAggregates(
  {
    engine,
    host,
    partitionOf,
  }: {
    readonly engine: Pick<PartitionEngine, 'status'>
    readonly host: Pick<AggregateHost, 'load'>
    readonly partitionOf: (aggregate: AggregateKey) => number
  },
  store: Pick<LocalStore, 'eventKinds'>,
  aggregates: readonly AggregateKey[],
): Promise<readonly AggregateKey[]> {
  if (store.eventKinds(removedEventType).length === 0) return []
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
  clock,
  timeoutMs,
  aggregates,
  early,
  ended,
  carries,
  readers,
  plainReasons,
}: Sources): Promise<string[]> {
  if (aggregates.length === 0) return []
  const reads = (filter: EventFilter): boolean => aggregates.some(one => readsType(filter, one))
  const lines: string[] = []
  const notified: string[] = []

  const queries = readers.queries()
  for (const query of queries)
    if (versionsReading(query, aggregates).some(({ form }) => form === 'function'))
      lines.push(`query ${query.name} is a function: it must delete the data that it wrote, or you must`)
  // The queries are asked at once, so that several stuck ones fit into the member's time.
  const found = queries
    .filter(query =>
      versionsReading(query, early).some(one => one.form === 'definition' && receivesForgotten(one)),
    )
    .map(async query => ({
      name: query.name,
      kept: await describeKept(query, early, Math.ceil(timeoutMs * queriesShare)),
    }))
  for (const { name, kept } of await Promise.all(found)) {
    lines.push(...kept)
    if (kept.length === 0) notified.push(name)
  }
  if (notified.length > 0)
    lines.push(
      `read models of ${notified.join(', ')}: for events that were written without \`personal\`, each query receives ${forgottenEventType}, and its handle must delete the data. Check that it deletes everything`,
    )
  const notNotified = (await ended(aggregates)).map(aggregateName)
  if (notNotified.length > 0)
    lines.push(
      `deleted or ended, and so without ${forgottenEventType}: ${notNotified.join(', ')}. Notify other systems yourself${early.length === 0 ? '' : `, and rebuild the queries that did not delete the data on ${removedEventType}`}`,
    )
  const carrying = aggregates.filter(({ type }) => carries(type)).map(aggregateName)
  if (carrying.length > 0)
    lines.push(
      `carry events of ${carrying.join(', ')}: they copy the whole state, and only those with this subject are erased. If another one has the person's data, carry the state forward without it, or delete the aggregate`,
    )
  for (const file of readers.unloadedFiles())
    lines.push(
      `${file} has not loaded, so it is not known what it has stored or sent to other systems. Correct the file, and check again`,
    )
  for (const reaction of readers.reactions()) {
    const { kind, name, formerly, filter } = reaction
    if (!reads(filter) || (kind === 'process' && !early.some(one => readsType(filter, one)))) continue
    if (kind === 'process')
      lines.push(
        `process ${name}: if it read events that were written without \`personal\`, its state and the data of its commands are stored unencrypted in ${instanceType(formerly)}. So are the reasons for rejections from before all members ran this release, in ${keptOutcomeType}`,
      )
    else
      lines.push(
        `${describeKind(reaction)} ${name}: data that it sent to other systems${receivesForgotten({ filter }) ? '' : `; it is not notified, because its filter excludes ${forgottenEventType}`}`,
      )
  }
  const consumersMs = Math.ceil(timeoutMs * consumersShare)
  const consumers = await within(
    clock,
    2 * consumersMs,
    readers.reportedConsumers({ timeoutMs: consumersMs }),
  )
  if (consumers === undefined)
    lines.push('consumers: the time to list them has run out. Check again with --status')
  for (const { name, filter } of consumers ?? [])
    if (reads(filter))
      lines.push(
        `consumer ${name}: data that its workers keep${receivesForgotten({ filter }) ? '' : `; they are not notified, because its filter excludes ${forgottenEventType}`}`,
      )
  for (const owner of await plainReasons(aggregates))
    lines.push(
      `${owner}: an earlier release stored its error messages unencrypted, and they stay in the log and in backups`,
    )
  return [...lines, untrackedCopies]
}

/** A version that is being built has a read model of its own, and may have another filter than the serving one. */
const versionsReading = (
  { serving, next }: QueryReader,
  aggregates: readonly AggregateKey[],
): readonly QueryDeclaration[] =>
  [serving, next].flatMap(version =>
    version !== undefined && aggregates.some(one => readsType(version.filter, one)) ? version : [],
  )

/** Returns why a query keeps data of these aggregates. It returns nothing if the query will receive `glyn.Forgotten` for all. */
async function describeKept(
  query: QueryReader,
  aggregates: readonly AggregateKey[],
  timeoutMs: number,
): Promise<readonly string[]> {
  const { name, status } = query
  if (isQueryStalled(status))
    return [`the read model of query ${name} keeps its data until the query continues: it is ${status.state}`]
  let parked: readonly AggregateKey[]
  try {
    parked = await query.parkedAggregates({ among: aggregates, timeoutMs })
  } catch (error) {
    if (!isGlynError(error)) throw error
    return [
      `query ${name} has parked entries and cannot list them (${error.message}). It keeps its data of those aggregates until you retry or drop them: glyn-node queries parked ${name}`,
    ]
  }
  return [...new Set(parked.map(aggregateName))].map(
    aggregate =>
      `query ${name} has parked entries of ${aggregate}, and keeps the data of that aggregate until you retry or drop them: glyn-node queries retry ${name} ${quoted(aggregate)}`,
  )
}

/** Asks every connected member. The report already names the disconnected ones. */
export function createRemainingCopies(needs: {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  /** Lists the local copies, given the subject's reference. */
  readonly here: (reference: string, timeoutMs: number) => Promise<string[]>
  readonly clock: Clock
}): (reference: string, leftMs: number) => Promise<readonly NotReached[]> {
  const { state, memberContacts } = needs
  const listCopies = needs.members.method(
    'subject.not-reached',
    'open-in-outage',
    // Release 0.13.0 sends no timeout.
    ({ reference, timeoutMs = askMsMax }: { readonly reference: string; readonly timeoutMs?: number }) =>
      withHardDeadline(needs.clock, timeoutMs, () => needs.here(reference, timeoutMs), {
        late: () => new GlynError('TIMEOUT', 'the time has run out. Check again with --status'),
      }),
  )

  return async (reference, leftMs) => {
    const timeoutMs = Math.min(askMsMax, Math.max(askMsMin, Math.ceil(leftMs)))
    const answers = members(state())
      .filter(({ peerId }) => memberContacts.isThere(peerId))
      .map(async ({ peerId, name }) => {
        const lines = await listCopies
          .on(peerId, { reference, timeoutMs }, { timeoutMs })
          .catch((error: unknown) => [
            `the data that its queries, handlers and process managers keep is not known: ${messageOf(error)}`,
          ])
        return { name, lines }
      })
    const nodes = new Map<string, string[]>()
    for (const { name, lines } of await Promise.all(answers))
      for (const line of lines) nodes.set(line, [...(nodes.get(line) ?? []), name])
    return [...nodes].map(([text, names]) => ({ text, nodes: names.sort() }))
  }
}
