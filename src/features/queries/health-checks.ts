// Checks that every query on this node runs, keeps up with the log, and has no parked entries.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/health-check.ts'
import { describeReaderLag, entriesBehindMax, secondsBehindMax } from '../../api/reader-health.ts'
import { describeQueryStall } from '../../readers/query/host/version-status.ts'
import type { QueryStatus } from '../../readers/query/query.ts'

export interface QueryHealthSources {
  readonly queries: readonly QueryStatus[]
}

const checkQueryHealth = ({ queries }: QueryHealthSources): Finding[] => [
  ...queries.flatMap(query => findQueryProblem(query) ?? []),
  ...queries.flatMap(({ name, parked, held }) => {
    if (parked + held === 0) return []
    const behind = held === 0 ? '' : `, and ${held} are held back behind them`
    return [
      {
        id: `${name} parked`,
        what: `query ${name} has parked ${parked} entries that it failed at${behind}`,
        todo: `glyn-node queries parked ${name}; then retry or drop them`,
      },
    ]
  }),
]

function findQueryProblem(query: QueryStatus): Finding | null {
  const { name, state, lag, lagSeconds } = query
  const stall = describeQueryStall(query)
  if (stall !== null) return { id: name, ...stall }
  if (state === 'running' && lagSeconds > secondsBehindMax)
    return {
      id: name,
      what: `query ${name} is ${describeReaderLag(lagSeconds, lag)}`,
      todo: 'glyn-node queries shows its speed and its last error',
    }
  if (lag <= entriesBehindMax) return null
  return {
    id: name,
    what: `query ${name} is ${lag} entries behind`,
    todo: 'it catches up; if this grows, its handle is slower than the commands',
  }
}

export const queriesCheck: HealthCheck<QueryHealthSources> = {
  name: 'queries',
  holds: 'Each event reaches each query on every node',
  promisedIn: ['G4', 'G6', 'queries.md', 'pubsub.md'],
  kind: 'query',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkQueryHealth,
}
