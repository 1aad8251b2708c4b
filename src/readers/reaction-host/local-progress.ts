// Reports how far a process manager has received the events of a partition that this node leads, and what blocks it.
import type { LocalProgress, Obstacle } from '../process/process-progress.ts'
import { processKeys } from '../reactions/names.ts'
import type { HostedReactions } from './hosted-reactions.ts'
import type { PartitionReactions } from './partition-reactions.ts'

const fault = (text: string): Obstacle => ({ text, isFault: true })

export const createLocalProgress = (
  led: ReadonlyMap<number, PartitionReactions>,
  hosted: Pick<HostedReactions, 'hasProcess' | 'holds'>,
): LocalProgress => ({
  positionOf(process, partition, awaitedIndex) {
    const key = processKeys(process).in
    led.get(partition)?.cursor(key)?.awaitedThrough(awaitedIndex)
    return led.get(partition)?.positionOf(key)
  },
  obstacleOf(process, partition) {
    if (!hosted.hasProcess(process))
      return fault(`the leader of partition ${partition} has not loaded the process`)
    const input = led.get(partition)?.cursor(processKeys(process).in)
    const cursor = input?.status()
    if (hosted.holds.isHeld(process) || cursor?.waits?.version !== undefined) {
      const text = `the events of partition ${partition} wait for a leader with the active version of the process`
      return { text, isFault: false, isVersion: true }
    }
    if (cursor === undefined) return fault(`the process has not started on partition ${partition}`)
    if (cursor.pausedBy !== undefined) {
      const text = `the process is paused on partition ${partition}; repeat glyn-node processes resume`
      return { text, isFault: false }
    }
    if (cursor.state === 'running') {
      const text = `an event of partition ${partition} waits for an earlier event of its instance`
      return cursor.waits?.['earlier-event'] === undefined ? undefined : { text, isFault: false }
    }
    const [{ event = 'an event', message = cursor.lastError?.message } = {}] = input?.failing() ?? []
    return fault(`${event} of partition ${partition} fails: ${message}`)
  },
})
