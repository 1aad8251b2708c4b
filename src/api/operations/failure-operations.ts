// The HTTP routes of failures.
import { limit, type Operation, timeoutMs } from './operation.ts'

const handling = (
  method: 'failures.retry' | 'failures.park' | 'failures.drop',
  docs: Pick<Operation, 'id' | 'summary' | 'audited'>,
): Operation => ({
  ...docs,
  group: 'cluster',
  right: 'operate',
  parameters: [timeoutMs],
  body: { json: 'FailureSelection' },
  answers: { 200: { json: 'FailureOutcome' } },
  errors: ['ENTITY_NOT_FOUND'],
  call: { method, timeoutMs: 60_000 },
})

export const failureOperations = {
  'GET /v1/failures': {
    id: 'getFailures',
    group: 'cluster',
    right: 'status',
    summary:
      'Lists the failing and parked items of queries, handlers, process managers and consumers on all nodes',
    parameters: [limit('The maximum number of failures per reader. Defaults to 100.'), timeoutMs],
    answers: { 200: { json: 'Failures' } },
    call: { method: 'failures.list' },
  },
  'POST /v1/failures/retry': handling('failures.retry', {
    id: 'retryFailures',
    summary: 'Retries failures at once on every affected node',
  }),
  'POST /v1/failures/park': handling('failures.park', {
    id: 'parkFailures',
    summary: 'Parks failing items, so that later items can proceed',
    audited: ['kind', 'name', 'of', 'all'],
  }),
  'POST /v1/failures/drop': handling('failures.drop', {
    id: 'dropFailures',
    summary: 'Permanently discards parked items on every affected node',
    audited: ['kind', 'name', 'of', 'all'],
  }),
} satisfies Readonly<Record<string, Operation>>
