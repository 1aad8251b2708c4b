// Why a reaction is not done with its events. Operators see these reasons in `status`, the metrics and the dashboard.

/**
 * - `call`: a call of the user's code is in progress, or its result is being stored or sent.
 * - `backoff`: an event has failed, and waits for its next attempt.
 * - `parked-event`: the queue behind an instance's parked event is full, so its further events wait in the log.
 * - `giving-up`: an event's `giveUpAfter` has passed, and a last call may still be running on another node.
 * - `rate-limit`, `concurrency`: a call waits because of the option of that name.
 * - `paused`: an operator or a restore has paused the reaction.
 * - `other-partitions`: an input of a process manager waits until all partitions have read their earlier events.
 * - `earlier-event`: it waits until its instance has received an earlier event.
 * - `checkpoint`: the reaction's position must be stored before it continues.
 * - `version`: this node, or the leader of an instance, does not have the active version of the process manager.
 * - `retry-list`, `refused-list`: the list of waiting retries, or of refused commands, is full.
 */
export type WaitReason = (typeof waitReasons)[number]

/** The reasons that need an operator come first. */
export const waitReasons = [
  'paused',
  'version',
  'refused-list',
  'retry-list',
  'parked-event',
  'backoff',
  'giving-up',
  'checkpoint',
  'other-partitions',
  'earlier-event',
  'rate-limit',
  'concurrency',
  'call',
] as const

/**
 * The number of events that wait for each reason. The events behind them in their lanes are not counted. A reason that
 * stops the whole reaction, such as a pause, is present even if its number is 0.
 */
export type Waits = Readonly<Partial<Record<WaitReason, number>>>

export function sumWaits(all: Iterable<Waits | undefined>): Waits {
  const sum: Partial<Record<WaitReason, number>> = {}
  for (const waits of all)
    for (const [reason, count] of Object.entries(waits ?? {}) as [WaitReason, number][])
      sum[reason] = (sum[reason] ?? 0) + count
  return sum
}
