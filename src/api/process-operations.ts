// The HTTP routes of process managers.
import { z } from 'zod'
import { pausing } from './consumer-operations.ts'
import { aggregateKey } from './event-schemas.ts'
import { handlingDeadLetters, type Operation, type Parameter, timeoutMs } from './operation.ts'
import type { InstanceCounts, MigratedInstances, RefusedCommand, RefusedOutcome } from './processes-api.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const refusedCommand = schemaOf<RefusedCommand>()(
  'RefusedCommand',
  z.object({
    entry: z.string().describe('The identifier of the entry: `<step>.<number within the step>/<instance>`.'),
    instance: z.string(),
    aggregate: aggregateKey.describe('The target of the command.'),
    command: z.string().describe('The command type.'),
    event: z
      .string()
      .exactOptional()
      .describe(
        'Set if the entry is not a command, but an event that the process manager failed to handle. `command` and `aggregate` then describe that event.',
      ),
    code: z.string().describe('A rejection code or an error code.'),
    message: z.string(),
    time: time(),
    attempt: count().describe('The attempt number that the command id will contain at the next retry.'),
  }),
)

const refusedOutcome = schemaOf<RefusedOutcome>()(
  'RefusedOutcome',
  z.object({
    sent: count().describe('The number of commands that were accepted this time.'),
    dropped: count(),
    refused: z.array(refusedCommand).describe('The commands that were refused again, with the new reason.'),
    left: count().describe('The number of commands that are still listed.'),
  }),
)

const refusedSelection = named(
  'RefusedSelection',
  z.union([
    z.object({ of: z.string().min(1).describe('An entry such as `2.0/acc-1`, or the id of an instance.') }),
    z.object({ all: z.literal(true) }),
  ]),
)

const handleRefused = handlingDeadLetters({
  group: 'processes',
  selection: refusedSelection,
  outcome: refusedOutcome,
  errors: ['ENTITY_NOT_FOUND'],
})

const after: Parameter = {
  name: 'after',
  description: 'The `next` of the previous response. Omit it for the first page.',
  schema: { type: 'string' },
}

const next = z.string().nullable().describe('Pass it as `after` to continue. Null after the last page.')

const instanceCounts = schemaOf<InstanceCounts>()(
  'InstanceCounts',
  z.object({
    activeVersion: count().describe('The version that the cluster runs.'),
    versions: z
      .array(z.object({ version: count(), instances: count() }))
      .describe('The running instances of this page by their stored version.'),
    ended: count().describe('The number of ended instances in this page. They need no migration.'),
    next,
  }),
)

const migratedInstances = schemaOf<MigratedInstances>()(
  'MigratedInstances',
  z.object({
    version: count().describe('The active version, to which the instances were migrated.'),
    examined: count().describe('The number of instances in this page.'),
    migrated: count(),
    failed: z
      .array(z.object({ instance: z.string(), message: z.string() }))
      .describe('The instances whose migration failed. They are unchanged.'),
    next,
  }),
)

export const processOperations = {
  'POST /v1/processes/:name/pause': pausing(
    'processes',
    'pause',
    'Stops the events, timers and commands of a process manager, which counts as downtime',
  ),
  'POST /v1/processes/:name/resume': pausing('processes', 'resume', 'Ends the pause of a process manager'),
  'GET /v1/processes/:name/instances/count': {
    id: 'countInstances',
    group: 'processes',
    right: 'status',
    summary: 'Counts one page of the instances of a process manager by version',
    parameters: [after, timeoutMs],
    answers: { 200: { json: instanceCounts } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.countInstances' },
  },
  'POST /v1/processes/:name/instances/migrate': {
    id: 'migrateInstances',
    group: 'processes',
    right: 'operate',
    summary: 'Migrates one page of the instances of a process manager to its active version',
    parameters: [after, timeoutMs],
    answers: { 200: { json: migratedInstances } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.migrateInstances', timeoutMs: 60_000 },
  },
  'GET /v1/processes/:name/refused': {
    id: 'getRefused',
    group: 'processes',
    right: 'status',
    summary: 'Lists the refused commands and parked events of a process manager',
    parameters: [timeoutMs],
    answers: { 200: { json: named('RefusedCommands', z.array(refusedCommand)) } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.refused' },
  },
  'POST /v1/processes/:name/refused/retry': handleRefused(
    { method: 'processes.retryRefused', timeoutMs: 60_000 },
    'Resends refused commands',
  ),
  'POST /v1/processes/:name/refused/drop': handleRefused(
    { method: 'processes.dropRefused', timeoutMs: 60_000 },
    'Permanently discards refused commands',
  ),
} satisfies Readonly<Record<string, Operation>>
