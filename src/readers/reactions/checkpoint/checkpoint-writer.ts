import { ownIdPrefix } from '../../../core/aggregate/system-types.ts'
import { isWriteStop } from '../../../core/errors.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import { pause } from '../../../time/waiting.ts'
import { retryDelayMs } from '../../blame.ts'
import type { ReactionEnvironment } from '../reaction.ts'
import { stopPollMs } from '../write-stop.ts'
import {
  applyChange,
  beginningOf,
  type Checkpoint,
  type CheckpointChange,
  changesOf,
  checkpointPartKey,
} from './checkpoint-aggregate.ts'

/** The number of timer changes that fit into one event. A single step may cancel more timers than that. */
export const timerChangesMax = 400
/**
 * The number of entries in a part, which bounds what a new leader reads. A part begins with all timers, so with many
 * timers it gets more entries. Timers are then rewritten no more often than new ones are set.
 */
const checkpointsPerPartMax = 500
const timersPerCheckpoint = 100

/** The checkpoint as the previous leader left it. */
export interface KnownCheckpoint {
  readonly state: Checkpoint
  /** The last complete part, and its number of entries. */
  readonly part: number
  readonly sequence: number
  /** The last part that has begun. It is greater than `part` if a leader left it unfinished. */
  readonly lastPart: number
}

export interface CheckpointWriterInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  /** Makes this leadership's checkpoint ids unique. */
  readonly term: number
  /** Its state is updated in place with every change that is written. */
  readonly known: KnownCheckpoint
  readonly signal: AbortSignal
}

export interface CheckpointWriter {
  /** Resolves when the whole change is in the log, or the leadership has ended. Calls must not overlap. */
  write(change: CheckpointChange): Promise<void>
  /** Makes the next write begin a new part, which is the only way to remove a position from the log. */
  requireNewPart(): void
  needsNewPart(): boolean
}

/** Repeats a write or a read of a checkpoint until it succeeds. Returns undefined if the leadership ends first. */
export async function retryCheckpoint<Result>(
  { environment: { clock, log }, partition, signal }: Omit<CheckpointWriterInit, 'term' | 'known'>,
  step: () => Promise<Result>,
  verb: 'written' | 'read' = 'written',
): Promise<Result | undefined> {
  for (let attempt = 1; !signal.aborted; attempt += 1) {
    try {
      return await step()
    } catch (error) {
      if (signal.aborted) break
      if (isWriteStop(error)) attempt = 0
      const text = `reactions: a checkpoint of partition ${partition} was not ${verb}: ${String(error)}`
      if (attempt > 3)
        throttledLog(log, clock, `checkpoint: ${String(error)}`).warn({ partition, attempt }, text)
      await pause(clock, attempt === 0 ? stopPollMs : retryDelayMs(attempt), signal)
    }
  }
  return undefined
}

export function createCheckpointWriter(init: CheckpointWriterInit): CheckpointWriter {
  const { environment, partition } = init
  const { state } = init.known
  const perPartMax = environment.checkpointsPerPartMax ?? checkpointsPerPartMax
  let { part, sequence, lastPart } = init.known
  let written = 0
  let needsNewPart = false

  async function propose(change: CheckpointChange): Promise<void> {
    written += 1
    const envelope = {
      aggregate: checkpointPartKey(partition, part),
      command: { type: 'Checkpoint', data: change },
      commandId: `${ownIdPrefix}checkpoint/${partition}/${init.term}.${written}`,
      metadata: {},
    }
    await retryCheckpoint(init, () => environment.execute(partition, envelope))
  }

  return {
    async write(change) {
      applyChange(state, change)
      const isNewPart = needsNewPart || sequence >= perPartMax + state.timers.size / timersPerCheckpoint
      needsNewPart = false
      if (isNewPart) {
        lastPart += 1
        part = lastPart
        sequence = 0
      }
      for (const one of isNewPart
        ? beginningOf(state, timerChangesMax)
        : changesOf(change, timerChangesMax)) {
        sequence += 1
        await propose(one)
      }
    },
    requireNewPart() {
      needsNewPart = true
    },
    needsNewPart: () => needsNewPart,
  }
}
