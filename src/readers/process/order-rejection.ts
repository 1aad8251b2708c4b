// Holds a rejection back until its instance has received every event that was stored before it.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Position } from '../../core/history/position.ts'
import { within } from '../../time/waiting.ts'
import type { Earlier } from '../reactions/causal-order/open-rows.ts'
import { Halted } from '../reactions/concurrent/lane-turn.ts'
import type { PerformContext, ReactionEnvironment } from '../reactions/reaction.ts'
import type { AnyProcess } from './define-process.ts'
import type { InstanceState } from './process-aggregate.ts'

const pollIntervalMs = 1000
/** Two full read windows may wait for each other. A rejection gives way after this time. */
const deadlockMs = 60_000

/**
 * `step` decided the command. Returns false if the instance's queue is full: the earlier events then wait for the queue,
 * which only the lane of this rejection can empty. The same holds for the queues of other instances while the windows of both
 * `in` and `out` are full. Throws `Halted` after a pause.
 */
export async function awaitEarlierEvents(
  { process, environment }: { readonly process: AnyProcess; readonly environment: ReactionEnvironment },
  step: StoredEvent,
  rejection: { readonly aggregate: AggregateKey; readonly position: Position | undefined },
  { halt, withoutSlot, isWindowFull }: Pick<PerformContext, 'halt' | 'withoutSlot' | 'isWindowFull'>,
): Promise<boolean> {
  const { laneOrder, all } = environment
  if (
    process.order === 'partition' ||
    laneOrder === undefined ||
    all === undefined ||
    withoutSlot === undefined
  )
    return true
  const { aggregateType: type, aggregateId: lane, partition } = step
  const id = { process: process.name, aggregateTypes: process.filter?.aggregateTypes, lane }
  const position = rejection.position ?? { partition: all.partitionOf(rejection.aggregate) }
  const search = laneOrder.ofRejection(id, position, halt)
  if (search === undefined) return true
  const sinceMs = environment.clock.now()
  const isDeadlocked = (): boolean =>
    environment.clock.now() - sinceMs >= deadlockMs &&
    isWindowFull?.() === true &&
    laneOrder.status(process.name).orderWait?.isFull === true
  let earlier = await withoutSlot('other-partitions', unlessQueueIsFull(search.first))
  while (earlier !== null && earlier !== 'full')
    earlier = await withoutSlot('earlier-event', unlessQueueIsFull(search.next(earlier)))
  return earlier === null

  /** The events that wait for the queue can stop their partition's cursor, and `finding` then never settles. */
  async function unlessQueueIsFull(finding: Promise<Earlier | null>): Promise<Earlier | null | 'full'> {
    for (;;) {
      const found = await within(environment.clock, pollIntervalMs, finding)
      if (halt.aborted) throw new Halted()
      if (found === null) return null
      const instance = await environment.load(partition, { type, id: lane })
      const queued = (instance?.state as InstanceState | undefined)?.waiting?.length ?? 0
      if (queued >= environment.backlogs.limits.queuedInputs) return 'full'
      // Within one partition, the search names no row, and only waits for the cursor to read that far.
      if ((found?.count ?? 0) === 0 && isDeadlocked()) return 'full'
      if (found !== undefined) return found
    }
  }
}
