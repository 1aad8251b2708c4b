// Queries that run on some nodes only: their placement, and the forwarding of requests to them.

export type { CopyCall } from './forwarding.ts'
export { type PlacedQueriesHealthSources, queryCopiesCheck } from './health-checks.ts'
export { namesOf } from './list-queries.ts'
export { type PlacedQueries, type PlacedQueriesNeeds, startPlacedQueries } from './start-placed-queries.ts'
