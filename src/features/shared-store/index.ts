// Runs a node on a store that all nodes share, such as PostgreSQL.

export { checkShareable, checkStoreMode } from './check-shared-store.ts'
export { type SharedStoreHealthSources, sharedStoreCheck } from './health-checks.ts'
export { createResumeReactions } from './resume-reactions.ts'
export { type SharedStart, startShared } from './shared-start.ts'
export type { StoreGate } from './store-gate.ts'
