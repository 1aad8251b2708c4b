// What an operator does to a database that commits the log: `store status`, `store confirm-failover`, `store adopt` and
// `restore --store`.
export { type Adopted, type AdoptionPlan, adoptDatabase } from './adopt.ts'
export { confirmFailover, type DatabaseStatus, readDatabaseStatus } from './database-status.ts'
export type { Databases } from './databases.ts'
export { createMemoryLogAdmin } from './memory-log-admin.ts'
export { withDatabases } from './open-databases.ts'
export { createRowLogAdmin } from './row-log-admin.ts'
export { checkUploadTarget, uploadDirectory } from './upload.ts'
