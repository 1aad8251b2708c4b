// Reports how far a process manager has received the events of a partition that this node leads, and what blocks it.
import type { Clock } from '../../core/clock.ts'
import type { LocalProgress, Obstacle } from '../process/process-progress.ts'
import { type Backlog, isStuck } from '../reactions/backlogs/backlog-status.ts'
import { processKeys } from '../reactions/names.ts'
import type { HostedReactions } from './hosted-reactions.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** An event of this age has a backlog before it, or fails. */
const oldMs = 1000
/** After `resume`, timers stop waiting for handlers that do not advance for this long, because a deadline must end a call that hangs. */
const stuckAfterMs = 30_000

const fault = (text: string): Obstacle => ({ text, isFault: true })

const describeStuck = ({ event, waitsFor, message }: Backlog, partition: number): string =>
  `${event} of partition ${partition} ${waitsFor === 'backoff' ? 'fails' : 'cannot be delivered'}: ${message}`

export function createLocalProgress(
  led: ReadonlyMap<number, PartitionReactions>,
  hosted: Pick<HostedReactions, 'hasProcess' | 'holds'>,
  clock: Pick<Clock, 'wallTime' | 'now'>,
): LocalProgress {
  const inputOf = (process: string, partition: number) =>
    led.get(partition)?.cursors?.get(processKeys(process).in)
  const positionsOf = (process: string, partition: number) =>
    led.get(partition)?.cursors?.instancePositionsOf(processKeys(process).in)
  let owed = { entries: 0, sinceMs: 0 }

  return {
    positionOf(process, partition, awaitedIndex) {
      inputOf(process, partition)?.awaitedThrough(awaitedIndex)
      return led.get(partition)?.cursors?.positionOf(processKeys(process).in)
    },
    owesCalls(partition) {
      const own = led.get(partition)?.cursors?.owedEntries() ?? 0
      if (own === 0 || own === Number.POSITIVE_INFINITY) return own > 0
      // The partitions of a node share the call slots, so progress in any of them counts.
      const entries = led.values().reduce((sum, one) => sum + (one.cursors?.owedEntries() ?? 0), 0)
      if (entries !== owed.entries) owed = { entries, sinceMs: clock.now() }
      return clock.now() - owed.sinceMs < stuckAfterMs
    },
    hasOldEvent(process, partition, index) {
      const sinceMs = inputOf(process, partition)?.waitingSinceMs() ?? Number.POSITIVE_INFINITY
      return clock.wallTime() - sinceMs >= oldMs && (positionsOf(process, partition)?.others ?? 0) >= index
    },
    instancesOf(process, partition) {
      const positions = positionsOf(process, partition)
      if (positions === undefined) return undefined
      const stuck = inputOf(process, partition)?.status().backlogs?.filter(isStuck) ?? []
      return { ...positions, obstacles: stuck.map(one => [one.id, fault(describeStuck(one, partition))]) }
    },
    obstacleOf(process, partition, instance) {
      if (!hosted.hasProcess(process))
        return fault(`the leader of partition ${partition} has not loaded the process`)
      const cursor = inputOf(process, partition)?.status()
      if (hosted.holds.isHeld(process) || cursor?.waits?.version !== undefined) {
        const text = `the events of partition ${partition} wait for a leader with the active version of the process`
        return { text, isFault: false, isVersion: true }
      }
      if (cursor === undefined) return fault(`the process has not started on partition ${partition}`)
      if (cursor.pausedBy !== undefined) {
        const text = `the process is paused on partition ${partition}; repeat glyn-node processes pause or glyn-node processes resume`
        return { text, isFault: false }
      }
      const { backlogs = [], lastError } = cursor
      const oldest = instance === undefined ? backlogs.find(one => one.blocks === 'partition') : undefined
      if (oldest !== undefined) {
        const first = isStuck(oldest) ? `, and ${describeStuck(oldest, partition)}` : ''
        const text = `partition ${partition} has too many unfinished events to read further ones. The oldest belongs to ${oldest.kind} ${oldest.id}${first}`
        return { text, isFault: isStuck(oldest), isFull: true }
      }
      const isRelevant = (one: Backlog): boolean =>
        instance === undefined || one.kind !== 'instance' || one.id === instance
      const stuck = backlogs.find(one => isStuck(one) && isRelevant(one))
      if (stuck !== undefined) return fault(describeStuck(stuck, partition))
      // A released event is outside the read window.
      if (cursor.state !== 'running' && backlogs.length === 0)
        return fault(`an event of partition ${partition} fails: ${lastError?.message}`)
      const text = `an event of partition ${partition} waits for an earlier event of its instance`
      return cursor.waits?.['earlier-event'] === undefined ? undefined : { text, isFault: false }
    },
  }
}
