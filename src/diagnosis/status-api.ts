// What a running node says of itself and of its cluster, gathered from its parts when it is asked.

import type { ArchiveState } from '../api/archive-status.ts'
import type { ConsumerStatus } from '../api/consumers-api.ts'
import type { CommandCounts } from '../api/inspection.ts'
import type { NodeApi } from '../api/node-api.ts'
import type { Clock } from '../core/clock.ts'
import type { EventFilter } from '../core/event-filter.ts'
import { levelOf } from '../core/level.ts'
import type { Log } from '../core/log.ts'
import { checkAggregateKey } from '../core/names.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { AggregateBinding } from '../partition/aggregate-host.ts'
import type { DataDirectory } from '../platform/data-directory.ts'
import { packageVersion } from '../platform/version.ts'
import type { RaftStatus } from '../raft/raft.ts'
import type { NodeQueries } from '../runtime/node-queries.ts'
import type { NodeParts } from '../runtime/parts/node-parts.ts'
import type { HeldUp } from '../runtime/removal/sweeper.ts'
import type { StoreGate } from '../runtime/store-gate.ts'
import { repeat } from '../time/waiting.ts'
import type { CallCounts } from './call-counts.ts'
import { type ClusterProblem, createOthers, type Others, tellOnce, toStatus } from './cluster-problems.ts'
import { createDiskWatch, savedBytes } from './disk.ts'
import { createExplainer } from './explain.ts'
import { type FilterReader, oddNames } from './filter-names.ts'
import { memberStatuses, nodeStatus, partitionStatuses } from './node-status.ts'
import { placementStatus } from './placement-status.ts'
import { createProblemWatch } from './problem-watch.ts'
import { problemsOf } from './problems.ts'
import { textOf } from './promise.ts'
import { clusterLookMs } from './promises.ts'
import { sourcesOfParts } from './sources-of-parts.ts'
import type { StatusSources } from './status-sources.ts'
import { systemStats } from './system-stats.ts'
import { ofFilters } from './watchers/code.ts'
import { needingQueries, ofNeedingQueries } from './watchers/retention.ts'

/** Leaders that do not say in this time how far consumers are are named. */
const consumersTimeoutMs = 1000
/** However many systems scrape a node: what its metrics say of the whole cluster is asked for no more often. */
const scrapeMs = 5000

/** Lines of the log about names in filters; subscriptions may have any. */
const filtersToldMax = 1000

/** What one status asks others for. */
interface Asked {
  readonly refused?: ReadonlyMap<string, number | null>
  readonly consumers?: readonly ConsumerStatus[]
  readonly others?: Others
}

interface Seen {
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
  /** Undefined: the events rest on the nodes. */
  readonly gate: StoreGate | undefined
  readonly queries: NodeQueries
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly counts: CallCounts
  /** Refused commands that wait for somebody, by process. */
  readonly refusedCounts: () => Promise<ReadonlyMap<string, number | null>>
  /** Never rejects for long: `status` waits for it. */
  readonly consumers: (options: { readonly timeoutMs: number }) => Promise<readonly ConsumerStatus[]>
  /** Filters of the subscriptions that are read. */
  readonly followed: ReadonlySet<EventFilter>
  readonly name: string
  /** By the clock's `now`. */
  readonly startedAt: number
  readonly isServing: () => boolean
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
  /** As {@link StatusSources} has them. */
  readonly historyProblems: readonly string[]
  /** Of what was loaded when the node started. */
  readonly pluginProblems: readonly string[]
  readonly heldUp: () => readonly HeldUp[]
  /** Null: this node has none. */
  readonly archive: () => ArchiveState | null
  /** Of the server in front of this node; null without TLS. */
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

  /** Many may read with the same. */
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
    const archive = others.last().told.find(told => told.peerId === peerId)?.archive
    return archive === undefined ? undefined : archive?.left !== undefined
  }

  /** What is not given was not asked for. */
  const sources = ({ refused, consumers = [], others }: Asked = {}): StatusSources => ({
    ...sourcesOfParts(parts, { self: mesh.peerId, clock, refused }),
    consumers,
    silent: others?.silent ?? [],
    running: [
      { peerId: mesh.peerId, name: init.name, runs: runs(), archive: init.archive() },
      ...(others?.told ?? []),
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
    certificateEndsMs: init.certificateEnds()?.getTime() ?? null,
    historyProblems: init.historyProblems,
    oddNames: oddNames(readers(consumers), {
      aggregates: init.aggregates,
      kinds: gate === undefined ? () => store.eventKinds() : null,
    }),
    needingQueries: needingQueries(queries.host.reads(), init.aggregates, () => store.eventKinds()),
    heldUp: init.heldUp(),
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

  const toldFilters = new Set<string>()
  /** Whoever writes a file looks at the log, and not at the status. */
  const tellFilters = (seen: StatusSources): void => {
    for (const finding of [...ofFilters(seen), ...ofNeedingQueries(seen)]) {
      const text = textOf(finding)
      if (toldFilters.has(text) || toldFilters.size >= filtersToldMax) continue
      toldFilters.add(text)
      log[finding.tone === 'note' ? 'info' : 'warn']({}, text)
    }
  }
  // What is loaded on a thread is told with a later look.
  clock.soon(() => {
    // A node may be closed in the moment in which it has started.
    if (!init.closed.aborted) tellFilters(sources())
  })
  const watch = createProblemWatch({
    clock,
    log,
    sources() {
      const seen = sources()
      tellFilters(seen)
      return seen
    },
  })
  init.closed.addEventListener('abort', watch.stop, { once: true })
  /** Null: a file that does not load does not say its name. */
  const runs = (): readonly string[] | null => {
    const all = parts.reactions.status()
    if (all.some(({ state }) => state === 'loading' || state === 'failed')) return null
    // While files are replaced, both names run on the nodes, and are one.
    return all.map(({ kind, name, formerly = name }) => `${kind} ${formerly}`)
  }
  const others = createOthers({
    ...{ self: mesh.peerId, rpc, clock, log, state: parts.state },
    isThere: parts.memberContacts.isThere,
    levelOf: peerId => parts.membership.heardLevel(peerId) ?? levelOf(parts.state().nodes.get(peerId) ?? {}),
    here: () => ({ problems: watch.look(sources()), runs: runs(), archive: init.archive() }),
  })
  const askForCluster = async (): Promise<Asked> => {
    const [refused, consumers] = await Promise.all([
      init.refusedCounts(),
      init.consumers({ timeoutMs: consumersTimeoutMs }),
    ])
    return { refused, consumers }
  }
  const askSeldom = reusing(clock, scrapeMs, askForCluster)

  /** `own`: no member is asked, but for what metrics say of the whole cluster. */
  async function look(own: boolean): Promise<Seen> {
    const [asked, said] = await Promise.all([
      own ? askSeldom() : askForCluster(),
      own ? others.last() : others.ask(),
    ])
    const seen = sources({ ...asked, others: said })
    const problems = watch.look(seen, { isWhole: true })
    return { seen, problems: tellOnce({ ...identity, problems }, own ? [] : said.told) }
  }
  const stop = repeat(clock, clusterLookMs, async () => {
    // Somebody has to, also while nobody looks: its metrics say for all what only a comparison shows.
    if (!parts.controller.isLeader()) return
    await look(false).catch((error: unknown) =>
      log.debug({ error: String(error) }, 'status: the cluster could not be looked at; tried again'),
    )
  })
  init.closed.addEventListener('abort', stop, { once: true })

  return {
    async status({ brief = false, own = false } = {}) {
      const [{ seen: found, problems }, levelLeftMs] = await Promise.all([
        look(own),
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

/** What was found in the last `ageMsMax` is good enough. */
function reusing<Found>(clock: Clock, ageMsMax: number, find: () => Promise<Found>): () => Promise<Found> {
  let last: { readonly atMs: number; readonly found: Promise<Found> } | undefined
  return () => {
    const atMs = clock.now()
    if (last === undefined || atMs - last.atMs >= ageMsMax) last = { atMs, found: find() }
    return last.found
  }
}

/** On a shared store a partition is as far as the store says; the group only elects. */
function viewedStatus({ engine, sharedFeed }: NodeParts, partition: number): RaftStatus | null {
  const status = engine.status(partition)
  if (status === undefined) return null
  return sharedFeed === undefined ? status : { ...status, commitIndex: sharedFeed.headOf(partition) }
}
