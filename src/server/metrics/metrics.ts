// Prometheus metrics of the process, of its HTTP calls and of its node.

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from '@prometheus-io/client'
import type { FastifyInstance } from 'fastify'
import { routesOf } from '../../api/http/routes-api.ts'
import type { NodeApi, NodeStatus, ProblemKind } from '../../api/node-api.ts'
import type { CommandCounts } from '../../api/status/inspection.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { isGlynError } from '../../core/errors.ts'
import { durationsMs, type Timing } from '../../core/meters/timings.ts'
import type { ListenerShare } from '../budget/listener-share.ts'
import { labelOf, routeOf } from '../request-route.ts'
import { metricsOfClients } from './client-metrics.ts'
import { metricsOfHandshakes } from './handshake-metrics.ts'
import { createLoopDelays, neverMs } from './loop-delays.ts'

export interface Metrics {
  /** Counts and times the calls of a server. */
  observe(app: FastifyInstance): void
  /** `refusal` is the error of a command that failed before it reached the node. The node counts all other errors. */
  countCommand(result: Outcome['type'] | 'failed', refusal?: unknown): void
  /** Records a sample of event loop delay. */
  noteLoopDelay(delayMs: number): void
  /** The exposition format of Prometheus. */
  expose(): Promise<{ readonly contentType: string; readonly text: string }>
  close(): void
}

/** Uses its own registry, so that two servers in one process do not conflict. */
export function createMetrics(
  findNode: () => NodeApi | null,
  shares: readonly ListenerShare[] = [],
): Metrics {
  const registry = new Registry()
  const registers = [registry]
  collectDefaultMetrics({
    register: registry,
    eventLoopMonitoringPrecision: neverMs,
    eventLoopUtilizationTimeout: neverMs,
  })
  // Sampling these would wake an idle node ten times a second.
  for (const kind of ['histogram', 'summary'])
    registry.removeSingleMetric(`nodejs_eventloop_utilization_${kind}`)
  const loopDelays = createLoopDelays(registry)
  const commands = new Counter({
    name: 'glyn_commands_total',
    help: 'Commands that this node received over HTTP, by result: accepted, rejected or failed',
    labelNames: ['result'] as const,
    registers,
  })
  const calls = new Histogram({
    name: 'glyn_http_request_seconds',
    help: 'Latency of HTTP requests, by route and status code',
    labelNames: ['route', 'status'] as const,
    buckets: [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10],
    registers,
  })
  /** By error code. */
  const refused = new Map<string, number>()

  return {
    observe(app) {
      app.addHook('onResponse', (request, reply, done) => {
        const route = labelOf(request) ?? routeOf(request).url ?? 'none'
        calls.observe({ route, status: String(reply.statusCode) }, reply.elapsedTime / 1000)
        done()
      })
    },
    countCommand(result, refusal) {
      commands.inc({ result })
      if (refusal === undefined) return
      const code = isGlynError(refusal) ? refusal.code : 'INTERNAL'
      refused.set(code, (refused.get(code) ?? 0) + 1)
    },
    noteLoopDelay: loopDelays.note,
    async expose() {
      loopDelays.publish()
      const node = findNode()
      const status = (await node?.status({ own: true })) ?? null
      const isReady = node?.readiness().isReady === true
      const texts = [
        withoutWrongTypes(await registry.metrics()),
        await metricsOfClients(node?.unsentBytes?.(), shares),
        await metricsOfHandshakes(node?.meshHandshakes?.()),
        await metricsOfNode({ isReady, status, refused }),
        durationsOf(
          'glyn_command_seconds',
          'Latency of the commands that this node received, including failed ones',
          status?.commands.durations,
        ),
        durationsOf(
          'glyn_store_sync_seconds',
          'Time to sync a commit to the disk of the data directory',
          status?.store.syncs,
        ),
      ]
      if (node !== null)
        texts.push(timingsOf({ ...node.timings(), route: routesOf(node)?.timings() ?? new Map() }))
      return { contentType: registry.contentType, text: texts.join('\n') }
    },
    close() {
      registry.clear()
    },
  }
}

const secondsPerDay = 24 * 60 * 60

/**
 * Some Node.js gauges are named like counters, which `promtool` rejects. Dashboards rely on the names, so the type is
 * changed instead.
 */
const withoutWrongTypes = (text: string): string =>
  text.replace(/^(# TYPE nodejs_\w+_total) gauge$/gm, '$1 untyped')

/** Builds a new registry for each scrape, so that removed series disappear and unknown values are omitted. */
async function metricsOfNode(seen: {
  readonly isReady: boolean
  readonly status: NodeStatus | null
  readonly refused: ReadonlyMap<string, number>
}): Promise<string> {
  const { status } = seen
  const registry = new Registry()
  const registers = [registry]

  /** `read` returns any number of values with their labels. */
  const gauge = <Label extends string>(
    name: string,
    help: string,
    labelNames: readonly Label[],
    read: (status: NodeStatus) => readonly (readonly [Record<Label, string>, number | null | undefined])[],
  ): void => {
    const metric = new Gauge<string>({ name, help, labelNames, registers })
    // A gauge without labels would otherwise start at 0.
    if (labelNames.length === 0) metric.remove()
    for (const [labels, value] of status === null ? [] : read(status))
      if (typeof value === 'number') metric.set(labels, value)
  }
  const single = (
    name: string,
    help: string,
    read: (status: NodeStatus) => number | null | undefined,
  ): void => gauge(name, help, [], known => [[{}, read(known)]])

  new Gauge({ name: 'glyn_ready', help: '1 if GET /readyz succeeds, otherwise 0', registers }).set(
    seen.isReady ? 1 : 0,
  )
  ofCommands({ ...seen, registry })
  single(
    'glyn_commands_pending',
    'Commands in progress in the partitions that this node leads',
    ({ commands }) => commands.pending,
  )
  gauge(
    'glyn_problems',
    'Problems that this node sees, by kind, including those that resolve automatically',
    ['kind'],
    known => countKinds(known.problemKinds),
  )

  gauge(
    'glyn_promise_lost',
    'Problems that this node sees, by health check. 0 means that the check passes',
    ['promise', 'severity'],
    known => known.promises.map(({ name: promise, severity, lost }) => [{ promise, severity }, lost]),
  )

  gauge(
    'glyn_notes_needing_action',
    'Notes that this node sees and that need action, by health check',
    ['promise'],
    ({ promises, noteDetails }) =>
      promises.map(({ name }) => [
        { promise: name },
        noteDetails.filter(({ promise, needsAction }) => needsAction && promise === name).length,
      ]),
  )

  // The cluster, as this node sees it.
  gauge(
    'glyn_members',
    'Members in the whole cluster, by whether this node can reach them',
    ['reachable'],
    ({ members }) => {
      // Removed members do not count as unreachable.
      const present = members.filter(({ state }) => state !== 'removed')
      return [true, false].map(isReachable => [
        { reachable: String(isReachable) },
        present.filter(({ reachable }) => reachable === isReachable).length,
      ])
    },
  )
  gauge(
    'glyn_clock_offset_seconds',
    'Clock offset of a member from this node. A positive value means that the member is ahead',
    ['member'],
    ({ members }) =>
      members.map(({ name, clockOffsetMs }) => [
        { member: name },
        clockOffsetMs === null ? null : clockOffsetMs / 1000,
      ]),
  )
  single(
    'glyn_partitions_led',
    'Partitions that this node leads, including the controller',
    ({ node, partitions }) => partitions.filter(({ leader }) => leader === node.peerId).length,
  )
  single(
    'glyn_partitions_without_leader',
    'Partitions in the whole cluster for which this node knows no leader, including the controller',
    ({ partitions }) => partitions.filter(({ leader }) => leader === null).length,
  )
  single(
    'glyn_replicas_missing',
    'Voters in the whole cluster that this node cannot reach, counted once per partition',
    missingReplicas,
  )
  single(
    'glyn_last_backup_timestamp_seconds',
    'Unix time of the newest backup that is recorded in the whole cluster',
    ({ cluster: { lastBackup } }) => (lastBackup === null ? null : Date.parse(lastBackup) / 1000),
  )
  single(
    'glyn_archive_timestamp_seconds',
    'Unix time up to which all acknowledged events can be restored from the archive. Only the writer of the archive reports it',
    ({ archive }) =>
      archive?.isWriter !== true || archive.completeUntil === null
        ? null
        : Date.parse(archive.completeUntil) / 1000,
  )
  single(
    'glyn_archived_entries',
    'Entries whose events this node has offloaded to the archive',
    ({ archive }) => archive?.left?.entries ?? null,
  )
  const leaderships = new Counter({
    name: 'glyn_leaderships_total',
    help: 'Number of times that this node has become the leader of a partition',
    registers,
  })
  leaderships.inc(status?.leaderships ?? 0)

  single(
    'glyn_certificate_end_seconds',
    'Unix time at which the TLS certificate of the HTTP API expires',
    ({ node }) => (node.certificateEnds === null ? null : Date.parse(node.certificateEnds) / 1000),
  )

  // The database that commits the log.
  gauge(
    'glyn_database_problem',
    '1 for the reason why this node cannot commit to the database that holds the log: unreachable, refused or halted',
    ['kind'],
    ({ database }) =>
      database === undefined
        ? []
        : ['unreachable', 'refused', 'halted'].map(kind => [
            { kind },
            Number(database.problem?.kind === kind),
          ]),
  )
  single(
    'glyn_database_snapshot_seconds',
    'Age of the oldest snapshot that a session holds in the database that holds the log',
    ({ database }) => (database?.oldestSnapshotMs == null ? null : database.oldestSnapshotMs / 1000),
  )

  // Disk.
  single(
    'glyn_disk_free_bytes',
    'Free space on the disk of the data directory',
    ({ disk }) => disk?.freeBytes,
  )
  single('glyn_disk_size_bytes', 'Size of the disk of the data directory', ({ disk }) => disk?.totalBytes)
  single(
    'glyn_disk_seconds_left',
    'Time until the disk is full, at the growth rate of the last week. +Inf without growth',
    ({ disk }) => (disk === null ? null : (disk.daysLeft ?? Number.POSITIVE_INFINITY) * secondsPerDay),
  )
  single(
    'glyn_disk_slow',
    '1 while the disk is so slow that this node gives up its leaderships, otherwise 0',
    ({ store }) => Number(store.isSlow),
  )
  single('glyn_store_bytes', 'Size of the database in the data directory', ({ store }) => store.bytes)
  single(
    'glyn_aggregates_quarantined',
    'Aggregates that this node has quarantined, because their history cannot be read',
    ({ quarantined }) => quarantined.count,
  )

  // The cost of all readers that run on this node.
  const readersOf = ({ queries, reactions }: NodeStatus) => [
    ...queries.map(query => ({ ...query, kind: 'query' })),
    ...reactions,
  ]
  const busy = new Counter({
    name: 'glyn_reader_busy_seconds_total',
    help: 'Time for which a query or reaction has worked on this node. Overlapping calls count once',
    labelNames: ['kind', 'name'] as const,
    registers,
  })
  for (const { kind, name, busyMs } of status === null ? [] : readersOf(status))
    if (busyMs !== undefined) busy.inc({ kind, name }, busyMs / 1000)
  gauge(
    'glyn_reader_events_per_second',
    'Rate at which a query or reaction has handled events on this node, in the last ten seconds',
    ['kind', 'name'],
    known => readersOf(known).map(({ kind, name, eventsPerSecond }) => [{ kind, name }, eventsPerSecond]),
  )

  // Queries.
  const ofQueries = (
    name: string,
    help: string,
    read: (query: NodeStatus['queries'][number]) => number,
  ): void =>
    gauge(name, help, ['query'], ({ queries }) => queries.map(query => [{ query: query.name }, read(query)]))
  ofQueries('glyn_query_lag_entries', 'Committed entries that a query has not processed', ({ lag }) => lag)
  ofQueries(
    'glyn_query_lag_seconds',
    'Age of the oldest event that a query has not processed',
    ({ lagSeconds }) => lagSeconds,
  )
  ofQueries('glyn_query_parked_entries', 'Failed entries that a query has parked', ({ parked }) => parked)
  ofQueries(
    'glyn_query_held_entries',
    'Entries that wait behind a parked entry of their aggregate',
    ({ held }) => held,
  )
  gauge('glyn_query_state', '1 for the current state of a query', ['query', 'state'], ({ queries }) =>
    queries.map(({ name, state }) => [{ query: name, state }, 1]),
  )
  gauge(
    'glyn_query_messages',
    'Messages to a query since the node started, by result: handled, failed or dropped',
    ['query', 'result'],
    ({ queries }) =>
      queries.flatMap(({ name, messages = {} }) =>
        Object.entries(messages).map(([result, count]) => [{ query: name, result }, count] as const),
      ),
  )
  const failedAnswers = (status?.queries ?? []).flatMap(({ name, failedAnswers: failed = [] }) =>
    failed.map(({ question, ...answer }) => ({ ...answer, labels: { query: name, question } })),
  )
  const answerErrors = new Counter({
    name: 'glyn_query_answer_errors_total',
    help: 'Calls of an answer that threw, hung or returned too much, including those of live queries',
    labelNames: ['query', 'question'] as const,
    registers,
  })
  for (const { labels, failures } of failedAnswers) answerErrors.inc(labels, failures)
  gauge(
    'glyn_query_answer_failing',
    '1 while at least a tenth of the recent calls of an answer fail, otherwise 0',
    ['query', 'question'],
    () => failedAnswers.map(({ labels, state }) => [labels, Number(state === 'failing')]),
  )

  // Handlers and processes.
  gauge(
    'glyn_reaction_lag_entries',
    'Committed entries that a reaction has not processed, in the partitions that this node leads',
    ['kind', 'name'],
    ({ reactions }) => reactions.map(({ kind, name, lag }) => [{ kind, name }, lag]),
  )
  gauge(
    'glyn_reaction_lag_seconds',
    'Waiting time of the oldest entry that a reaction has not processed',
    ['kind', 'name'],
    ({ reactions }) => reactions.map(({ kind, name, lagSeconds }) => [{ kind, name }, lagSeconds]),
  )
  gauge(
    'glyn_reaction_state',
    '1 for the current state of a reaction',
    ['kind', 'name', 'state'],
    ({ reactions }) =>
      reactions.map(({ kind, name, state, pausedBy }) => [
        { kind, name, state: state === 'running' && pausedBy !== undefined ? 'paused' : state },
        1,
      ]),
  )
  gauge(
    'glyn_reaction_waiting',
    '1 for each reason for which a reaction waits',
    ['kind', 'name', 'reason'],
    ({ reactions }) =>
      reactions.flatMap(({ kind, name, waits = {} }) =>
        Object.keys(waits).map(reason => [{ kind, name, reason }, 1]),
      ),
  )
  gauge(
    'glyn_handler_parked_events',
    'Failed events that a handler or activity has parked, in the partitions that this node leads',
    ['name'],
    ({ reactions }) =>
      reactions.flatMap(({ kind, name, parked = 0 }) => (kind === 'handler' ? [[{ name }, parked]] : [])),
  )
  const ofProcesses = (
    name: string,
    help: string,
    read: (process: NodeStatus['reactions'][number]) => number | null,
  ): void =>
    gauge(name, help, ['name'], ({ reactions }) =>
      reactions
        .filter(({ kind }) => kind === 'process')
        .map(process => [{ name: process.name }, read(process)]),
    )
  ofProcesses(
    'glyn_process_timers',
    'Pending timers of a process manager, in the partitions that this node leads',
    ({ timers }) => timers,
  )
  ofProcesses(
    'glyn_process_version',
    'The version of a process manager that this node has loaded',
    ({ version }) => version ?? null,
  )
  ofProcesses(
    'glyn_process_active_version',
    'The version of a process manager that the cluster runs. A node with another one holds its work',
    ({ activeVersion }) => activeVersion ?? null,
  )
  ofProcesses(
    'glyn_process_refused_commands',
    'Refused commands and events of a process manager that wait for an operator, in the whole cluster',
    ({ refused }) => refused,
  )
  gauge(
    'glyn_workflow_runs',
    'Runs of a workflow that need attention, by state: stopped or failing, in the partitions that this node leads',
    ['name', 'state'],
    ({ reactions }) =>
      reactions.flatMap(({ name, workflow }) =>
        (['stopped', 'failing'] as const).map(state => [
          { name, state },
          workflow && (workflow[state]?.count ?? 0),
        ]),
      ),
  )

  // Consumers.
  gauge(
    'glyn_consumer_lag_entries',
    'Entries that a named consumer has not processed, in the whole cluster',
    ['name'],
    ({ consumers }) => consumers.map(({ name, lag }) => [{ name }, lag]),
  )
  gauge(
    'glyn_consumer_lag_seconds',
    'Age of the oldest event that a named consumer has not processed, in the whole cluster',
    ['name'],
    ({ consumers }) => consumers.map(({ name, lagSeconds }) => [{ name }, lagSeconds]),
  )
  gauge(
    'glyn_consumer_parked_events',
    'Failed events that a named consumer has parked, in the whole cluster',
    ['name'],
    ({ consumers }) => consumers.map(({ name, parked }) => [{ name }, parked]),
  )
  return await registry.metrics()
}

function ofCommands(seen: {
  readonly status: NodeStatus | null
  readonly refused: ReadonlyMap<string, number>
  readonly registry: Registry
}): void {
  const errors = new Counter({
    name: 'glyn_command_errors_total',
    help: 'Commands that this node received and that failed, by error code. Rejections are not counted',
    labelNames: ['code'] as const,
    registers: [seen.registry],
  })
  for (const [code, count] of [...seen.refused, ...Object.entries(seen.status?.commands.errors ?? {})])
    errors.inc({ code }, count)
}

/** Kinds without a problem are 0. */
function countKinds(found: readonly ProblemKind[]): (readonly [{ readonly kind: string }, number])[] {
  const all: Readonly<Record<ProblemKind, 0>> = {
    node: 0,
    disk: 0,
    store: 0,
    member: 0,
    clock: 0,
    upgrade: 0,
    partition: 0,
    replica: 0,
    query: 0,
    reaction: 0,
    consumer: 0,
    aggregate: 0,
    history: 0,
    plugin: 0,
    backup: 0,
  }
  return Object.keys(all).map(kind => [{ kind }, found.filter(one => one === kind).length])
}

function missingReplicas({ members, partitions }: NodeStatus): number {
  const gone = new Set(members.filter(({ reachable }) => !reachable).map(({ peerId }) => peerId))
  return partitions.reduce((sum, { voters }) => sum + voters.filter(peerId => gone.has(peerId)).length, 0)
}

/** Formats latency histograms by call name. The number of names is bounded. */
function timingsOf(timings: Readonly<Record<string, ReadonlyMap<string, Timing>>>): string {
  const name = 'glyn_call_seconds'
  const quoted = (text: string): string =>
    text.replaceAll(/["\\\n]/g, one => (one === '\n' ? '\\n' : `\\${one}`))
  const lines = Object.entries(timings).flatMap(([kind, ofKind]) =>
    [...ofKind].flatMap(([called, { counts, sumMs, count, rejected, failed }]) => {
      const labels = `kind="${kind}",name="${quoted(called)}"`
      let total = 0
      const buckets = counts.map((each, index) => {
        total += each
        const end = durationsMs[index]
        return `${name}_bucket{${labels},le="${end === undefined ? '+Inf' : end / 1000}"} ${total}`
      })
      const ends = [
        `glyn_calls_refused_total{${labels},end="rejected"} ${rejected}`,
        `glyn_calls_refused_total{${labels},end="failed"} ${failed}`,
      ]
      return [
        [...buckets, `${name}_sum{${labels}} ${sumMs / 1000}`, `${name}_count{${labels}} ${count}`],
        ends,
      ]
    }),
  )
  return [
    `# HELP ${name} Latency by kind (command, query, handler, route, workflow or step) and name. Commands are timed on their leader. Beyond 100 names per kind, or 100 steps per workflow, the name is "others"`,
    `# TYPE ${name} histogram`,
    ...lines.filter((_, index) => index % 2 === 0).flat(),
    '# HELP glyn_calls_refused_total Calls of glyn_call_seconds that did not succeed, by end: rejected or failed',
    '# TYPE glyn_calls_refused_total counter',
    ...lines.filter((_, index) => index % 2 === 1).flat(),
    '',
  ].join('\n')
}

/** Formats a pre-aggregated histogram, which the Prometheus client cannot import. */
function durationsOf(
  name: string,
  help: string,
  { sumMs, counts }: CommandCounts['durations'] = { sumMs: 0, counts: [] },
): string {
  let total = 0
  const buckets = counts.map(({ maxMs, count }) => {
    total += count
    return `${name}_bucket{le="${maxMs === null ? '+Inf' : maxMs / 1000}"} ${total}`
  })
  return [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} histogram`,
    ...buckets,
    ...(counts.length === 0 ? [] : [`${name}_sum ${sumMs / 1000}`, `${name}_count ${total}`]),
    '',
  ].join('\n')
}
