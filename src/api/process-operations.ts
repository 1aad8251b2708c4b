// The HTTP routes of process managers.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import { handlingDeadLetters, type Operation, timeoutMs } from './operation.ts'
import type { RefusedCommand, RefusedOutcome } from './processes-api.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const refusedCommand = schemaOf<RefusedCommand>()(
  'RefusedCommand',
  z.object({
    entry: z.string().describe('Names it: `<step>.<number within the step>/<instance>`.'),
    instance: z.string(),
    aggregate: aggregateKey.describe('To whom it was sent.'),
    command: z.string().describe('Its type.'),
    event: z
      .string()
      .exactOptional()
      .describe(
        'It is no command: the process failed at this event, of the type `command` and of `aggregate`.',
      ),
    code: z.string().describe('Why: a code of the domain, or of an error.'),
    message: z.string(),
    time: time(),
    attempt: count().describe('It is sent with this number in its id next.'),
  }),
)

const refusedOutcome = schemaOf<RefusedOutcome>()(
  'RefusedOutcome',
  z.object({
    sent: count().describe('Accepted now.'),
    dropped: count(),
    refused: z.array(refusedCommand).describe('Refused again, with the new reason.'),
    left: count().describe('Listed now.'),
  }),
)

const refusedSelection = named(
  'RefusedSelection',
  z.union([
    z.object({ of: z.string().min(1).describe('An entry, `2.0/acc-1`, or the id of an instance.') }),
    z.object({ all: z.literal(true) }),
  ]),
)

const handleRefused = handlingDeadLetters({
  group: 'processes',
  selection: refusedSelection,
  outcome: refusedOutcome,
  errors: ['ENTITY_NOT_FOUND'],
})

export const processOperations = {
  'GET /v1/processes/:name/refused': {
    id: 'getRefused',
    group: 'processes',
    right: 'status',
    summary: 'Commands of the process that were refused, and events that it failed at',
    parameters: [timeoutMs],
    answers: { 200: { json: named('RefusedCommands', z.array(refusedCommand)) } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.refused' },
  },
  'POST /v1/processes/:name/refused/retry': handleRefused(
    { method: 'processes.retryRefused', timeoutMs: 60_000 },
    'Sends refused commands again',
  ),
  'POST /v1/processes/:name/refused/drop': handleRefused(
    { method: 'processes.dropRefused', timeoutMs: 60_000 },
    'Takes refused commands off the list',
  ),
} satisfies Readonly<Record<string, Operation>>
