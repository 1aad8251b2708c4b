// The HTTP routes of aggregates.
import { z } from 'zod'
import { deletion } from './deletion.ts'
import {
  aggregateKey,
  errorBody,
  event,
  failure,
  metadata,
  outcome,
  outcomes,
  position,
  quarantined,
} from './event-schemas.ts'
import { executeOptions } from './execute-options.ts'
import type {
  AggregateSnapshot,
  AggregateStats,
  SnapshotRebuildProgress,
  SnapshotRebuildSummary,
} from './inspection.ts'
import type { LoadedAggregate } from './node-api.ts'
import { limit, type Operation, timeoutMs, timeoutMsMax } from './operation.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const commandFields = {
  command: z.string().describe('The name of the command.'),
  data: z.unknown().optional().describe('`{}` when left out.'),
  ...Object.fromEntries(
    Object.entries(executeOptions).map(([name, { description, schema }]) => [
      name,
      z
        .unknown()
        .optional()
        .meta({ description, ...schema }),
    ]),
  ),
}

/** Matches a response to its request line. Defaults to the line number. */
const key = z.union([z.string(), z.number()])

export const command = named('Command', z.strictObject(commandFields))

const batchLine = named(
  'BatchCommand',
  z.strictObject({ key: key.optional(), type: z.string(), id: z.string(), ...commandFields }),
)

const failedLine = z.object({
  key: key.nullable().describe('Null: the line could not be read, and the call ends.'),
  error: errorBody,
})
const batchAnswer = named('BatchAnswer', z.union([z.object({ key, outcome }), failedLine]))

const appendLine = named(
  'Append',
  z.strictObject({
    key: key.optional(),
    type: z.string(),
    id: z.string(),
    expectedSequence: count().describe("Of the aggregate's last event before these."),
    commandId: z.string(),
    time: z.string().describe('ISO 8601: when the events were decided.'),
    metadata: metadata.optional(),
    events: z
      .array(
        z.strictObject({
          type: z.string(),
          version: z.int().min(1).optional().describe('1 when left out.'),
          data: z.unknown().optional(),
          dataText: z
            .string()
            .optional()
            .describe('In the place of `data`: JSON as text, stored letter by letter.'),
        }),
      )
      .min(1),
    timeoutMs: z.number().min(1).max(timeoutMsMax).optional(),
  }),
)

const appendAnswer = named(
  'AppendAnswer',
  z.union([
    z.object({
      key,
      result: z.discriminatedUnion('type', [
        z.object({ type: z.literal('appended'), position }),
        z.object({ type: z.literal('conflict'), sequence: count() }),
        z.object({ type: z.literal('duplicate'), events: z.array(event) }),
      ]),
    }),
    failedLine,
  ]),
)

const loaded = schemaOf<LoadedAggregate>()(
  'LoadedAggregate',
  z.object({ aggregate: aggregateKey, sequence: count(), state: z.unknown(), position }),
)

const snapshotFields = {
  sequence: count().describe('The state holds the events 1 to this one.'),
  position,
  time: time(),
  definition: z.string().describe('Names the code that made it.'),
  isCurrent: z.boolean().describe('False: other code made it than the one that is loaded, so it is ignored.'),
  bytes: count().describe('Of the state as JSON.'),
}

const snapshot = schemaOf<AggregateSnapshot>()(
  'Snapshot',
  z.object({ aggregate: aggregateKey, state: z.unknown(), ...snapshotFields }),
)

const stats = schemaOf<AggregateStats>()(
  'AggregateStats',
  z.object({
    aggregate: aggregateKey,
    position,
    leader: z.object({ peerId: z.string(), name: z.string() }),
    sequence: count(),
    events: count(),
    bytes: count().nullable().describe('Null for more events than are counted.'),
    firstTime: time().nullable(),
    lastTime: time().nullable(),
    snapshot: z.object(snapshotFields).nullable(),
    pending: count().describe('Commands that wait for their commit.'),
    quarantined: quarantined.nullable().describe('Why it takes no commands.'),
  }),
)

const rebuildProgress = schemaOf<SnapshotRebuildProgress & { readonly event: 'rebuilding' }>()(
  'SnapshotRebuildProgress',
  z.object({
    event: z.literal('rebuilding'),
    done: count(),
    total: count(),
    current: z.object({ aggregate: aggregateKey, sequence: count() }).nullable(),
  }),
)

const rebuildSummary = schemaOf<SnapshotRebuildSummary & { readonly event: 'rebuilt' }>()(
  'SnapshotRebuildSummary',
  z.object({
    event: z.literal('rebuilt'),
    rebuilt: count(),
    failed: count(),
    busy: count().describe('They changed all the time; ask again.'),
    failures: z.array(z.object({ aggregate: aggregateKey, error: z.string() })),
    differences: z.array(
      z.object({
        aggregate: aggregateKey,
        where: z.enum(['snapshot', 'memory']),
        sequence: count(),
        found: z.string(),
        replayed: z.string(),
      }),
    ),
    differencesTotal: count(),
  }),
)

const errorsOfReads = ['UNKNOWN_AGGREGATE_TYPE', 'OVERLOADED', 'KEY_UNAVAILABLE'] as const

const errorsOfCommands = [
  ...errorsOfReads,
  'SEQUENCE_CONFLICT',
  'UNKNOWN_COMMAND',
  'INVALID_COMMAND',
  'TIMEOUT',
  'AGGREGATE_FAILED',
  'AGGREGATE_QUARANTINED',
  'AGGREGATE_ENDED',
  'OUTCOME_REMOVED',
  'SUBJECT_FORGOTTEN',
  'QUERY_LAGGING',
] as const

export const aggregateOperations = {
  'POST /v1/aggregates/:type/:id/commands': {
    id: 'executeCommand',
    group: 'aggregates',
    right: 'execute',
    summary: 'Executes a command',
    parameters: [
      {
        name: 'If-Match',
        in: 'header',
        description:
          'The `ETag` that the aggregate was read with: as `expectedSequence`, but the answer is 412 where the aggregate has moved on.',
        schema: { type: 'string' },
      },
      {
        name: 'If-None-Match',
        in: 'header',
        description: '`*`: only for an aggregate without events. Else the answer is 412.',
        schema: { type: 'string' },
      },
    ],
    body: { json: command },
    answers: {
      200: { json: outcomes.accepted, description: 'Its events are durable.' },
      422: { json: outcomes.rejected, description: 'The domain said no. Nothing was stored.' },
    },
    errors: errorsOfCommands,
  },
  'GET /v1/aggregates/:type/:id': {
    id: 'getAggregate',
    group: 'aggregates',
    right: 'load',
    summary: 'The state, with every command that was acknowledged before the call',
    description:
      'The `ETag` is the sequence: a command with it in `If-Match` is refused where the aggregate has moved on.',
    parameters: [
      {
        name: 'at',
        description:
          'The state as it was: after the event with this sequence, or at this moment (ISO 8601). The present state when left out.',
        schema: { type: 'string' },
      },
      timeoutMs,
    ],
    answers: { 200: { json: loaded } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED'],
    call: {
      method: 'loadAggregate',
      anyMember: true,
      needsEvents: true,
      tagOf: ({ sequence }: LoadedAggregate) => String(sequence),
    },
  },
  'DELETE /v1/aggregates/:type/:id': {
    id: 'deleteAggregate',
    group: 'aggregates',
    right: 'delete',
    audited: [],
    summary: 'Removes all events of an aggregate, for ever, as soon as everybody has handled them',
    parameters: [timeoutMs],
    answers: { 200: { json: deletion } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'deleteAggregate' },
  },
  'GET /v1/aggregates/:type/:id/events': {
    id: 'getAggregateEvents',
    group: 'aggregates',
    right: 'events',
    summary: 'The events of an aggregate, by sequence',
    parameters: [
      { name: 'from', description: 'A sequence.', schema: { type: 'integer', minimum: 1, default: 1 } },
      limit('All when left out.'),
      timeoutMs,
      {
        name: 'Prefer',
        in: 'header',
        description:
          '`end-mark`: the last line is `{"end":true}`, or `{"error"}`, as `Preference-Applied: end-mark` then promises. An answer without it was cut on its way.',
        schema: { type: 'string' },
      },
    ],
    answers: { 200: { lines: event } },
    errors: errorsOfReads,
  },
  'GET /v1/aggregates/:type/:id/snapshot': {
    id: 'getSnapshot',
    group: 'aggregates',
    right: 'load',
    summary: 'The snapshot that the leader has',
    parameters: [timeoutMs],
    answers: { 200: { json: snapshot } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads],
    call: { method: 'latestSnapshot', anyMember: true, nullIs: 'snapshot' },
  },
  'GET /v1/aggregates/:type/:id/stats': {
    id: 'getAggregateStats',
    group: 'aggregates',
    right: 'load',
    summary: 'Counts of an aggregate, and why it is quarantined',
    parameters: [timeoutMs],
    answers: { 200: { json: stats } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads],
    call: { method: 'aggregateStats', anyMember: true, needsEvents: true },
  },
  'POST /v1/snapshots/rebuild': {
    id: 'rebuildSnapshots',
    group: 'aggregates',
    right: 'operate',
    summary: 'Makes snapshots again from the first event',
    description: 'A line for each step, and the summary or an error last.',
    body: {
      json: named('SnapshotRebuild', z.strictObject({ type: z.string(), id: z.string().optional() })),
    },
    answers: {
      200: { lines: named('SnapshotRebuildLine', z.union([rebuildProgress, rebuildSummary, failure])) },
    },
    errors: ['UNKNOWN_AGGREGATE_TYPE'],
  },
  'POST /v1/batch': {
    id: 'executeCommands',
    group: 'aggregates',
    right: 'execute',
    isCheckedByItem: true,
    summary: 'Executes many commands',
    description:
      'Answers come in the order of completion, while lines are still sent. Commands of one aggregate are executed in the order of their lines.',
    body: { lines: batchLine },
    answers: { 200: { lines: batchAnswer } },
    errors: errorsOfCommands,
  },
  'POST /v1/append': {
    id: 'appendEvents',
    group: 'events',
    right: 'append',
    isCheckedByItem: true,
    summary: 'Stores events that were decided elsewhere',
    description: 'Each line is one append: events of one aggregate, stored together or not at all.',
    body: { lines: appendLine },
    answers: { 200: { lines: appendAnswer } },
    errors: [
      'OVERLOADED',
      'AGGREGATE_FAILED',
      'AGGREGATE_QUARANTINED',
      'AGGREGATE_ENDED',
      'OUTCOME_REMOVED',
      'SUBJECT_FORGOTTEN',
      'KEY_UNAVAILABLE',
    ],
  },
} satisfies Readonly<Record<string, Operation>>
