// The HTTP routes that report on the cluster and administer it.
import { z } from 'zod'
import type { Flow, Speed } from './activity.ts'
import { failure } from './event-schemas.ts'
import { everydayCalls } from './everyday-calls.ts'
import type { LeaveProgress } from './node-api.ts'
import type { Operation } from './operation.ts'
import { count, named, schemaOf } from './schema-of.ts'
import { activity, explanation, nodeStatus, placement } from './status-schemas.ts'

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
        aggregateTypes: z
          .array(z.string())
          .optional()
          .describe('The aggregate types that the filter of a reader names, if any.'),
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

export const clusterOperations = {
  'GET /v1/cluster': {
    id: 'getStatus',
    group: 'cluster',
    right: 'status',
    summary: 'Returns the status of this node, its cluster and its queries, including problems',
    ...everydayCalls['GET /v1/cluster'],
    answers: { 200: { json: nodeStatus } },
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
} satisfies Readonly<Record<string, Operation>>
