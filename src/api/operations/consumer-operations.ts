// The HTTP routes of named consumers.
import { handlingDeadLetters, type Operation, timeoutMs } from './operation.ts'

const notFound = ['ENTITY_NOT_FOUND'] as const

/** Builds an operation that responds with the name of its lease. */
const settle = (
  id: 'ack' | 'nack' | 'extend',
  docs: Pick<Operation, 'summary' | 'description'>,
): Operation => ({
  id: `${id}Events`,
  group: 'consumers',
  right: 'consume',
  ...docs,
  body: { json: ({ ack: 'Ack', nack: 'Nack', extend: 'Extend' } as const)[id] },
  answers: { 200: { json: 'Lease' } },
  errors: ['LEASE_ENDED'],
  call: {
    method: `consumers.${id}`,
    anyMember: true,
    bodyArguments: ['lease'],
    ...(id === 'nack' ? { isOnce: true } : {}),
    toBody: (_, { args }) => ({ lease: args[1] }),
    fromBody: () => undefined,
  },
})

const listed = {
  summary: 'Lists the events that were parked after repeated failures',
  description: 'Later events of their aggregates are held back.',
  parameters: [timeoutMs],
  answers: { 200: { json: 'ParkedEvents' } },
  errors: notFound,
} as const
const retries = 'Redelivers parked events, followed by the events held back behind them'
const drops = 'Permanently discards parked events, and delivers the events held back behind them'
const common = { selection: 'ParkedEventSelection', outcome: 'ParkedEventOutcome', errors: notFound } as const
const ofConsumer = handlingDeadLetters({ ...common, group: 'consumers' })
const ofHandler = handlingDeadLetters({ ...common, group: 'handlers' })

export const pausing = (
  group: 'handlers' | 'processes',
  action: 'pause' | 'resume',
  summary: string,
): Operation => ({
  id: `${action}${group === 'handlers' ? 'Handler' : 'Process'}`,
  group,
  right: 'operate',
  summary,
  description:
    'It applies to the whole cluster. After a failure it may apply to some partitions, so repeat it.',
  audited: [],
  parameters: [timeoutMs],
  answers: { 200: { json: 'PauseOutcome' } },
  errors: ['ENTITY_NOT_FOUND', 'UNAVAILABLE'],
  call: { method: `${group}.${action}` },
})

/** The routes that pause handlers and activities, and manage the events that they have parked. */
export const handlerOperations = {
  'POST /v1/handlers/:name/pause': pausing(
    'handlers',
    'pause',
    'Stops new calls of a handler or an activity',
  ),
  'POST /v1/handlers/:name/resume': pausing(
    'handlers',
    'resume',
    'Ends the pause of a handler or an activity',
  ),
  'GET /v1/handlers/:name/parked': {
    ...listed,
    id: 'getParkedEventsOfHandler',
    group: 'handlers',
    right: 'status',
    call: { method: 'handlers.parked' },
  },
  'POST /v1/handlers/:name/parked/retry': ofHandler(
    { method: 'handlers.retryParked' },
    retries,
    'retryParkedEventsOfHandler',
  ),
  'POST /v1/handlers/:name/parked/drop': ofHandler(
    { method: 'handlers.dropParked' },
    drops,
    'dropParkedEventsOfHandler',
  ),
} satisfies Readonly<Record<string, Operation>>

export const consumerOperations = {
  'GET /v1/consumers': {
    id: 'getConsumers',
    group: 'consumers',
    right: 'status',
    summary: 'Lists all consumers with their lag',
    parameters: [timeoutMs],
    answers: { 200: { json: 'ConsumerStatuses' } },
    call: { method: 'consumers.list', anyMember: true },
  },
  'PUT /v1/consumers/:name': {
    id: 'createConsumer',
    group: 'consumers',
    right: 'consume',
    isForFilter: true,
    summary: 'Creates a consumer',
    description:
      'An existing consumer is unchanged. If its definition differs from the body, the error names the difference. A caller without `operate` also needs the `events` permission for the filter.',
    parameters: [timeoutMs],
    body: { json: 'NewConsumer' },
    isBodyOptional: true,
    answers: { 200: { json: 'ConsumerStatus' } },
    call: { method: 'consumers.create', anyMember: true },
  },
  'DELETE /v1/consumers/:name': {
    id: 'removeConsumer',
    group: 'consumers',
    right: 'operate',
    audited: [],
    summary: 'Removes a consumer and its checkpoint',
    parameters: [timeoutMs],
    answers: { 200: { json: 'RemovedConsumer' } },
    errors: notFound,
    call: {
      method: 'consumers.remove',
      anyMember: true,
      toBody: (_, { args }) => ({ removed: args[0] }),
      fromBody: () => undefined,
    },
  },
  'POST /v1/consumers/:name/confirm-rebuild': {
    id: 'confirmRebuild',
    group: 'consumers',
    right: 'operate',
    audited: [],
    summary: 'Lets a projection that has lost its checkpoint start from the first event',
    description:
      'Empty its tables first. It also ends the warning about a projection that has returned with a checkpoint. Any other consumer is unchanged.',
    parameters: [timeoutMs],
    answers: { 200: { json: 'ConsumerStatus' } },
    errors: notFound,
    call: { method: 'consumers.confirmRebuild', anyMember: true },
  },
  'POST /v1/consumers/:name/reset': {
    id: 'resetConsumer',
    group: 'consumers',
    right: 'operate',
    audited: ['from', 'filter', 'backfill'],
    summary: 'Restarts a consumer at another position, or changes its filter',
    parameters: [timeoutMs],
    body: { json: 'ConsumerPlace' },
    answers: { 200: { json: 'ConsumerStatus' } },
    errors: notFound,
    call: { method: 'consumers.reset', anyMember: true },
  },
  'POST /v1/consumers/:name/pull': {
    id: 'pullEvents',
    group: 'consumers',
    right: 'consume',
    summary: 'Leases the next available events',
    description:
      'If there are no events, the response comes after `timeoutMs`. Later events of the partition are not delivered until these are acknowledged.',
    parameters: [
      {
        name: 'max',
        description:
          'The maximum number of events. The events of one command are never split, even if they exceed it.',
        schema: { type: 'integer', minimum: 1, default: 100 },
      },
      {
        name: 'leaseMs',
        description: 'How many milliseconds the events are reserved for this client.',
        schema: { type: 'integer', minimum: 1, default: 30_000 },
      },
      {
        name: 'timeoutMs',
        description: 'How many milliseconds to wait for events.',
        schema: { type: 'integer', minimum: 1, default: 10_000 },
      },
    ],
    answers: { 200: { json: 'PulledEvents' } },
    errors: notFound,
    call: { method: 'consumers.pull', anyMember: true, isOnce: true },
  },
  'POST /v1/consumers/:name/ack': settle('ack', {
    summary: 'Acknowledges the events of a lease',
    description: 'The response confirms that the checkpoint of the consumer is stored.',
  }),
  'POST /v1/consumers/:name/nack': settle('nack', {
    summary: 'Reports a failed event, or releases events that were not processed',
  }),
  'POST /v1/consumers/:name/extend': settle('extend', {
    summary: 'Renews a lease',
  }),
  'GET /v1/consumers/:name/parked': {
    ...listed,
    id: 'getParkedEvents',
    group: 'consumers',
    right: 'consume',
    call: { method: 'consumers.parked', anyMember: true },
  },
  'POST /v1/consumers/:name/parked/retry': ofConsumer(
    { method: 'consumers.retryParked', anyMember: true },
    retries,
    'retryParkedEvents',
  ),
  'POST /v1/consumers/:name/parked/drop': ofConsumer(
    { method: 'consumers.dropParked', anyMember: true },
    drops,
    'dropParkedEvents',
  ),
} satisfies Readonly<Record<string, Operation>>
