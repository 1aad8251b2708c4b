// The HTTP routes of process managers.
import { z } from 'zod'
import { pausing } from './consumer-operations.ts'
import { handlingDeadLetters, type Operation, type Parameter, timeoutMs } from './operation.ts'
import { named } from './request-schemas.ts'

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
  outcome: 'RefusedOutcome',
  errors: ['ENTITY_NOT_FOUND'],
})

const after: Parameter = {
  name: 'after',
  description: 'The `next` of the previous response. Omit it for the first page.',
  schema: { type: 'string' },
}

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
    answers: { 200: { json: 'InstanceCounts' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.countInstances' },
  },
  'POST /v1/processes/:name/instances/migrate': {
    id: 'migrateInstances',
    group: 'processes',
    right: 'operate',
    summary: 'Migrates one page of the instances of a process manager to its active version',
    parameters: [after, timeoutMs],
    answers: { 200: { json: 'MigratedInstances' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.migrateInstances', timeoutMs: 60_000 },
  },
  'GET /v1/processes/:name/refused': {
    id: 'getRefused',
    group: 'processes',
    right: 'status',
    summary: 'Lists the refused commands and parked events of a process manager',
    parameters: [timeoutMs],
    answers: { 200: { json: 'RefusedCommands' } },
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
