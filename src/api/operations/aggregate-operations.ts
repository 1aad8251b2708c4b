// The HTTP routes of aggregates.
import type { LoadedAggregate } from '../node-api.ts'
import { limit, type Operation, timeoutMs } from './operation.ts'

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
  'COMMAND_ID_REUSED',
  'SUBJECT_FORGOTTEN',
  'QUERY_LAGGING',
] as const

export const aggregateOperations = {
  'POST /v1/aggregates/:type/:id/commands': {
    id: 'executeCommand',
    group: 'aggregates',
    right: 'execute',
    isForUsers: true,
    summary: 'Executes a command',
    parameters: [
      {
        name: 'If-Match',
        in: 'header',
        description:
          'The `ETag` from reading the aggregate. It works like `expectedSequence`, but a mismatch has status 412.',
        schema: { type: 'string' },
      },
      {
        name: 'If-None-Match',
        in: 'header',
        description: 'With `*`, the command is refused with status 412 if the aggregate already has events.',
        schema: { type: 'string' },
      },
    ],
    body: { json: 'Command' },
    answers: {
      200: { json: 'Accepted', description: 'The command was accepted, and its events are durable.' },
      422: {
        json: 'Rejected',
        description: 'The aggregate rejected the command. No event was stored.',
      },
    },
    errors: errorsOfCommands,
  },
  'GET /v1/aggregates/:type/:id': {
    id: 'getAggregate',
    group: 'aggregates',
    right: 'load',
    isForUsers: true,
    summary: 'Returns the state of an aggregate',
    description:
      'The state includes every command that was acknowledged before the request. The `ETag` is the sequence. Send it as `If-Match` with a command, which is then refused if the aggregate has changed.',
    parameters: [
      {
        name: 'at',
        description:
          'Returns a past state: after the event with this sequence, or at this time (ISO 8601). Defaults to the present state.',
        schema: { type: 'string' },
      },
      timeoutMs,
    ],
    call: {
      method: 'loadAggregate',
      anyMember: true,
      needsEvents: true,
      tagOf: ({ sequence }: LoadedAggregate) => String(sequence),
    },
    answers: { 200: { json: 'LoadedAggregate' } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED'],
  },
  'DELETE /v1/aggregates/:type/:id': {
    id: 'deleteAggregate',
    group: 'aggregates',
    right: 'delete',
    audited: [],
    summary: 'Permanently removes all events of an aggregate, once every reader has processed them',
    parameters: [timeoutMs],
    answers: { 200: { json: 'Deletion' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'deleteAggregate' },
  },
  'GET /v1/aggregates/:type/:id/events': {
    id: 'getAggregateEvents',
    group: 'aggregates',
    right: 'events',
    isForUsers: true,
    summary: 'Returns the events of an aggregate in sequence order',
    parameters: [
      {
        name: 'from',
        description: 'The first sequence to return.',
        schema: { type: 'integer', minimum: 1, default: 1 },
      },
      limit('The maximum number of events. Defaults to all.'),
      timeoutMs,
      {
        name: 'Prefer',
        in: 'header',
        description:
          'With `end-mark`, the last line is `{"end":true}` or `{"error"}`, and the node confirms with `Preference-Applied: end-mark`. A confirmed response without that line is truncated. With `key=<id>`, which may be repeated, events that are encrypted with other keys are omitted, and the response may have empty lines.',
        schema: { type: 'string' },
      },
    ],
    answers: { 200: { lines: 'Event' } },
    errors: errorsOfReads,
  },
  'GET /v1/aggregates/:type/:id/snapshot': {
    id: 'getSnapshot',
    group: 'aggregates',
    right: 'load',
    summary: 'Returns the snapshot of an aggregate from its leader',
    parameters: [timeoutMs],
    answers: { 200: { json: 'Snapshot' } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads],
    call: { method: 'latestSnapshot', anyMember: true, nullIs: 'snapshot' },
  },
  'GET /v1/aggregates/:type/:id/stats': {
    id: 'getAggregateStats',
    group: 'aggregates',
    right: 'load',
    summary: 'Returns statistics of an aggregate, and the reason for a quarantine',
    parameters: [timeoutMs],
    answers: { 200: { json: 'AggregateStats' } },
    errors: ['ENTITY_NOT_FOUND', ...errorsOfReads],
    call: { method: 'aggregateStats', anyMember: true, needsEvents: true },
  },
  'POST /v1/snapshots/rebuild': {
    id: 'rebuildSnapshots',
    group: 'aggregates',
    right: 'operate',
    summary: 'Rebuilds snapshots from the first event',
    description:
      'The response has one line for each progress update. The last line is the summary or an error.',
    body: { json: 'SnapshotRebuild' },
    answers: {
      200: { lines: 'SnapshotRebuildLine' },
    },
    errors: ['UNKNOWN_AGGREGATE_TYPE'],
  },
  'POST /v1/batch': {
    id: 'executeCommands',
    group: 'aggregates',
    right: 'execute',
    isForUsers: true,
    isCheckedByItem: true,
    summary: 'Executes a batch of commands',
    description:
      'Outcomes arrive in the order of completion, while the request is still being sent. Commands of one aggregate are executed in the order of their lines.',
    body: { lines: 'BatchCommand' },
    answers: { 200: { lines: 'BatchAnswer' } },
    errors: errorsOfCommands,
  },
  'POST /v1/commands': {
    id: 'executeIndependentCommands',
    group: 'aggregates',
    right: 'execute',
    isForUsers: true,
    isCheckedByItem: true,
    summary: 'Executes independent commands concurrently',
    description:
      'Each command is authorised, validated and executed as if it had a request of its own, and waits for no other. Outcomes arrive in the order of completion. The header `traceparent` is ignored: put it in the metadata of each command.',
    body: { json: 'CommandList' },
    answers: { 200: { lines: 'CommandListAnswer' } },
    errors: errorsOfCommands,
  },
  'POST /v1/append': {
    id: 'appendEvents',
    group: 'events',
    right: 'append',
    isCheckedByItem: true,
    summary: 'Appends events without executing a command',
    description:
      'Each line holds events of one aggregate, which are stored atomically. With `Prefer: in-order`, readers receive the lines in their order, also across aggregates.',
    body: { lines: 'Append' },
    answers: { 200: { lines: 'AppendAnswer' } },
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
