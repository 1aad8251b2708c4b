// The HTTP routes for orphaned state of handlers and processes.
import { type Operation, timeoutMs } from './operation.ts'

const common = { group: 'cluster', parameters: [timeoutMs], errors: ['ENTITY_NOT_FOUND'] } as const

export const leftBehindOperations = {
  'GET /v1/left-behind': {
    ...common,
    id: 'getLeftBehind',
    right: 'status',
    summary: 'Lists the orphaned state of handlers and process managers whose files were removed',
    answers: { 200: { json: 'AllLeftBehind' } },
    call: { method: 'leftBehind.list' },
  },
  'DELETE /v1/left-behind/:kind/:name': {
    ...common,
    id: 'dropLeftBehind',
    right: 'operate',
    audited: [],
    summary:
      'Permanently discards orphaned state: the checkpoint, parked events, timers and refused commands',
    answers: { 200: { json: 'LeftBehind' } },
    call: { method: 'leftBehind.drop', timeoutMs: 60_000 },
  },
  'POST /v1/left-behind/:kind/:name/hand-over': {
    ...common,
    id: 'handOverLeftBehind',
    right: 'operate',
    audited: ['to'],
    summary: 'Transfers the remaining events to another handler, or the timers to another process manager',
    body: { json: 'HandOver' },
    answers: { 200: { json: 'LeftBehind' } },
    call: { method: 'leftBehind.handOver', timeoutMs: 60_000 },
  },
} satisfies Readonly<Record<string, Operation>>
