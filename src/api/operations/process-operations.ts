// The HTTP routes of process managers.
import { processPrefix } from '../../core/aggregate/system-types.ts'
import { runStatuses } from '../readers/processes-api.ts'
import { pausing } from './consumer-operations.ts'
import {
  handlingDeadLetters,
  limit,
  type Operation,
  type Parameter,
  positive,
  timeoutMs,
} from './operation.ts'

const handleRefused = handlingDeadLetters({
  group: 'processes',
  selection: 'RefusedSelection',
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
  'GET /v1/processes/:name/instances': {
    id: 'listInstances',
    group: 'processes',
    right: 'status',
    summary: 'Lists one page of the instances of a process manager, without their states',
    parameters: [
      after,
      { name: 'status', schema: { type: 'string', enum: ['running', 'ended'] } },
      {
        name: 'runStatus',
        description: 'Only for a workflow.',
        schema: { type: 'string', enum: [...runStatuses] },
      },
      {
        name: 'step',
        description: 'The step that the runs of a workflow are at.',
        schema: { type: 'string' },
      },
      { name: 'idleMs', description: 'The minimum time since the last step.', schema: positive },
      limit('The maximum number of instances, up to 1000. Defaults to 100.'),
      timeoutMs,
    ],
    answers: { 200: { json: 'InstanceList' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'processes.listInstances' },
  },
  'POST /v1/processes/:name/instances/:id/end': {
    id: 'endInstance',
    group: 'processes',
    right: 'operate',
    audited: ['reason', 'run'],
    summary: 'Ends an instance and cancels its timers, without compensation',
    parameters: [timeoutMs],
    body: { json: 'EndInstance' },
    answers: { 200: { json: 'InstanceEnd' } },
    errors: ['ENTITY_NOT_FOUND', 'SEQUENCE_CONFLICT'],
    call: { method: 'processes.endInstance', bodyArguments: ['reason'] },
  },
  'GET /v1/processes/:name/instances/:id/wait': {
    id: 'waitForEnd',
    group: 'processes',
    right: 'load',
    aboutOf: ({ name = '', id = '' }) => ({ type: `${processPrefix}${name}`, id }),
    summary: 'Waits until an instance has ended, and returns its last state',
    description: 'The permission is `load glyn.process.<name>/<id>`.',
    parameters: [
      { name: 'fromSequence', description: 'Ignores the ends before this step.', schema: positive },
      timeoutMs,
    ],
    answers: { 200: { json: 'FinishedInstance' } },
    errors: ['ENTITY_NOT_FOUND', 'TIMEOUT'],
    call: { method: 'processes.waitForEnd' },
  },
  'GET /v1/processes/:name/instances/count': {
    id: 'countInstances',
    group: 'processes',
    right: 'status',
    summary: 'Counts one page of the instances of a process manager by version, or all runs of a workflow',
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
    'Resends refused commands, and retries the stopped and failing runs of a workflow',
  ),
  'POST /v1/processes/:name/refused/drop': handleRefused(
    { method: 'processes.dropRefused', timeoutMs: 60_000 },
    'Permanently discards refused commands',
  ),
} satisfies Readonly<Record<string, Operation>>
