// The HTTP routes for orphaned state of handlers and processes.
import { z } from 'zod'
import type { LeftBehind } from './left-behind-api.ts'
import { type Operation, timeoutMs } from './operation.ts'
import { count, named, schemaOf } from './schema-of.ts'

const leftBehind = schemaOf<LeftBehind>()(
  'LeftBehind',
  z.object({
    kind: z.enum(['handler', 'process']),
    name: z.string().describe('Its first name.'),
    timers: count().describe('Of a process: they do not fire.'),
    parked: count().describe('Events that it has put aside.'),
  }),
)

const common = { group: 'cluster', parameters: [timeoutMs], errors: ['ENTITY_NOT_FOUND'] } as const

export const leftBehindOperations = {
  'GET /v1/left-behind': {
    ...common,
    id: 'getLeftBehind',
    right: 'status',
    summary: 'What handlers and processes have left whose files are gone',
    answers: { 200: { json: named('AllLeftBehind', z.array(leftBehind)) } },
    call: { method: 'leftBehind.list' },
  },
  'DELETE /v1/left-behind/:kind/:name': {
    ...common,
    id: 'dropLeftBehind',
    right: 'operate',
    audited: [],
    summary: 'Gives it up for ever: place, parked events, timers, refused commands',
    answers: { 200: { json: leftBehind } },
    call: { method: 'leftBehind.drop', timeoutMs: 60_000 },
  },
  'POST /v1/left-behind/:kind/:name/hand-over': {
    ...common,
    id: 'handOverLeftBehind',
    right: 'operate',
    audited: ['to'],
    summary: 'Another handler does what is left, or another process takes over timers',
    body: {
      json: named('HandOver', z.object({ to: z.string().min(1).describe('The name of the other one.') })),
    },
    answers: { 200: { json: leftBehind } },
    call: { method: 'leftBehind.handOver', timeoutMs: 60_000 },
  },
} satisfies Readonly<Record<string, Operation>>
