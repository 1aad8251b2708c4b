// Recovery of a cluster that has permanently lost its quorum, from the data directories of the surviving nodes.
export { recover } from './recover.ts'
export { recoverDirectories } from './recover-directories.ts'
export { type GroupPlan, planRecovery, type RecoveryPlan } from './recovery-plan.ts'
