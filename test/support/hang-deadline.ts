// Seeds and drills end after their steps, however long a busy machine needs for them.

/** The only real deadline of a seed or a drill. It turns a hang into a failure, and is about twenty times their longest run. */
export const hangDeadlineMs = 1_800_000
