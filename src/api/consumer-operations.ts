// The HTTP routes of named consumers.
import { z } from 'zod'
import type { ConsumerStatus, ParkedEvent, ParkedEventOutcome, PulledEvents } from './consumers-api.ts'
import { aggregateKey, event } from './event-schemas.ts'
import type { PauseOutcome } from './handlers-api.ts'
import { handlingDeadLetters, type Operation, timeoutMs } from './operation.ts'
import { lastError } from './query-schemas.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const filter = z
  .object({
    aggregateTypes: z.array(z.string()).exactOptional(),
    eventTypes: z.array(z.string()).exactOptional(),
  })
  .describe('Names that are left out let all events pass.')

const order = z
  .literal('cluster')
  .describe(
    '`cluster`: all events in one order, for one program at a time. Else each partition has its own order.',
  )

export const consumerStatus = schemaOf<ConsumerStatus>()(
  'ConsumerStatus',
  z.object({
    name: z.string(),
    from: z.string().describe('Where it began: `start`, `now`, a token, or a time.'),
    filter,
    order: order.exactOptional(),
    maxAttempts: count(),
    created: time(),
    projection: z
      .object({ needsEnded: z.boolean() })
      .exactOptional()
      .describe('Present if the consumer mirrors the checkpoint of a read model in another database.'),
    state: z.enum(['running', 'retrying']).describe('`retrying`: an event failed and is tried again.'),
    lag: count().describe('Entries that are not done, from the first event on that it wants.'),
    lagSeconds: z
      .number()
      .describe('Since the oldest of their events was made, in the partition that is furthest behind.'),
    token: z
      .string()
      .exactOptional()
      .describe(
        'Where it is: everything before is done. Another consumer can begin there. Left out while some leader has not said it.',
      ),
    leased: count().describe('Partitions whose events some program handles now.'),
    parked: count().describe('Events that failed too often.'),
    silentSeconds: count().describe('Since a program asked for events.'),
    unknown: z.array(count()).describe('Partitions whose leader has not said how far it is there.'),
    lastError,
  }),
)

const newConsumer = named(
  'NewConsumer',
  z.object({
    from: z
      .string()
      .optional()
      .describe('`start` of the history, `now` (default), a token, or a time in ISO 8601.'),
    filter: filter.optional(),
    order: order.optional(),
    maxAttempts: z.int().min(1).optional().describe('An event that fails so often is parked. Default: 10.'),
  }),
)

const pulled = schemaOf<PulledEvents>()(
  'PulledEvents',
  z.object({
    lease: z.string().nullable().describe('Names the lease. Null when there was nothing to do.'),
    leaseMs: count().describe('How long nobody else gets the events.'),
    attempt: count().describe('Of the first event: 1, 2, 3 …'),
    events: z.array(event).describe('In order; of one partition, unless the consumer has an `order`.'),
  }),
)

const parked = schemaOf<ParkedEvent>()(
  'ParkedEvent',
  z.object({
    aggregate: aggregateKey,
    event: z.string().describe('Its id.'),
    type: z.string(),
    sequence: count(),
    attempts: count(),
    message: z.string().describe('Why it failed last, as the program said it.'),
    time: time(),
    state: z
      .enum(['parked', 'retrying'])
      .describe('`retrying`: it is handed out again, and what was held back after it.'),
  }),
)

const handled = schemaOf<ParkedEventOutcome>()('ParkedEventOutcome', z.object({ handled: count() }))
const lease = named('Lease', z.object({ lease: z.string() }))
const selection = named(
  'ParkedEventSelection',
  z.union([
    z.object({ of: z.string().min(1).describe('The id of an event or of an aggregate.') }),
    z.object({ all: z.literal(true) }),
  ]),
)

const notFound = ['ENTITY_NOT_FOUND'] as const

/** Builds an operation that responds with the name of its lease. */
const settle = (
  id: 'ack' | 'nack' | 'extend',
  described: Pick<Operation, 'summary' | 'description'> & { readonly options: z.ZodRawShape },
): Operation => {
  const { options, ...docs } = described
  return {
    id: `${id}Events`,
    group: 'consumers',
    right: 'consume',
    ...docs,
    body: {
      json: named(
        `${id[0]?.toUpperCase()}${id.slice(1)}`,
        z.strictObject({ lease: z.string().min(1), ...options, timeoutMs: z.int().min(1).optional() }),
      ),
    },
    answers: { 200: { json: lease } },
    errors: ['LEASE_ENDED'],
    call: {
      method: `consumers.${id}`,
      anyMember: true,
      bodyArguments: ['lease'],
      ...(id === 'nack' ? { isOnce: true } : {}),
      toBody: (_, { args }) => ({ lease: args[1] }),
      fromBody: () => undefined,
    },
  }
}

const listed = {
  summary: 'Events that failed too often',
  description: 'Later events of their aggregates are held back.',
  parameters: [timeoutMs],
  answers: { 200: { json: named('ParkedEvents', z.array(parked)) } },
  errors: notFound,
} as const
const retries = 'Hands parked events out again, and then what was held back after them'
const drops = 'Gives parked events up, and hands out what was held back after them'
const common = { selection, outcome: handled, errors: notFound }
const ofConsumer = handlingDeadLetters({ ...common, group: 'consumers' })
const ofHandler = handlingDeadLetters({ ...common, group: 'handlers' })

const pauseOutcome = schemaOf<PauseOutcome>()(
  'PauseOutcome',
  z.object({ name: z.string(), isPaused: z.boolean() }),
)

const pausing = (action: 'pause' | 'resume', summary: string): Operation => ({
  id: `${action}Handler`,
  group: 'handlers',
  right: 'operate',
  summary,
  description:
    'It applies to the whole cluster. After a failure it may apply to some partitions, so repeat it.',
  audited: [],
  parameters: [timeoutMs],
  answers: { 200: { json: pauseOutcome } },
  errors: ['ENTITY_NOT_FOUND', 'UNAVAILABLE'],
  call: { method: `handlers.${action}` },
})

/** The routes that pause handlers and activities, and manage the events that they have parked. */
export const handlerOperations = {
  'POST /v1/handlers/:name/pause': pausing('pause', 'Stops new calls of a handler or an activity'),
  'POST /v1/handlers/:name/resume': pausing('resume', 'Ends the pause of a handler or an activity'),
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
    summary: 'All consumers, and how far they are',
    parameters: [timeoutMs],
    answers: { 200: { json: named('ConsumerStatuses', z.array(consumerStatus)) } },
    call: { method: 'consumers.list', anyMember: true },
  },
  'PUT /v1/consumers/:name': {
    id: 'createConsumer',
    group: 'consumers',
    right: 'consume',
    isForFilter: true,
    summary: 'Creates a consumer',
    description:
      'One that exists stays as it is; an error names what differs from the body. Who may not `operate` also needs the right to the `events` of its filter.',
    parameters: [timeoutMs],
    body: { json: newConsumer },
    isBodyOptional: true,
    answers: { 200: { json: consumerStatus } },
    call: { method: 'consumers.create', anyMember: true },
  },
  'DELETE /v1/consumers/:name': {
    id: 'removeConsumer',
    group: 'consumers',
    right: 'operate',
    audited: [],
    summary: 'Removes a consumer, and how far it was',
    parameters: [timeoutMs],
    answers: { 200: { json: named('RemovedConsumer', z.object({ removed: z.string() })) } },
    errors: notFound,
    call: {
      method: 'consumers.remove',
      anyMember: true,
      toBody: (_, { args }) => ({ removed: args[0] }),
      fromBody: () => undefined,
    },
  },
  'POST /v1/consumers/:name/reset': {
    id: 'resetConsumer',
    group: 'consumers',
    right: 'operate',
    audited: ['from', 'filter', 'backfill'],
    summary: 'A consumer begins again from another place, or goes on with another filter',
    parameters: [timeoutMs],
    body: {
      json: named(
        'ConsumerPlace',
        z.object({
          from: z
            .string()
            .optional()
            .describe('`start`, `now`, a token, or a time in ISO 8601. Left out: it goes on where it is.'),
          filter: filter.optional().describe('What it gets from there on. Left out: the same as before.'),
          backfill: z
            .union([z.literal(true), z.array(z.string())])
            .optional()
            .describe(
              'With a filter: it first gets earlier events that it has not had, of these types or of all that the filter lets pass.',
            ),
        }),
      ),
    },
    answers: { 200: { json: consumerStatus } },
    errors: notFound,
    call: { method: 'consumers.reset', anyMember: true },
  },
  'POST /v1/consumers/:name/pull': {
    id: 'pullEvents',
    group: 'consumers',
    right: 'consume',
    summary: 'The next events that nobody else handles, with a lease',
    description:
      'Without events it answers after `timeoutMs`. Until the events are acknowledged, nobody gets later ones of their partition.',
    parameters: [
      {
        name: 'max',
        description: 'Events at most. Those of one command come together, though they are more.',
        schema: { type: 'integer', minimum: 1, default: 100 },
      },
      {
        name: 'leaseMs',
        description: 'How many milliseconds nobody else gets the events.',
        schema: { type: 'integer', minimum: 1, default: 30_000 },
      },
      {
        name: 'timeoutMs',
        description: 'How many milliseconds to wait for events.',
        schema: { type: 'integer', minimum: 1, default: 10_000 },
      },
    ],
    answers: { 200: { json: pulled } },
    errors: notFound,
    call: { method: 'consumers.pull', anyMember: true, isOnce: true },
  },
  'POST /v1/consumers/:name/ack': settle('ack', {
    summary: 'The events of a lease are done',
    description: 'When the answer comes, the place of the consumer is stored.',
    options: {
      through: z
        .string()
        .optional()
        .describe('The id of an event: those after it are not done yet, and their lease begins anew.'),
    },
  }),
  'POST /v1/consumers/:name/nack': settle('nack', {
    summary: 'An event failed, or was not begun',
    options: {
      event: z.string().optional().describe('Its id; those before it are done. The first one when left out.'),
      error: z
        .string()
        .optional()
        .describe(
          'Why it failed. It comes again after a pause, and is parked after `maxAttempts`. Left out: it comes again at once.',
        ),
    },
  }),
  'POST /v1/consumers/:name/extend': settle('extend', {
    summary: 'The lease begins anew',
    options: {
      leaseMs: z.int().min(1).optional().describe('How long it lasts from now on. Default: 30 000.'),
    },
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
