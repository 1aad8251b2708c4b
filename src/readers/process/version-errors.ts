// The errors of an instance that concern versions. They reach the sender as AGGREGATE_FAILED, possibly from another
// node, so they are recognised by their text.

const waitsText = 'waits for another version'
const misfitText = 'the stored instance does not fit the code'

/** Returns the error of a node that must not decide. `why` names the versions. */
export const wrongVersion = (why: string): Error => new Error(`the instance ${waitsText} of the code: ${why}`)

/** Whether {@link wrongVersion} caused the error. The input is then retried rather than parked. */
export const waitsForVersion = ({ message }: Error): boolean => message.includes(waitsText)

/** Returns the error of an instance that cannot be migrated, or whose state does not match the schema. */
export const instanceMisfit = (why: string): Error => new Error(`${misfitText}: ${why}`)

/** Whether {@link instanceMisfit} caused the error. The input is not at fault then, so it must not be given up. */
export const isInstanceMisfit = ({ message }: Error): boolean => message.includes(misfitText)
