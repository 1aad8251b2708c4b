// What reactions and consumers must know about `stop-writes`. `src/features/write-stop` describes the whole procedure.
import { writesStopped } from '../../core/errors.ts'
import type { ReactionEnvironment } from './reaction.ts'

interface InPartition {
  readonly environment: Pick<ReactionEnvironment, 'writeStageOf'>
  readonly partition: number
}

/** How often work that waits for `resume-writes` checks again. */
export const stopPollMs = 500

/** While it is true, no call starts, no lease is granted, and no failure counts, because the stop may be its cause. */
export const isHalted = ({ environment, partition }: InPartition): boolean =>
  (environment.writeStageOf?.(partition) ?? 'open') !== 'open'

/** While it is true, not even progress can be written. */
export const isSealed = ({ environment, partition }: InPartition): boolean =>
  environment.writeStageOf?.(partition) === 'sealed'

/** Guards an operator's request that changes memory before it writes. */
export function refuseIfHalted(scope: InPartition): void {
  if (isHalted(scope)) throw writesStopped()
}
