// Recovery of a cluster that has permanently lost its quorum, from the data directories of the surviving nodes.
export { recoverDirectories } from './recover-directories.ts'
export type { GroupPlan, RecoveryPlan } from './recovery-plan.ts'
