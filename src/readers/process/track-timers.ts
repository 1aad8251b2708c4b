// Brings the pending timers of a partition in line with one step of an instance. Repeating a step has the same result,
// whichever of its changes a checkpoint already holds.
import type { StoredEvent } from '../../core/events/record.ts'
import type { LeadershipContext } from '../reaction-host/partition-reactions.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint/checkpoint-aggregate.ts'
import type { ChangedTimer, StoredTimer } from './instance-timers.ts'
import type { Reacted } from './process-aggregate.ts'
import type { ProcessContext } from './process-sends.ts'
import { readStep } from './process-waiting.ts'

type TrackingContext = Pick<ProcessContext, 'process' | 'environment'> &
  Pick<LeadershipContext, 'checkpointer' | 'timers'>

/** Returns a promise only for a step that renames timers, because their due times are in earlier steps. */
export function trackTimers(
  context: TrackingContext,
  row: StoredEvent,
  step: Reacted,
): Promise<void> | undefined {
  const { input, timers = [], cancelled = [], changed = [] } = step
  const renamed = changed.filter(({ from, name }) => from !== name)
  const gone = [
    ...(input.type === 'timer' ? [input.name] : []),
    ...cancelled,
    ...renamed.map(({ from }) => from),
  ]
  if (renamed.length > 0)
    return readRenamed(context, row, renamed).then(set => replace(context, row.aggregateId, gone, set))
  const set = timers.map(timer => pendingTimer(context, row, timer))
  replace(context, row.aggregateId, gone, set)
  return undefined
}

function replace(
  { process, timers, checkpointer }: TrackingContext,
  instance: string,
  gone: readonly string[],
  set: readonly PendingTimer[],
): void {
  for (const name of gone) {
    const key = timerKey({ process: process.name, instance, name })
    timers.gone(key)
    checkpointer.gone(key)
  }
  for (const timer of set) {
    timers.set(timer)
    checkpointer.set(timer)
  }
}

async function readRenamed(
  context: TrackingContext,
  row: StoredEvent,
  renamed: readonly ChangedTimer[],
): Promise<readonly PendingTimer[]> {
  const pending: PendingTimer[] = []
  for (const { name, setAs } of renamed) {
    if (setAs === undefined) continue
    const [setting] = await readStep(context, row, setAs.setBy)
    // Only the steps of an ended instance are removed, and it has no timers.
    if (setting === undefined) continue
    const timer = (JSON.parse(setting.data) as Reacted).timers?.find(one => one.name === setAs.name)
    if (timer !== undefined)
      pending.push({ ...pendingTimer(context, setting, timer), name, setAs: timer.name })
  }
  return pending
}

function pendingTimer(
  { process }: TrackingContext,
  { aggregateId: instance, sequence: setBy, timeMs }: StoredEvent,
  { name, delayMs, dated }: StoredTimer,
): PendingTimer {
  const timer = { process: process.name, instance, name, setBy, dueMs: timeMs + delayMs, delayMs }
  return dated === undefined ? timer : { ...timer, dated }
}
