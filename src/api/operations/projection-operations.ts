// The HTTP routes that `project` uses.
import { type Operation, timeoutMs } from './operation.ts'

const common = {
  group: 'consumers',
  right: 'consume',
  body: { json: 'ProjectionState' },
  errors: ['HISTORY_TRUNCATED', 'ENTITY_NOT_FOUND'],
} as const

export const projectionOperations = {
  'PUT /v1/projections/:name': {
    ...common,
    id: 'openProjection',
    isForFilter: true,
    summary: 'Registers a read model in your own database as a named consumer',
    description:
      'Call it at each start, and when the checkpoint in the database has moved back. A caller without `operate` also needs the `events` permission for the filter.',
    parameters: [
      {
        name: 'needsEnded',
        description: '`false` if the read model is correct without the events that retention removes.',
        schema: { type: 'boolean', default: true },
      },
      {
        name: 'Glyn-May-Rebuild',
        in: 'header',
        sameAs: 'mayRebuild',
        description:
          'A call without progress fails if the projection has handled events, until the rebuild is confirmed. With `false`, it returns `isRebuild` instead. Then load the checkpoint again, because another instance may have just written the first one.',
        schema: { type: 'boolean', default: true },
      },
      timeoutMs,
    ],
    answers: {
      200: {
        json: 'OpenedProjection',
      },
    },
    errors: ['HISTORY_TRUNCATED'],
    call: { method: 'projections.open', anyMember: true },
  },
  'POST /v1/projections/:name/read': {
    ...common,
    id: 'readProjection',
    summary: 'Returns the events after the checkpoint of a projection',
    description: 'Store the returned `progress` in the same transaction as the effects of the events.',
    parameters: [
      {
        name: 'max',
        description:
          'The maximum number of events. The events that one command gave one aggregate are never split.',
        schema: { type: 'integer', minimum: 1, default: 1000 },
      },
      {
        name: 'waitMs',
        description: 'How many milliseconds to wait for events. It is limited to half of `timeoutMs`.',
        schema: { type: 'integer', minimum: 1, default: 2000 },
      },
      {
        name: 'Glyn-Order',
        in: 'header',
        sameAs: 'order',
        description:
          'By default, causes arrive before their effects. `partition` orders only each partition, and waits for none.',
        schema: { type: 'string', enum: ['partition'] },
      },
      {
        name: 'Glyn-Waits-For-All',
        in: 'header',
        sameAs: 'waitsForAll',
        description:
          'With `true`, the default order does not continue without a partition that is unavailable for four seconds.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'Glyn-Whole-Commands',
        in: 'header',
        sameAs: 'wholeCommands',
        description:
          'With `true`, a command that has changed several aggregates is returned whole even if it exceeds `max`.',
        schema: { type: 'boolean', default: false },
      },
      timeoutMs,
    ],
    answers: {
      200: {
        json: 'ProjectionPage',
      },
    },
    call: { method: 'projections.read', anyMember: true },
  },
  'POST /v1/projections/:name/report': {
    ...common,
    id: 'reportProjection',
    summary: 'Reports the committed progress of a projection',
    description: 'The cluster uses it for the lag in `status`, and to decide when events may be removed.',
    parameters: [timeoutMs],
    body: { json: 'ProjectionReport' },
    answers: { 200: { json: 'ReportedProjection' } },
    call: {
      method: 'projections.report',
      anyMember: true,
      toBody: (_, { args }) => ({ reported: args[0] }),
      fromBody: () => undefined,
    },
  },
} satisfies Readonly<Record<string, Operation>>
