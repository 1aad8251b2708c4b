// The errors of an instance that concern versions. They reach the sender as AGGREGATE_FAILED, possibly from another
// node.
import { faultOf, withFault } from '../../core/failures/faults.ts'

/** Returns the error of a node that must not decide. `why` names the versions. */
export const wrongVersion = (why: string): Error =>
  withFault(new Error(`the instance waits for another version of the code: ${why}`), 'version')

/** Whether {@link wrongVersion} caused the error. The input is then retried rather than parked. */
export const waitsForVersion = (error: Error): boolean => faultOf(error) === 'version'

/** Returns the error of an instance that cannot be migrated, or whose state does not match the schema. */
export const instanceMisfit = (why: string): Error =>
  withFault(new Error(`the stored instance does not fit the code: ${why}`), 'misfit')

/** Whether {@link instanceMisfit} caused the error. The input is not at fault then, so it must not be given up. */
export const isInstanceMisfit = (error: Error): boolean => faultOf(error) === 'misfit'
