// The HTTP routes of the node itself: statistics, health checks, metrics, the dashboard and the OpenAPI document.
import { z } from 'zod'
import type { Operation } from './operation.ts'
import { named } from './schema-of.ts'
import { systemStats } from './status-schemas.ts'

export const nodeOperations = {
  'GET /v1/stats': {
    id: 'getStats',
    group: 'node',
    right: 'status',
    summary: 'Returns statistics of the store of this node, and counters since it started',
    answers: { 200: { json: systemStats } },
    call: { method: 'systemStats' },
  },
  'GET /healthz': {
    id: 'isAlive',
    group: 'node',
    right: 'open',
    summary: 'Liveness check: succeeds while the process responds',
    answers: { 200: { json: named('Alive', z.object({ status: z.literal('ok') })) } },
  },
  'GET /readyz': {
    id: 'isReady',
    group: 'node',
    right: 'open',
    summary: 'Readiness check: succeeds if this node should receive traffic',
    answers: { 200: { json: named('Ready', z.object({ status: z.literal('ready'), peerId: z.string() })) } },
  },
  'GET /metrics': {
    id: 'getMetrics',
    group: 'node',
    right: 'metrics',
    summary: 'Returns metrics in the Prometheus text format',
    answers: { 200: { text: 'text/plain' } },
  },
  'GET /': {
    id: 'getDashboard',
    group: 'node',
    right: 'open',
    summary: 'Returns the dashboard',
    answers: { 200: { text: 'text/html' } },
  },
  'GET /openapi.json': {
    id: 'getDocument',
    group: 'node',
    right: 'any',
    summary: 'Returns this OpenAPI document',
    answers: { 200: { json: named('Document', z.record(z.string(), z.unknown())) } },
  },
} satisfies Readonly<Record<string, Operation>>
