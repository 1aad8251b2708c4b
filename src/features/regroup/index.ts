// Regrouping: rewrites a backup for other groups or another number of partitions, with the state of its readers.
export { createRegrouping, type Regrouping, type RegroupOptions, type RegroupReport } from './regroup.ts'
export { fileSpool, memorySpool } from './spool.ts'
