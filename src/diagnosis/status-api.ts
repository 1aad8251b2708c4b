// Serves `status`, `stats`, `placement` and `explain` from the components of a running node.

import type { AggregateBinding } from '../aggregates/aggregate-host.ts'
import type { ArchiveState } from '../api/archive-status.ts'
import type { ConsumerStatus } from '../api/consumers-api.ts'
import { clusterCheckIntervalMs } from '../api/health-check.ts'
import type { CommandCounts } from '../api/inspection.ts'
import type { NodeApi } from '../api/node-api.ts'
import type { Clock } from '../core/clock.ts'
import type { EventFilter } from '../core/event-filter.ts'
import { levelOf } from '../core/level.ts'
import type { Log } from '../core/log.ts'
import { checkAggregateKey } from '../core/names.ts'
import type { NodeQueries } from '../features/queries/start-queries.ts'
import {
  checkRetentionBlockingQueries,
  findRetentionBlockingQueries,
} from '../features/retention/health-checks.ts'
import type { BlockedRemoval } from '../features/retention/sweeper.ts'
import type { StoreGate } from '../features/shared-store/store-gate.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { NodeParts } from '../node/node-parts.ts'
import type { DataDirectory } from '../platform/data-directory.ts'
import { packageVersion } from '../platform/version.ts'
import type { RaftStatus } from '../raft/raft.ts'
import { repeat } from '../time/waiting.ts'
import type { CallCounts } from './call-counts.ts'
import {
  type ClusterProblem,
  createMemberPoller,
  type MemberReports,
  mergeProblems,
  toStatus,
} from './cluster-problems.ts'
import { createDiskWatch, savedBytes } from './disk.ts'
import { createExplainer } from './explain.ts'
import { type FilterReader, findFilterNameIssues } from './filter-names.ts'
import { checkFilterNames } from './health/application-code.ts'
import { memberStatuses, nodeStatus, partitionStatuses } from './node-status.ts'
import { placementStatus } from './placement-status.ts'
import { createProblemWatch } from './problem-watch.ts'
import { problemsOf, textOf } from './problems.ts'
import { sourcesOfParts } from './sources-of-parts.ts'
import type { StatusSources } from './status-sources.ts'
import { systemStats } from './system-stats.ts'

/** Leaders that do not report the progress of consumers within this time are listed in the result. */
const consumersTimeoutMs = 1000
/** Metrics refresh cluster-wide data at most once per interval, regardless of the number of scrapers. */
const scrapeMs = 5000

/** Limits the log lines about filter names, because subscriptions can use arbitrary names. */
const loggedFiltersMax = 1000

/** The data that one status call requests from other members. */
interface RemoteData {
  readonly refused?: ReadonlyMap<string, number | null>
  readonly consumers?: readonly ConsumerStatus[]
  readonly others?: MemberReports
}

interface HealthResult {
  readonly seen: StatusSources
  readonly problems: readonly ClusterProblem[]
}

export type StatusApi = Pick<NodeApi, 'status' | 'systemStats' | 'placement' | 'explain'>

export function createStatusApi(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly parts: NodeParts
  readonly directory: DataDirectory
  /** Undefined if events are stored on the nodes rather than in a shared store. */
  readonly gate: StoreGate | undefined
  readonly queries: NodeQueries
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly counts: CallCounts
  /** Counts the refused commands that await an operator, per process manager. */
  readonly refusedCounts: () => Promise<ReadonlyMap<string, number | null>>
  /** Must settle promptly, because `status` waits for it. */
  readonly consumers: (options: { readonly timeoutMs: number }) => Promise<readonly ConsumerStatus[]>
  /** The filters of the active subscriptions. */
  readonly followed: ReadonlySet<EventFilter>
  readonly name: string
  /** Monotonic time. */
  readonly startedAt: number
  readonly isServing: () => boolean
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
  /** See {@link StatusSources}. */
  readonly historyProblems: readonly string[]
  /** Problems with the files that were loaded at startup. */
  readonly pluginProblems: readonly string[]
  readonly heldUp: () => readonly BlockedRemoval[]
  /** Returns null if this node has no archive. */
  readonly archive: () => ArchiveState | null
  /** Returns the expiry of the HTTP server's certificate, or null without TLS. */
  readonly certificateEnds: () => Date | null
}): StatusApi {
  const { mesh, rpc, clock, log, parts, directory, gate, queries } = init
  const { store } = directory
  const disk = createDiskWatch({
    path: directory.path,
    clock,
    store,
    heads: () =>
      new Map(
        gate === undefined
          ? parts.dataPartitions().map(id => [id, parts.engine.status(id)?.commitIndex ?? 0])
          : [],
      ),
  })

  const commands = (): CommandCounts => ({
    ...init.counts.commands(),
    pending: parts.host.pendingCount(),
  })

  const storeStatus = (): StatusSources['store'] => {
    const syncs = store.syncs?.()
    const { bytes, freeBytes, events } = store.statistics()
    const savesBytes =
      gate !== undefined || store.compresses !== false ? 0 : savedBytes({ bytes: bytes - freeBytes, events })
    return {
      type: gate === undefined ? 'local' : 'shared',
      location: (gate?.store ?? store).location,
      problem: gate?.problem() ?? null,
      bytes,
      ...(savesBytes === 0 ? {} : { savesBytes }),
      ...(syncs === undefined ? {} : { syncs: { sumMs: syncs.sumMs, counts: syncs.counts } }),
    }
  }

  /** Returns the distinct filters, since many subscriptions may share one. */
  const followedFilters = (): readonly EventFilter[] => {
    const named = [...init.followed].map(
      one => [JSON.stringify([one.aggregateTypes, one.eventTypes]), one] as const,
    )
    return [...new Map(named).values()]
  }

  const readers = (consumers: readonly ConsumerStatus[]): readonly FilterReader[] => [
    ...queries.host.reads().map(({ name, filter }) => ({ kind: 'query' as const, name, filter })),
    ...parts.reactions.reads(),
    ...consumers.map(({ name, filter }) => ({ kind: 'consumer' as const, name, filter })),
    ...followedFilters().map(filter => ({ kind: 'subscription' as const, name: '', filter })),
  ]

  function offloadsOf(peerId: string): boolean | undefined {
    const archive = others.last().reports.find(report => report.peerId === peerId)?.archive
    return archive === undefined ? undefined : archive?.left !== undefined
  }

  /** Omitted arguments stand for data that was not requested from other members. */
  const sources = ({ refused, consumers = [], others }: RemoteData = {}): StatusSources => ({
    ...sourcesOfParts(parts, { self: mesh.peerId, clock, refused }),
    consumers,
    silent: others?.silent ?? [],
    running: [
      { peerId: mesh.peerId, name: init.name, runs: runs(), archive: init.archive() },
      ...(others?.reports ?? []),
    ],
    offloadedPartitions: parts
      .dataPartitions()
      .filter(partition => store.archivable?.lastArchived(partition) !== undefined),
    offloadsOf,
    hasKeys: !directory.keys.isEmpty(),
    disk: disk(),
    store: storeStatus(),
    diskProblems: store.problems().map(({ text }) => text),
    queries: queries.status(),
    commands: commands(),
    certificateExpiresMs: init.certificateEnds()?.getTime() ?? null,
    historyProblems: init.historyProblems,
    filterNameIssues: findFilterNameIssues(readers(consumers), {
      aggregates: init.aggregates,
      kinds: gate === undefined ? () => store.eventKinds() : null,
    }),
    retentionBlockingQueries: findRetentionBlockingQueries(queries.host.reads(), init.aggregates, () =>
      store.eventKinds(),
    ),
    blockedRemovals: init.heldUp(),
    pluginProblems: [...init.pluginProblems, ...queries.problems()],
  })

  const identity = { peerId: mesh.peerId, name: init.name, version: packageVersion }
  const uptimeSeconds = (): number => Math.round((clock.now() - init.startedAt) / 1000)

  const explainer = createExplainer({
    self: mesh.peerId,
    rpc,
    clock,
    log,
    state: parts.state,
    contacts: parts.contacts,
    isThere: parts.memberContacts.isThere,
    viewOf: (partition, aggregate) => ({
      peerId: mesh.peerId,
      status: viewedStatus(parts, partition),
      history: parts.engine.history(partition),
      pending: parts.host.pendingOf(partition),
      queries: queries.status(),
      quarantined: aggregate === undefined ? null : (parts.quarantine.of(aggregate) ?? null),
      refusals: aggregate === undefined ? [] : parts.host.refusalsOf(aggregate),
    }),
    problemsOf: partition => problemsOf(sources(), partition).map(({ text }) => text),
  })

  const loggedFilters = new Set<string>()
  /** Logs filter problems too, because a developer who edits a file watches the log rather than `status`. */
  const logFilterProblems = (seen: StatusSources): void => {
    for (const finding of [...checkFilterNames(seen), ...checkRetentionBlockingQueries(seen)]) {
      const text = textOf(finding)
      if (loggedFilters.has(text) || loggedFilters.size >= loggedFiltersMax) continue
      loggedFilters.add(text)
      log[finding.tone === 'note' ? 'info' : 'warn']({}, text)
    }
  }
  // Files that load on a worker thread are covered by a later check.
  clock.soon(() => {
    // The node may have been closed immediately after it started.
    if (!init.closed.aborted) logFilterProblems(sources())
  })
  const watch = createProblemWatch({
    clock,
    log,
    sources() {
      const seen = sources()
      logFilterProblems(seen)
      return seen
    },
  })
  init.closed.addEventListener('abort', watch.stop, { once: true })
  /** Returns null unless all files have loaded, because the name in an unloaded file is unknown. */
  const runs = (): readonly string[] | null => {
    const all = parts.reactions.status()
    if (all.some(({ state }) => state === 'loading' || state === 'failed')) return null
    // During a rolling rename, members run the same reaction under both names, so the original name identifies it.
    return all.map(({ kind, name, formerly = name }) => `${kind} ${formerly}`)
  }
  const others = createMemberPoller({
    self: mesh.peerId,
    rpc,
    clock,
    log,
    state: parts.state,
    isThere: parts.memberContacts.isThere,
    levelOf: peerId =>
      parts.membership.reportedLevel(peerId) ?? levelOf(parts.state().nodes.get(peerId) ?? {}),
    here: () => ({ problems: watch.check(sources()), runs: runs(), archive: init.archive() }),
  })
  const askForCluster = async (): Promise<RemoteData> => {
    const [refused, consumers] = await Promise.all([
      init.refusedCounts(),
      init.consumers({ timeoutMs: consumersTimeoutMs }),
    ])
    return { refused, consumers }
  }
  const askForClusterCached = cached(clock, scrapeMs, askForCluster)

  /** With `own`, members are not polled for problems. Only the cluster-wide data for metrics is requested. */
  async function checkHealth(own: boolean): Promise<HealthResult> {
    const [asked, reports] = await Promise.all([
      own ? askForClusterCached() : askForCluster(),
      own ? others.last() : others.ask(),
    ])
    const seen = sources({ ...asked, others: reports })
    const problems = watch.check(seen, { isClusterWide: true })
    return { seen, problems: mergeProblems({ ...identity, problems }, own ? [] : reports.reports) }
  }
  const stop = repeat(clock, clusterCheckIntervalMs, async () => {
    // The controller's leader runs the cluster-wide checks periodically, so that its metrics show problems that only a
    // comparison of members reveals.
    if (!parts.controller.isLeader()) return
    await checkHealth(false).catch((error: unknown) =>
      log.debug({ error: String(error) }, 'status: the cluster could not be looked at; tried again'),
    )
  })
  init.closed.addEventListener('abort', stop, { once: true })

  return {
    async status({ brief = false, own = false } = {}) {
      const [{ seen: found, problems }, levelLeftMs] = await Promise.all([
        checkHealth(own),
        own ? null : parts.controller.levelLeftMs(),
      ])
      const seen = { ...found, levelLeftMs }
      const node = {
        ...identity,
        addresses: mesh.addresses(),
        dataDirectory: directory.path,
        uptimeSeconds: uptimeSeconds(),
        certificateEnds: init.certificateEnds()?.toISOString() ?? null,
        state: parts.failure() !== undefined ? 'failed' : init.isServing() ? 'ready' : 'stopping',
      } as const
      return nodeStatus(seen, node, toStatus(problems), brief)
    },

    async systemStats() {
      const seen = sources()
      const stats = systemStats({
        node: { ...identity, uptimeSeconds: uptimeSeconds() },
        store,
        partitions: parts.dataPartitions().filter(parts.isLocal).length,
        commands: seen.commands,
        questions: init.counts.questions(),
        queries: seen.queries,
        status: {
          members: memberStatuses(seen),
          partitions: partitionStatuses(seen),
          quarantined: seen.quarantined,
        },
      })
      if (gate === undefined) return stats
      const { events } = await gate.store.statistics()
      return { ...stats, store: { ...stats.store, location: gate.store.location, events } }
    },

    placement: async () => placementStatus(sources()),

    async explain(type, id) {
      const aggregate = { type, id }
      checkAggregateKey(aggregate)
      return await explainer.explain(aggregate, parts.partitionOf(aggregate))
    },
  }
}

/** Caches the result of `find` for `ageMsMax`. */
function cached<Found>(clock: Clock, ageMsMax: number, find: () => Promise<Found>): () => Promise<Found> {
  let last: { readonly atMs: number; readonly found: Promise<Found> } | undefined
  return () => {
    const atMs = clock.now()
    if (last === undefined || atMs - last.atMs >= ageMsMax) last = { atMs, found: find() }
    return last.found
  }
}

/** With a shared store, the commit index comes from the store, because the Raft group only elects a leader. */
function viewedStatus({ engine, sharedFeed }: NodeParts, partition: number): RaftStatus | null {
  const status = engine.status(partition)
  if (status === undefined) return null
  return sharedFeed === undefined ? status : { ...status, commitIndex: sharedFeed.headOf(partition) }
}
