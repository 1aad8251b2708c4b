// Runs a node on a store that all nodes share, such as PostgreSQL.
export { createResumeReactions } from './resume-reactions.ts'
export { checkShareable, checkStoreMode, type SharedStart, startShared } from './shared-start.ts'
export type { StoreGate } from './store-gate.ts'
