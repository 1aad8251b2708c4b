// The HTTP routes of events, messages, the cluster and the node.
import { z } from 'zod'
import type { Flow, Speed } from './activity.ts'
import { aggregateKey, event, failure } from './event-schemas.ts'
import { octets } from './media-types.ts'
import type { LeaveProgress, LostKeys, NodeSubscribers, PublishedMessage, SubjectReport } from './node-api.ts'
import { type Operation, timeoutMs, timeoutMsMax } from './operation.ts'
import { lastError, messageCounts, queryState } from './query-schemas.ts'
import { count, named, schemaOf, time } from './schema-of.ts'
import { activity, explanation, nodeStatus, placement, systemStats } from './status-schemas.ts'
import { confirmedNames, streamParameters } from './subscribe-options.ts'

const published = schemaOf<PublishedMessage>()(
  'PublishedMessage',
  z.object({ id: z.string(), peers: count().describe('The neighbours that it was handed to.') }),
)

const subscribers = schemaOf<readonly NodeSubscribers[]>()(
  'Subscribers',
  z.array(
    z.object({
      peerId: z.string(),
      name: z.string(),
      state: z.enum(['known', 'unknown']).describe('`unknown`: it did not answer in time.'),
      queries: z.array(
        z.object({
          name: z.string(),
          version: count(),
          state: queryState,
          lag: count(),
          lastError,
          messages: messageCounts.exactOptional(),
        }),
      ),
      error: z.string().nullable(),
    }),
  ),
)

const subjectReport = schemaOf<SubjectReport>()(
  'SubjectReport',
  z.object({
    subject: z.string(),
    reference: z.string().describe('Stands for the subject in the files of keys.'),
    complete: z
      .boolean()
      .describe(
        'Every member has destroyed its keys, the log of every aggregate says so, and the keys have left the key copy.',
      ),
    members: z.array(
      z.object({
        peerId: z.string(),
        name: z.string(),
        state: z.enum(['forgotten', 'remembers', 'unknown']),
        keys: count().nullable(),
        untold: count().nullable(),
        error: z.string().nullable(),
      }),
    ),
    notReached: z
      .array(z.object({ text: z.string(), nodes: z.array(z.string()) }))
      .describe('Where its data may still be, with what to do about it, and the names of the members.'),
    keyCopy: z
      .object({
        location: z.string(),
        isRemoved: z.boolean().describe('False while the removal is pending.'),
        problem: z.string().nullable(),
        otherClusters: z
          .array(z.string())
          .describe('The ids of other clusters that have keys in the same location.'),
      })
      .optional()
      .describe('With `--keys-to`: whether the keys have left the key copy.'),
  }),
)

const lostKeys = schemaOf<LostKeys>()(
  'LostKeys',
  z.object({
    keys: count(),
    events: count().describe('Events that cannot be read without them.'),
    aggregates: z.array(aggregateKey).describe('The first ten that have such events.'),
    notAsked: z.array(z.string()).describe('Names of members that did not say which keys they have.'),
  }),
)

const leaving = schemaOf<LeaveProgress & { readonly event: 'leaving' }>()(
  'LeaveProgress',
  z.object({
    event: z.literal('leaving'),
    replicas: count(),
    leads: count(),
    total: count(),
    waitsFor: z.array(z.string()),
    copiesLeft: count().optional().describe('Voters of each partition when the node has left.'),
    copiesWanted: count().optional().describe('As many are wanted.'),
  }),
)
const left = z.object({ event: z.literal('left'), peerId: z.string() })

const speed = schemaOf<Speed>()(
  'Speed',
  z.object({
    items: z
      .array(
        z.object({
          kind: z.enum(['command', 'query', 'handler']),
          name: z.string().describe('`order PlaceOrder`, `orders get`, `receipt`.'),
          perMinute: z.array(count()).describe('The oldest minute first; the last one is not over.'),
          count: count(),
          rejected: count().describe('By the aggregate.'),
          failed: count(),
          p50Ms: z.number().describe('So long took half of them, about.'),
          p99Ms: z.number().describe('So long took 99 in 100.'),
        }),
      )
      .describe('Those that took the most time together come first.'),
    silent: z.array(z.string()).describe('Names of members that did not answer.'),
  }),
)

const flow = schemaOf<Flow>()(
  'Flow',
  z.object({
    boxes: z.array(
      z.object({
        kind: z.enum(['aggregate', 'process', 'handler', 'query', 'consumer']),
        name: z.string().describe('Of the type of aggregates, or of who reads their events.'),
      }),
    ),
    lines: z.array(
      z.object({
        from: count().describe('Place of its box.'),
        to: count(),
        count: count().describe('Events, or commands of a process, in the last hour.'),
      }),
    ),
    silent: z.array(z.string()).describe('Names of members that did not answer.'),
  }),
)

const sharedSettings = z.object({
  replicas: count().describe('Voters of a partition at most: an odd number.'),
  replaceAfterMs: count().describe('After so long without a member, others take its replicas. 0: never.'),
})

const subject = { subject: z.string(), timeoutMs: z.int().min(1).optional() }

const streamReady = named(
  'StreamReady',
  z.object(Object.fromEntries(confirmedNames.map(name => [name, z.literal(true).optional()]))),
)
const noData = named('NoData', z.object({}))

export const clusterOperations = {
  'GET /v1/events': {
    id: 'streamEvents',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'All committed events as server-sent events',
    description:
      'Each message is an event, and its id is the place to go on from. `event: ready` says that the stream is open, `event: end` that `until` is reached, `event: place` has an id that is past what a filter left out, `event: error` carries an error.',
    parameters: [
      ...streamParameters,
      {
        name: 'browser',
        description:
          '`true`: for an `EventSource`. An error comes as `event: failure`, and a browser that comes back after `event: end`, or after an error that will not pass, gets 204 and stays away.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'ticket',
        description: 'In place of the token, which an `EventSource` cannot send. See `POST /v1/tickets`.',
        schema: { type: 'string' },
      },
      {
        name: 'Last-Event-ID',
        in: 'header',
        description: 'Instead of `from`, after a lost connection.',
        schema: { type: 'string' },
      },
    ],
    answers: {
      200: {
        messages: event,
        named: { ready: streamReady, place: noData, end: noData, error: failure, failure },
      },
      204: { isEmpty: true, description: 'The browser has had all that it asked for.' },
    },
    errors: ['HISTORY_TRUNCATED', 'KEY_UNAVAILABLE'],
  },
  'POST /v1/tickets': {
    id: 'createTicket',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'A ticket that opens the stream of events without the token, for a minute',
    description: 'Each node that was started with the same token takes it.',
    answers: { 200: { json: named('Ticket', z.object({ ticket: z.string(), expiresAt: time() })) } },
  },
  'GET /v1/heads': {
    id: 'getHeads',
    group: 'events',
    right: 'any',
    summary: 'A token of everything that was acknowledged before the call, on any node',
    answers: { 200: { json: named('Heads', z.object({ token: z.string() })) } },
    call: {
      method: 'heads',
      anyMember: true,
      toBody: (token: string) => ({ token }),
      fromBody: ({ token }: { readonly token: string }) => token,
    },
  },
  'GET /v1/backup': {
    id: 'getBackup',
    group: 'events',
    right: 'events',
    summary: 'A backup of the whole cluster',
    description: 'For `glyn-node restore`. A failure on the way is the last frame.',
    answers: { 200: { text: octets } },
  },
  'POST /v1/backups': {
    id: 'noteBackup',
    group: 'events',
    right: 'events',
    summary: 'Tells the cluster that a backup was written whole and is durable',
    description:
      '`glyn-node backup` does so. The cluster remembers the time, and says when the next one is late.',
    body: {
      json: named(
        'FinishedBackup',
        z.strictObject({
          cluster: z.string().describe('The id of the cluster that it is of.'),
          takenAt: time().describe('When it was begun, as its header says.'),
          isRepeated: z.boolean().describe('More are to follow.'),
        }),
      ),
    },
    answers: { 200: { json: named('NotedBackup', z.object({ noted: z.literal(true) })) } },
    errors: ['CLUSTER_MISMATCH'],
    call: { method: 'noteBackup', toBody: () => ({ noted: true }), fromBody: () => undefined },
  },
  'POST /v1/messages': {
    id: 'publishMessage',
    group: 'queries',
    right: 'publish',
    summary: 'Tells the queries of all nodes something that is no event',
    body: {
      json: named(
        'Message',
        z.strictObject({
          type: z.string(),
          data: z.unknown().optional(),
          aggregate: aggregateKey.optional(),
        }),
      ),
    },
    answers: { 200: { json: published } },
    errors: ['OVERLOADED'],
    call: { method: 'publish', anyMember: true, isOnce: true },
  },
  'GET /v1/subscribers': {
    id: 'getSubscribers',
    group: 'queries',
    right: 'status',
    summary: 'Which nodes run which queries',
    parameters: [timeoutMs],
    answers: { 200: { json: subscribers } },
    call: { method: 'subscribers', anyMember: true, timeoutMs: 2000 },
  },
  'GET /v1/cluster': {
    id: 'getStatus',
    group: 'cluster',
    right: 'status',
    summary: 'This node, its cluster as it sees it, its queries, and what is wrong',
    parameters: [
      {
        name: 'brief',
        description:
          '`true`: without what grows with the number of partitions, which is their list and the positions of queries.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'own',
        description:
          '`true`: only the problems that this node sees. Otherwise it asks the others for theirs, for a second at most.',
        schema: { type: 'boolean', default: false },
      },
    ],
    answers: { 200: { json: nodeStatus } },
    call: { method: 'status', anyMember: true },
  },
  'GET /v1/activity': {
    id: 'getActivity',
    group: 'cluster',
    summary: 'Commands of the last hour in the whole cluster: how many, how long they took, and what failed',
    right: 'status',
    answers: { 200: { json: activity } },
    call: { method: 'activity', anyMember: true },
  },
  'GET /v1/speed': {
    id: 'getSpeed',
    group: 'cluster',
    summary:
      'What takes how long in the whole cluster, in the last hour: commands by type, questions to queries, handlers',
    right: 'status',
    answers: { 200: { json: speed } },
    call: { method: 'speed', anyMember: true },
  },
  'GET /v1/flow': {
    id: 'getFlow',
    group: 'cluster',
    summary:
      'Who tells whom, and how much in the last hour: aggregate types, processes, handlers, queries, consumers',
    right: 'status',
    answers: { 200: { json: flow } },
    call: { method: 'flow', anyMember: true },
  },
  'GET /v1/placement': {
    id: 'getPlacement',
    group: 'cluster',
    right: 'status',
    summary: 'Which node holds which partition, and what has to move',
    answers: { 200: { json: placement } },
    call: { method: 'placement', anyMember: true },
  },
  'GET /v1/explain/:type/:id': {
    id: 'explainAggregate',
    group: 'cluster',
    right: 'status',
    summary: 'Where an aggregate lives, why there, and how far its replicas and queries are',
    answers: { 200: { json: explanation } },
    call: { method: 'explain', anyMember: true },
  },
  'POST /v1/cluster/settings': {
    id: 'changeSettings',
    group: 'cluster',
    right: 'operate',
    audited: ['replicas', 'replaceAfterMs'],
    summary: 'Changes what all members share, and returns what holds now',
    body: { json: named('SettingsToChange', sharedSettings.partial()) },
    answers: { 200: { json: named('SharedSettings', sharedSettings) } },
    call: { method: 'changeSettings' },
  },
  'DELETE /v1/members/:peerId': {
    id: 'removeMember',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Removes a dead member for ever',
    answers: { 200: { json: named('Removed', z.object({ removed: z.string() })) } },
    errors: ['ENTITY_NOT_FOUND'],
    call: {
      method: 'removeMember',
      toBody: (_: undefined, { args: [removed] }) => ({ removed }),
      fromBody: () => undefined,
    },
  },
  'POST /v1/reactions/resume': {
    id: 'resumeReactions',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Resumes handlers and processes that stopped because the shared store lost events',
    answers: { 200: { json: named('Resumed', z.object({ resumed: z.literal(true) })) } },
    call: { method: 'resumeReactions', toBody: () => ({ resumed: true }), fromBody: () => undefined },
  },
  'POST /v1/cluster/keep': {
    id: 'keepCluster',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Takes commands again, although this cluster was begun beside an older one',
    answers: { 200: { json: named('Kept', z.object({ kept: z.literal(true) })) } },
    call: { method: 'keepCluster', toBody: () => ({ kept: true }), fromBody: () => undefined },
  },
  'POST /v1/leave': {
    id: 'leave',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'This node leaves for ever',
    description:
      'A line several times a second with how far it is; `left` or an error last. The node goes on leaving when the caller goes away.',
    answers: { 200: { lines: named('LeaveLine', z.union([leaving, left, failure])) } },
  },
  'DELETE /v1/leave': {
    id: 'cancelLeave',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'The node stays after all',
    answers: { 200: { json: named('Staying', z.object({ staying: z.string() })) } },
    errors: ['MEMBER_REMOVED'],
    call: {
      method: 'cancelLeave',
      toBody: (_: undefined, { node }) => ({ staying: node.peerId }),
      fromBody: () => undefined,
    },
  },
  'POST /v1/subjects/forget': {
    id: 'forgetSubject',
    group: 'cluster',
    right: 'forget',
    audited: ['force'],
    summary: 'Destroys the keys of a subject on every node, for ever',
    body: { json: named('SubjectToForget', z.object({ ...subject, force: z.boolean().optional() })) },
    answers: { 200: { json: subjectReport } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'forget', bodyArguments: ['subject'] },
  },
  'POST /v1/subjects/status': {
    id: 'getSubjectStatus',
    group: 'cluster',
    right: 'forget',
    summary: 'Who has forgotten a subject',
    body: { json: named('Subject', z.object(subject)) },
    answers: { 200: { json: subjectReport } },
    call: { method: 'forgetStatus', bodyArguments: ['subject'], timeoutMs: 2000 },
  },
  'GET /v1/lost-keys': {
    id: 'getLostKeys',
    group: 'cluster',
    right: 'forget',
    summary: 'Which keys of subjects no member has, though events need them',
    description: 'Reads all of the history.',
    parameters: [timeoutMs],
    answers: { 200: { json: lostKeys } },
    errors: ['TIMEOUT'],
    call: { method: 'lostKeys', timeoutMs: timeoutMsMax },
  },
  'DELETE /v1/lost-keys': {
    id: 'forgetLostKeys',
    group: 'cluster',
    right: 'forget',
    audited: [],
    summary: 'Declares these keys lost for ever, so that readers pass over their events',
    parameters: [timeoutMs],
    answers: { 200: { json: lostKeys } },
    errors: ['TIMEOUT'],
    call: { method: 'forgetLostKeys', timeoutMs: timeoutMsMax },
  },
  'GET /v1/stats': {
    id: 'getStats',
    group: 'node',
    right: 'status',
    summary: 'Counts of this node: history on its disk, commands and questions since it runs',
    answers: { 200: { json: systemStats } },
    call: { method: 'systemStats' },
  },
  'GET /healthz': {
    id: 'isAlive',
    group: 'node',
    right: 'open',
    summary: 'The process answers',
    answers: { 200: { json: named('Alive', z.object({ status: z.literal('ok') })) } },
  },
  'GET /readyz': {
    id: 'isReady',
    group: 'node',
    right: 'open',
    summary: 'Callers should come to this node',
    answers: { 200: { json: named('Ready', z.object({ status: z.literal('ready'), peerId: z.string() })) } },
  },
  'GET /metrics': {
    id: 'getMetrics',
    group: 'node',
    right: 'metrics',
    summary: 'Metrics for Prometheus',
    answers: { 200: { text: 'text/plain' } },
  },
  'GET /': {
    id: 'getDashboard',
    group: 'node',
    right: 'open',
    summary: 'A page for people, which asks the other routes',
    answers: { 200: { text: 'text/html' } },
  },
  'GET /openapi.json': {
    id: 'getDocument',
    group: 'node',
    right: 'any',
    summary: 'This document',
    answers: { 200: { json: named('Document', z.record(z.string(), z.unknown())) } },
  },
} satisfies Readonly<Record<string, Operation>>
