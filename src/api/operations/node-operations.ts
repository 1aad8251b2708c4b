// The HTTP routes of the node itself: statistics, health checks, metrics, the dashboard and the OpenAPI document.
import type { Operation } from './operation.ts'

export const nodeOperations = {
  'GET /v1/stats': {
    id: 'getStats',
    group: 'node',
    right: 'status',
    summary: 'Returns statistics of the store of this node, and counters since it started',
    answers: { 200: { json: 'SystemStats' } },
    call: { method: 'systemStats' },
  },
  'GET /healthz': {
    id: 'isAlive',
    group: 'node',
    right: 'open',
    summary: 'Liveness check: succeeds while the process responds',
    answers: { 200: { json: 'Alive' } },
  },
  'GET /readyz': {
    id: 'isReady',
    group: 'node',
    right: 'open',
    summary: 'Readiness check: succeeds if this node should receive traffic',
    answers: { 200: { json: 'Ready' } },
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
    answers: { 200: { json: 'Document' } },
  },
} satisfies Readonly<Record<string, Operation>>
