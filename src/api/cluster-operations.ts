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
  z.object({
    id: z.string(),
    peers: count().describe('The number of neighbours that received the message to forward it.'),
  }),
)

const subscribers = schemaOf<readonly NodeSubscribers[]>()(
  'Subscribers',
  z.array(
    z.object({
      peerId: z.string(),
      name: z.string(),
      state: z.enum(['known', 'unknown']).describe('`unknown` means that the node did not respond in time.'),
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
    reference: z.string().describe('The pseudonym that stands for the subject in key files.'),
    complete: z
      .boolean()
      .describe(
        'True once every member has destroyed the keys, every affected aggregate has a tombstone in its log, and the keys have left the key copy.',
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
      .describe('Where the data may remain, each with advice and the names of the affected members.'),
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
    events: count().describe('The number of events that cannot be decrypted.'),
    aggregates: z.array(aggregateKey).describe('The first ten aggregates with such events.'),
    notAsked: z.array(z.string()).describe('The names of the members that did not report their keys.'),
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
    copiesLeft: count().optional().describe('The number of voters per partition after the node has left.'),
    copiesWanted: count().optional().describe('The number of voters that each partition should have.'),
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
          name: z
            .string()
            .describe(
              'The command type, question or handler, such as `order PlaceOrder`, `orders get` or `receipt`.',
            ),
          perMinute: z
            .array(count())
            .describe('Counts per minute, oldest first. The last minute is incomplete.'),
          count: count(),
          rejected: count().describe('The number of commands that the aggregate rejected.'),
          failed: count(),
          p50Ms: z.number().describe('The approximate median latency.'),
          p99Ms: z.number().describe('The approximate 99th percentile latency.'),
        }),
      )
      .describe('Sorted by total time, highest first.'),
    silent: z.array(z.string()).describe('The names of the members that did not respond.'),
  }),
)

const flow = schemaOf<Flow>()(
  'Flow',
  z.object({
    boxes: z.array(
      z.object({
        kind: z.enum(['aggregate', 'process', 'handler', 'query', 'consumer']),
        name: z.string().describe('The name of the aggregate type or the reader.'),
      }),
    ),
    lines: z.array(
      z.object({
        from: count().describe('An index into `boxes`.'),
        to: count(),
        count: count().describe('The number of events or commands in the last hour.'),
      }),
    ),
    silent: z.array(z.string()).describe('The names of the members that did not respond.'),
  }),
)

const sharedSettings = z.object({
  replicas: count().describe('The maximum number of voters per partition. It must be odd.'),
  replaceAfterMs: count().describe(
    'How long a member may be down before its replicas are reassigned. 0 disables reassignment.',
  ),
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
    summary: 'Streams committed events as server-sent events',
    description:
      'Each message is an event, and its id is the cursor to resume from. `event: ready` confirms that the stream is open. `event: end` means that `until` is reached. `event: place` has a cursor past the events that the filter excluded. `event: error` carries an error.',
    parameters: [
      ...streamParameters,
      {
        name: 'browser',
        description:
          'Set it to `true` for an `EventSource`. Errors then arrive as `event: failure`. A browser that reconnects after `event: end` or a permanent error gets status 204, which stops it from reconnecting.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'ticket',
        description: 'Replaces the access token, which an `EventSource` cannot send. See `POST /v1/tickets`.',
        schema: { type: 'string' },
      },
      {
        name: 'Last-Event-ID',
        in: 'header',
        description: 'Replaces `from` when a client reconnects.',
        schema: { type: 'string' },
      },
    ],
    answers: {
      200: {
        messages: event,
        named: { ready: streamReady, place: noData, end: noData, error: failure, failure },
      },
      204: {
        isEmpty: true,
        description: 'An `EventSource` has reconnected after the end of the stream or a permanent error.',
      },
    },
    errors: ['HISTORY_TRUNCATED', 'KEY_UNAVAILABLE'],
  },
  'POST /v1/tickets': {
    id: 'createTicket',
    group: 'events',
    right: 'events',
    isCheckedByItem: true,
    summary: 'Issues a ticket that opens the event stream without the access token, for one minute',
    description: 'Every node that accepts the access token also accepts the ticket.',
    answers: { 200: { json: named('Ticket', z.object({ ticket: z.string(), expiresAt: time() })) } },
  },
  'GET /v1/heads': {
    id: 'getHeads',
    group: 'events',
    right: 'any',
    summary: 'Returns a position token that covers everything acknowledged before the request, on any node',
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
    summary: 'Streams a backup of the whole cluster',
    description:
      'Restore it with `glyn-node restore`. If the backup fails midway, its last frame holds the error.',
    answers: { 200: { text: octets } },
  },
  'POST /v1/backups': {
    id: 'noteBackup',
    group: 'events',
    right: 'events',
    summary: 'Records that a backup is complete and durable',
    description:
      '`glyn-node backup` calls it. The cluster stores the time, and reports when the next backup is overdue.',
    body: {
      json: named(
        'FinishedBackup',
        z.strictObject({
          cluster: z.string().describe('The id of the cluster that was backed up.'),
          takenAt: time().describe('When the backup started, as in its header.'),
          isRepeated: z.boolean().describe('True if backups recur.'),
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
    summary: 'Broadcasts a message to the queries of all nodes, without storing it',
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
    summary: 'Lists the queries that each node runs',
    parameters: [timeoutMs],
    answers: { 200: { json: subscribers } },
    call: { method: 'subscribers', anyMember: true, timeoutMs: 2000 },
  },
  'GET /v1/cluster': {
    id: 'getStatus',
    group: 'cluster',
    right: 'status',
    summary: 'Returns the status of this node, its cluster and its queries, including problems',
    parameters: [
      {
        name: 'brief',
        description:
          'Omits the list of partitions and the positions of queries, which grow with the number of partitions.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'own',
        description:
          'Reports only the problems that this node sees. Otherwise it waits up to a second for the problems of other members.',
        schema: { type: 'boolean', default: false },
      },
    ],
    answers: { 200: { json: nodeStatus } },
    call: { method: 'status', anyMember: true },
  },
  'GET /v1/activity': {
    id: 'getActivity',
    group: 'cluster',
    summary: 'Returns the counts, latency and errors of commands in the whole cluster during the last hour',
    right: 'status',
    answers: { 200: { json: activity } },
    call: { method: 'activity', anyMember: true },
  },
  'GET /v1/speed': {
    id: 'getSpeed',
    group: 'cluster',
    summary:
      'Returns the latency by command type, question and handler in the whole cluster during the last hour',
    right: 'status',
    answers: { 200: { json: speed } },
    call: { method: 'speed', anyMember: true },
  },
  'GET /v1/flow': {
    id: 'getFlow',
    group: 'cluster',
    summary:
      'Returns the flow of events and commands between aggregate types and their readers during the last hour',
    right: 'status',
    answers: { 200: { json: flow } },
    call: { method: 'flow', anyMember: true },
  },
  'GET /v1/placement': {
    id: 'getPlacement',
    group: 'cluster',
    right: 'status',
    summary: 'Returns the placement of replicas and leaders, and the pending moves',
    answers: { 200: { json: placement } },
    call: { method: 'placement', anyMember: true },
  },
  'GET /v1/explain/:type/:id': {
    id: 'explainAggregate',
    group: 'cluster',
    right: 'status',
    summary: 'Explains which nodes hold an aggregate and why, with the lag of its replicas and queries',
    answers: { 200: { json: explanation } },
    call: { method: 'explain', anyMember: true },
  },
  'POST /v1/cluster/settings': {
    id: 'changeSettings',
    group: 'cluster',
    right: 'operate',
    audited: ['replicas', 'replaceAfterMs'],
    summary: 'Changes cluster-wide settings, and returns the new settings',
    body: { json: named('SettingsToChange', sharedSettings.partial()) },
    answers: { 200: { json: named('SharedSettings', sharedSettings) } },
    call: { method: 'changeSettings' },
  },
  'DELETE /v1/members/:peerId': {
    id: 'removeMember',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Permanently removes a dead member',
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
    summary:
      'Confirms that this cluster was started beside an older one on purpose, so that it accepts commands again',
    answers: { 200: { json: named('Kept', z.object({ kept: z.literal(true) })) } },
    call: { method: 'keepCluster', toBody: () => ({ kept: true }), fromBody: () => undefined },
  },
  'POST /v1/leave': {
    id: 'leave',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Decommissions this node: moves its replicas, and then removes it permanently',
    description:
      'The response has several progress lines per second. The last line is `left` or an error. The node continues to leave if the caller disconnects.',
    answers: { 200: { lines: named('LeaveLine', z.union([leaving, left, failure])) } },
  },
  'DELETE /v1/leave': {
    id: 'cancelLeave',
    group: 'cluster',
    right: 'operate',
    audited: [],
    summary: 'Cancels the decommissioning of this node',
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
    summary: 'Permanently destroys the keys of a subject on every node',
    body: { json: named('SubjectToForget', z.object({ ...subject, force: z.boolean().optional() })) },
    answers: { 200: { json: subjectReport } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'forget', bodyArguments: ['subject'] },
  },
  'POST /v1/subjects/status': {
    id: 'getSubjectStatus',
    group: 'cluster',
    right: 'forget',
    summary: 'Reports which members have forgotten a subject',
    body: { json: named('Subject', z.object(subject)) },
    answers: { 200: { json: subjectReport } },
    call: { method: 'forgetStatus', bodyArguments: ['subject'], timeoutMs: 2000 },
  },
  'GET /v1/lost-keys': {
    id: 'getLostKeys',
    group: 'cluster',
    right: 'forget',
    summary: 'Finds the encryption keys that events need but no member has',
    description: 'It reads the whole history.',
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
    summary: 'Declares the missing keys permanently lost, so that readers continue past their events',
    parameters: [timeoutMs],
    answers: { 200: { json: lostKeys } },
    errors: ['TIMEOUT'],
    call: { method: 'forgetLostKeys', timeoutMs: timeoutMsMax },
  },
  'GET /v1/stats': {
    id: 'getStats',
    group: 'node',
    right: 'status',
    summary: 'Returns statistics of the store of this node, and counters since it started',
    answers: { 200: { json: systemStats } },
    call: { method: 'systemStats' },
  },
  'GET /healthz': {
    id: 'isAlive',
    group: 'node',
    right: 'open',
    summary: 'Liveness check: succeeds while the process responds',
    answers: { 200: { json: named('Alive', z.object({ status: z.literal('ok') })) } },
  },
  'GET /readyz': {
    id: 'isReady',
    group: 'node',
    right: 'open',
    summary: 'Readiness check: succeeds if this node should receive traffic',
    answers: { 200: { json: named('Ready', z.object({ status: z.literal('ready'), peerId: z.string() })) } },
  },
  'GET /metrics': {
    id: 'getMetrics',
    group: 'node',
    right: 'metrics',
    summary: 'Returns metrics in the Prometheus text format',
    answers: { 200: { text: 'text/plain' } },
  },
  'GET /': {
    id: 'getDashboard',
    group: 'node',
    right: 'open',
    summary: 'Returns the dashboard',
    answers: { 200: { text: 'text/html' } },
  },
  'GET /openapi.json': {
    id: 'getDocument',
    group: 'node',
    right: 'any',
    summary: 'Returns this OpenAPI document',
    answers: { 200: { json: named('Document', z.record(z.string(), z.unknown())) } },
  },
} satisfies Readonly<Record<string, Operation>>
