// Recovery of a cluster that has permanently lost its quorum, from the data directories of the surviving nodes.
export type { ArchiveComparison } from './compare-archive.ts'
export { recover } from './recover.ts'
export { type RecoveryProposal, recoverDirectories } from './recover-directories.ts'
export { type GroupPlan, planRecovery, type RecoveryPlan } from './recovery-plan.ts'
