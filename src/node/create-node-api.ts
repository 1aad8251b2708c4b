// All that a running node does when it is asked: put together from one file for each kind of call, and what is a line or two.

import type { AggregateBinding } from '../aggregates/aggregate-host.ts'
import { persistRefusals } from '../aggregates/persist-refusals.ts'
import { sendCommand } from '../aggregates/remote-aggregates.ts'
import type { ArchiveApi } from '../api/archive-api.ts'
import type { ArchiveState } from '../api/archive-status.ts'
import { checkPositive, checkSelection, checkSharedSettings } from '../api/check-arguments.ts'
import type { ParkedEventsApi } from '../api/consumers-api.ts'
import type { KeysReport, SubjectReport } from '../api/erasure-reports.ts'
import type { LostKeys, NodeApi, PublishedMessage, ReadOptions } from '../api/node-api.ts'
import { timeoutMsMax } from '../api/operation.ts'
import type {
  ParkedApi,
  ParkedList,
  ParkedOptions,
  ParkedOutcome,
  ParkedSelection,
  SqlApi,
} from '../api/queries-api.ts'
import { suggesting } from '../api/suggest.ts'
import { consumeEvents } from '../client/consume.ts'
import { type ClusterSettings, checkMember, replaceAfterMsDefault } from '../cluster/cluster-state.ts'
import type { Clock, Random } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import type { SubscriptionFilter } from '../core/event-filter.ts'
import { decodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Positions } from '../core/position.ts'
import { checkMessage, type NewQueryMessage } from '../core/query-message.ts'
import { eventIssues } from '../core/schema-issues.ts'
import { createTimings } from '../core/timings.ts'
import { parseToken } from '../core/token.ts'
import { createActivity } from '../diagnosis/activity.ts'
import { createCallCounts } from '../diagnosis/call-counts.ts'
import { createFlow } from '../diagnosis/flow.ts'
import { createNodeInspection } from '../diagnosis/inspection/node-inspection.ts'
import { createSharedInspection } from '../diagnosis/inspection/shared-inspection.ts'
import { createSpeed } from '../diagnosis/speed.ts'
import { createStatusApi } from '../diagnosis/status-api.ts'
import { createStoryApi } from '../diagnosis/story/story-of-node.ts'
import { createTokensApi } from '../features/access/access-tokens.ts'
import type { AddKeyCopy } from '../features/archive/keys/forget-in-copy.ts'
import { claimsSubject } from '../features/claims/claim-registers.ts'
import { createAggregateApi } from '../features/commands/aggregate-api.ts'
import { createConsumerLeaders } from '../features/consumers/consumer-leaders.ts'
import { createConsumerList } from '../features/consumers/consumer-list.ts'
import { createConsumersApi } from '../features/consumers/consumers-api.ts'
import { createFailuresApi } from '../features/dead-letters/failures-api.ts'
import { createLeftBehindApi } from '../features/dead-letters/left-behind-api.ts'
import { createParkedEventsApi } from '../features/dead-letters/parked-events-api.ts'
import { createProcessesApi, createRefusedCounts } from '../features/dead-letters/refused-commands-api.ts'
import { findUnencryptedReasons } from '../features/dead-letters/unencrypted-reasons.ts'
import {
  createRemainingCopies,
  findEndedAggregates,
  listLocalRemainingCopies,
} from '../features/erasure/remaining-copies.ts'
import type { NodeQueries } from '../features/queries/start-queries.ts'
import { createSubscribers, subscribersTimeoutMs } from '../features/queries/subscribers.ts'
import { progressOfQueries } from '../features/retention/find-blockers.ts'
import { createRunningCopies } from '../features/retention/running-copies.ts'
import { startRetention } from '../features/retention/start-retention.ts'
import type { StoreGate } from '../features/shared-store/store-gate.ts'
import { createLogApi } from '../features/subscriptions/log-api.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { DataDirectory } from '../platform/data-directory.ts'
import type { MessageInbox } from '../pubsub/message-inbox.ts'
import type { Publisher } from '../pubsub/publisher.ts'
import type { QueryHost } from '../readers/query/query-host.ts'
import { createSqlRunner } from '../readers/query/sql/run-sql.ts'
import { sqlLimits } from '../readers/query/sql/sql-limits.ts'
import { resumedKey } from '../readers/reactions/checkpoint-aggregate.ts'
import { canPark } from '../readers/reactions/reaction.ts'
import { checkMoment } from '../time/moment.ts'
import { withHardDeadline } from '../time/waiting.ts'
import type { NodeParts } from './node-parts.ts'
import type { NodeShutdown } from './node-shutdown.ts'

const changeTimeoutMs = 10_000
/** The clock of another node may have told the time of a backup. */
const clocksApartMs = 300_000
/** A caller waits for it before it is refused. */
const learnTokensMs = 2000
/** Leaders that do not say in this time how far consumers are do not matter here. */
const consumersTimeoutMs = 1000

export function createNodeApi(init: {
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
  readonly settings: ClusterSettings
  readonly name: string
  /** By the clock's `now`. */
  readonly startedAt: number
  readonly historyProblems: readonly string[]
  readonly pluginProblems: readonly string[]
  readonly certificateEnds: () => Date | null
  readonly archive: () => ArchiveState | null
  readonly archiveApi: ArchiveApi
  readonly createCommandId: () => string
  readonly random: Random
  readonly addKeyCopy: AddKeyCopy
  readonly ending: Pick<NodeShutdown, 'isServing' | 'close' | 'whenClosed'>
  readonly readiness: NodeApi['readiness']
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}): NodeApi {
  const { mesh, rpc, clock, parts, gate, queries, aggregates, settings, ending, createCommandId } = init
  const { partitions } = settings
  const { store } = init.directory
  const counts = createCallCounts()
  const subscribers = createSubscribers({
    self: mesh.peerId,
    rpc,
    state: parts.state,
    isConnected: parts.memberContacts.isThere,
    queries: () => queries.status(),
  })

  const notReached = createRemainingCopies({
    self: mesh.peerId,
    rpc,
    state: parts.state,
    isConnected: parts.memberContacts.isThere,
    here: reference =>
      listLocalRemainingCopies({
        aggregates: parts.erasure.aggregatesOf(reference),
        ended: keys => findEndedAggregates(parts, store, keys),
        queries: queries.host,
        reactions: parts.reactions,
        consumers: () => consumers.list({ timeoutMs: consumersTimeoutMs }),
        plainReasons: keys => findUnencryptedReasons(store, keys, partitions),
      }),
  })

  /** Adds the key copy and what cannot be reached to what the members say about a subject. */
  async function reportOn(
    asked: Promise<KeysReport>,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<SubjectReport> {
    const deadline = clock.now() + timeoutMs
    const keys = await asked
    const report = { ...keys, notReached: await notReached(keys.reference) }
    return await init.addKeyCopy(report, { timeoutMs: deadline - clock.now(), signal })
  }

  async function findLostKeys({
    timeoutMs = timeoutMsMax,
    signal,
    forget,
  }: ReadOptions & { readonly forget: boolean }): Promise<LostKeys> {
    const find = (ending: AbortSignal): Promise<LostKeys> =>
      parts.erasure.lostKeys.find({ forget, signal: ending })
    return await withHardDeadline(clock, checkPositive('timeoutMs', timeoutMs), find, {
      late: () => new GlynError('TIMEOUT', `the history could not be read for keys within ${timeoutMs} ms`),
      outer: signal === undefined ? init.closed : AbortSignal.any([init.closed, signal]),
    })
  }

  const aggregateApi = createAggregateApi({ parts, clock, counts, aggregates, createCommandId })
  const isPersonal = (type: string): boolean => aggregates.get(type)?.definition.subject !== undefined
  const isShared = gate !== undefined
  const places = { store, partitions }
  const list = createConsumerList({ ...init, ...places, isShared, aggregates: aggregateApi })
  const leaders = createConsumerLeaders({ ...init, self: mesh.peerId, list })
  const mayPark = (): boolean => canPark({ level: () => parts.state().level })
  const parkedBy = (kind: 'handler' | 'process'): ParkedEventsApi =>
    createParkedEventsApi(leaders, { kind, canPark: mayPark })
  const processes = { ...places, parts, clock, aggregates: aggregateApi, isPersonal, createCommandId }
  const followed = new Set<SubscriptionFilter>()
  const copies = createRunningCopies({
    ...init,
    self: mesh.peerId,
    checkMember: peerId => checkMember(parts.state(), peerId),
  })
  const logApi = createLogApi({ ...init, followed, copies, sharedLocation: gate?.store.location ?? null })
  const consumers = createConsumersApi({ ...init, ...places, list, leaders, heads: logApi.heads })
  persistRefusals({ ...init, store, refusals: parts.host.refusals })
  const refusedCounts = createRefusedCounts({ ...processes, isShared })
  const parkedByAll = {
    queries: {
      ...queries.api,
      ...createParkedApi(queries.host),
      ...createSqlApi(queries.host, token => parseAfter(token, partitions)),
    },
    handlers: parkedBy('handler'),
    processes: createProcessesApi({ ...processes, unclear: parkedBy('process') }),
    consumers,
  }

  const { deleteAggregate, blocked } = startRetention({
    ...init,
    self: mesh.peerId,
    store: isShared ? null : store,
    consumersApi: consumers,
    copies,
    here: {
      queries: (partition, wanted) => progressOfQueries(queries.host, partition, wanted),
      unclaimed: () => queries.host.unclaimedReadModels(),
      archive: init.archive,
    },
    consumers: async () => Object.values((await list.load({})).byName),
  })

  const questions = createTimings()
  async function timed<Answer>(name: string, asked: Promise<Answer>): Promise<Answer> {
    const startedMs = clock.now()
    let end: 'done' | 'failed' = 'failed'
    try {
      const answer = await counts.question(asked)
      end = 'done'
      return answer
    } finally {
      questions.add(name, clock.now() - startedMs, end)
    }
  }

  const queryJson: NodeApi['queryJson'] = async (name, question, parameters, { after, ...options } = {}) =>
    await suggesting(
      { UNKNOWN_QUERY: name, UNKNOWN_QUESTION: question },
      timed(
        `${name} ${question}`,
        queries.ask(name, question, parameters, {
          ...options,
          ...(after === undefined ? {} : { after: parseAfter(after, partitions) }),
        }),
      ),
    )

  const statusApi = createStatusApi({
    ...init,
    counts,
    followed,
    refusedCounts,
    heldUp: blocked,
    consumers: consumers.list,
    isServing: ending.isServing,
  })

  const timings = { command: parts.host.timings, query: questions, handler: parts.reactions.timings }
  const { speed, traffic } = createSpeed({
    self: mesh.peerId,
    rpc,
    clock,
    log: init.log,
    state: parts.state,
    timings: { ...timings, ...parts.host.traffic, sentByHandler: parts.reactions.sentByHandlers },
    isThere: parts.memberContacts.isThere,
    closed: init.closed,
  })

  return {
    peerId: mesh.peerId,
    clusterId: settings.clusterId,
    addresses: () => mesh.addresses(),
    readiness: init.readiness,
    definitions: () => ({
      aggregates: new Map(
        [...aggregates].map(([type, { definition }]) => [
          type,
          definition.commands === undefined ? null : Object.keys(definition.commands),
        ]),
      ),
      commands: new Map(
        [...aggregates].flatMap(
          ([
            type,
            {
              definition: { commands },
            },
          ]) => (commands === undefined ? [] : [[type, commands]]),
        ),
      ),
      queries: queries.names(),
      questions: new Map(queries.host.reads().map(({ name, questions }) => [name, questions])),
      eventIssues(type, event) {
        const definition = aggregates.get(type)?.definition
        return definition === undefined ? null : eventIssues(definition, event)
      },
    }),

    ...aggregateApi,
    ...logApi,
    timings: () => ({
      command: timings.command.read(),
      query: timings.query.read(),
      handler: timings.handler.read(),
    }),
    speed,
    flow: createFlow({
      traffic,
      aggregates,
      queries: queries.host,
      reactions: parts.reactions,
      eventKinds: gate === undefined ? () => store.eventKinds() : () => [],
      consumers: () => consumers.list({ timeoutMs: consumersTimeoutMs }),
    }),
    activity: createActivity({
      self: mesh.peerId,
      rpc,
      clock,
      log: init.log,
      state: parts.state,
      isThere: parts.memberContacts.isThere,
      counts: counts.commands,
      closed: init.closed,
    }),
    ...statusApi,
    ...createStoryApi({
      parts,
      clock,
      store,
      loadEvents: aggregateApi.loadEvents,
      explain: statusApi.explain,
      types: () => [...aggregates.keys()],
      closed: init.closed,
    }),
    ...(gate === undefined
      ? createNodeInspection({ ...init, store })
      : createSharedInspection({ ...init, store: gate.store })),

    query: async (...question) => decodeJson(await queryJson(...question)),
    queryJson,
    ...parkedByAll,
    leftBehind: createLeftBehindApi({
      leaders,
      parts,
      aggregates: aggregateApi,
      canPark: mayPark,
      createCommandId,
    }),
    failures: createFailuresApi({
      self: mesh.peerId,
      rpc,
      clock,
      log: init.log,
      parts,
      refusedCounts,
      closed: init.closed,
      queries: queries.host,
      consumerList: list,
      node: parkedByAll,
    }),
    tokens: createTokensApi({ tokens: () => parts.state().tokens, controller: parts.controller, clock }),
    archive: init.archiveApi,
    accessTokens: () => parts.state().tokens,
    async learnAccessTokens({ timeoutMs = learnTokensMs } = {}) {
      await parts.catchUp({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
    },
    consume: (name, handle, { signal, ...options } = {}) =>
      consumeEvents(
        consumers,
        name,
        handle,
        {
          ...options,
          signal: signal === undefined ? init.closed : AbortSignal.any([init.closed, signal]),
        },
        init,
      ),
    publish: message =>
      publishMessage(
        { self: mesh.peerId, publisher: parts.publisher, inbox: parts.inbox, clock, createCommandId },
        message,
      ),
    async subscribers({ timeoutMs = subscribersTimeoutMs } = {}) {
      return await subscribers.list({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
    },

    async keepCluster() {
      if (parts.membership.refusal() === null)
        throw new GlynError('INVALID_ARGUMENT', 'this cluster takes commands already: nothing to change')
      await parts.membership.keepCluster()
    },
    async resumeReactions() {
      if (gate === undefined) {
        throw new GlynError(
          'INVALID_ARGUMENT',
          'the nodes of this cluster keep the events themselves: no loss of events has stopped its handlers and processes',
        )
      }
      const { router, host, remote, partitionOf } = parts
      const command = { type: 'Resume', data: {} }
      await sendCommand(
        { router, host: () => host, remote, partitionOf },
        { aggregate: resumedKey, command, commandId: createCommandId(), metadata: {} },
        { timeoutMs: changeTimeoutMs, signal: undefined },
      )
    },
    async forget(subject, { timeoutMs = changeTimeoutMs, ...options } = {}) {
      if (subject === claimsSubject)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `subject is ${subject}, which keeps claims unique; allowed: yours`,
        )
      const given = { ...options, timeoutMs: checkPositive('timeoutMs', timeoutMs) }
      return await reportOn(parts.erasure.forget(subject, given), given)
    },
    async forgetStatus(subject, { timeoutMs = subscribersTimeoutMs, signal } = {}) {
      const options = {
        timeoutMs: checkPositive('timeoutMs', timeoutMs),
        ...(signal === undefined ? {} : { signal }),
      }
      return await reportOn(parts.erasure.status(subject, options), options)
    },

    async deleteAggregate(type, id, { timeoutMs = changeTimeoutMs, signal } = {}) {
      if (gate !== undefined)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `the events rest in ${gate.store.location}, from which glyn-node deletes nothing; allowed: where the nodes keep the events themselves`,
        )
      return await deleteAggregate(
        { type, id },
        {
          timeoutMs: checkPositive('timeoutMs', timeoutMs),
          signal,
        },
      )
    },

    lostKeys: options => findLostKeys({ ...options, forget: false }),
    forgetLostKeys: options => findLostKeys({ ...options, forget: true }),

    async changeSettings(given) {
      const changed = checkSharedSettings(given)
      await parts.controller.submit(
        { type: 'change-settings', settings: changed },
        { timeoutMs: changeTimeoutMs },
      )
      // It is committed; the copy of the log here may come a moment later.
      const { replicas, replaceAfterMs = replaceAfterMsDefault } = parts.state().settings ?? settings
      return { replicas, replaceAfterMs, ...changed }
    },
    async noteBackup({ cluster, takenAt, isRepeated }) {
      if (cluster !== settings.clusterId) {
        const text = `the backup is of cluster ${cluster}, and this node belongs to ${settings.clusterId}`
        throw new GlynError('CLUSTER_MISMATCH', text)
      }
      const timeMs = checkMoment('takenAt', takenAt, 'a time, such as 2026-12-24T04:00:00Z')
      const latestMs = clock.wallTime() + clocksApartMs
      if (timeMs > latestMs) {
        const text = `takenAt is ${takenAt}; allowed: a time in the past. The clock of this node says ${new Date(clock.wallTime()).toISOString()}`
        throw new GlynError('INVALID_ARGUMENT', text)
      }
      const backup = { takenAt: new Date(timeMs).toISOString(), isRepeated: isRepeated === true }
      await parts.controller.submit({ type: 'note-backup', backup }, { timeoutMs: changeTimeoutMs })
    },
    async removeMember(peerId) {
      const { nodes } = parts.state()
      if (!nodes.has(peerId)) {
        const allowed = [...nodes.keys()]
        throw new GlynError('ENTITY_NOT_FOUND', `no member ${peerId}; members: ${allowed.join(', ')}`, {
          details: { allowed },
        })
      }
      await parts.controller.submit({ type: 'remove-node', peerId }, { timeoutMs: changeTimeoutMs })
    },
    async leave(options = {}) {
      await parts.leaving.leave(options)
      await ending.whenClosed()
    },
    cancelLeave: () => parts.leaving.cancel(),
    close: () => ending.close(),
  }
}

// A token that a query has to have seen, as callers give it.

/** Throws INVALID_ARGUMENT for what is no token, and for a partition that this cluster has not: nobody would ever see it. */
function parseAfter(token: string, partitions: number): Positions {
  const positions = parseToken(token)
  for (const partition of positions.keys()) {
    if (partition >= 1 && partition <= partitions) continue
    throw new GlynError(
      'INVALID_ARGUMENT',
      `token ${token} names partition ${partition}; allowed: 1 to ${partitions}, the partitions of this cluster`,
    )
  }
  return positions
}

// `publish`: a message to the queries of all nodes, this one among them.

/** Throws what `NodeApi.publish` throws; then no query has it. */
async function publishMessage(
  parts: {
    readonly self: string
    readonly publisher: Pick<Publisher, 'publish'>
    readonly createCommandId: () => string
    readonly inbox: MessageInbox
    readonly clock: Clock
  },
  given: NewQueryMessage,
): Promise<PublishedMessage> {
  const { self, publisher, inbox, clock, createCommandId } = parts
  const message = { id: createCommandId(), ...checkMessage(given), timeMs: Math.floor(clock.wallTime()) }
  const peers = await publisher.publish(message)
  // Gossip brings nobody what he said himself.
  inbox.receive(self, [message])
  return { id: message.id, peers }
}

// Read-only SQL on the read models of this node.

function createSqlApi(
  host: Pick<QueryHost, 'ask' | 'readModelOf'>,
  parseAfter: (token: string) => Positions,
): SqlApi {
  const run = createSqlRunner()
  return {
    async sql(name, text, parameters = {}, options = {}) {
      const { limit: rows = sqlLimits.rowsDefault, signal, after } = options
      const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? sqlLimits.timeoutMs)
      if (typeof text !== 'string')
        throw new GlynError('INVALID_ARGUMENT', 'sql: the statement is not a text')
      const path = host.readModelOf(name)
      if (path === null) {
        const why = `query ${name} keeps its read model in memory, where SQL cannot reach it`
        throw new GlynError('INVALID_ARGUMENT', `${why}; give the node a data directory`)
      }
      // Waiting for the token is a part of the time.
      const until = performance.now() + timeoutMs
      if (after !== undefined) {
        await host.ask(name, 'seen', {}, { kind: 'seen', timeoutMs, signal, after: parseAfter(after) })
      }
      const leftMs = Math.max(1, Math.ceil(until - performance.now()))
      return await run({ name, path, text, parameters, rows, timeoutMs: leftMs, signal })
    },
  }
}

// Dead letters: what queries of this node failed at and put aside.

const listTimeoutMs = 10_000
/** Thousands of entries may have to be handled. */
const handleTimeoutMs = 60_000
const entriesListedDefault = 100
const entriesListedMax = 10_000

function createParkedApi(host: Pick<QueryHost, 'ask'>): ParkedApi {
  const handle = async (
    kind: 'retry' | 'drop',
    name: string,
    selection: ParkedSelection,
    { timeoutMs = handleTimeoutMs, signal }: ParkedOptions,
  ): Promise<ParkedOutcome> => {
    const options = { kind, timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }
    const chosen = checkSelection(selection, 'an entry or an aggregate')
    return (await host.ask(name, kind, chosen, options)) as ParkedOutcome
  }
  return {
    async parked(name, { limit = entriesListedDefault, timeoutMs = listTimeoutMs, signal } = {}) {
      if (checkPositive('limit', limit) > entriesListedMax) {
        throw new GlynError('INVALID_ARGUMENT', `limit is ${limit}; allowed: 1 to ${entriesListedMax}`)
      }
      const options = { kind: 'parked', timeoutMs: checkPositive('timeoutMs', timeoutMs), signal } as const
      return (await host.ask(name, 'parked', { limit }, options)) as ParkedList
    },
    retryParked: (name, selection, options = {}) => handle('retry', name, selection, options),
    dropParked: (name, selection, options = {}) => handle('drop', name, selection, options),
  }
}
