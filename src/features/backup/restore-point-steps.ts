// The part of a partition's leader in making a restore point. restore-points.ts has the coordinator, and explains why the result is consistent.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { ClosedPartition } from '../../aggregates/closed-partition.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'

/** A partition reopens automatically after this time. */
export const closedMsMax = 1000

/** The step `where` answers with positions, and the others with 0. */
export type Step = 'ready' | 'close' | 'where' | 'stayed' | 'open'

export interface StepRequest {
  readonly step: Step
  /** The id of the restore point. */
  readonly name: string
  readonly partitions: readonly number[]
}

export type StepAnswer = readonly (readonly [partition: number, index: number])[]

interface Closing {
  readonly name: string
  /** Undefined while the checkpoints of the reactions are being written. */
  closed: ClosedPartition | undefined
  readonly open: () => void
}

export interface StepNeeds {
  readonly clock: Clock
  readonly host: Pick<AggregateHost, 'close'>
  readonly reactions: Pick<Reactions, 'hold' | 'logPositions'>
  readonly engine: Pick<PartitionEngine, 'status'>
}

/** Returns a function that runs one step for some local partitions. */
export function createStepRunner({
  clock,
  host,
  reactions,
  engine,
}: StepNeeds): (request: StepRequest) => Promise<StepAnswer> {
  /** The local partitions that are closed or closing. */
  const closings = new Map<number, Closing>()

  function begin(partition: number, name: string): Closing {
    if (closings.has(partition))
      throw new GlynError('UNAVAILABLE', `partition ${partition} is closed for another restore point`)
    const resumeReactions = reactions.hold(partition)
    const closing: Closing = {
      name,
      closed: undefined,
      open() {
        if (closings.get(partition) !== closing) return
        closings.delete(partition)
        cancel()
        closing.closed?.open()
        resumeReactions()
      },
    }
    const cancel = clock.after(closedMsMax, closing.open)
    closings.set(partition, closing)
    return closing
  }

  function find(partition: number, name: string): Closing & { readonly closed: ClosedPartition } {
    const closing = closings.get(partition)
    if (closing?.name === name && closing.closed !== undefined) return { ...closing, closed: closing.closed }
    throw new GlynError(
      'UNAVAILABLE',
      `partition ${partition} was reopened before the restore point was complete`,
    )
  }

  const steps: Readonly<Record<Step, (partition: number, name: string) => Promise<number>>> = {
    async ready(partition) {
      if (engine.status(partition)?.canServe === true) return 0
      throw new GlynError('UNAVAILABLE', `partition ${partition} has another leader`)
    },
    async close(partition, name) {
      const closing = begin(partition, name)
      try {
        await reactions.logPositions(partition)
        if (closings.get(partition) !== closing)
          throw new GlynError('UNAVAILABLE', `partition ${partition} could not be closed in time`)
        closing.closed = host.close(partition)
        await closing.closed.settled()
        return 0
      } catch (error) {
        closing.open()
        throw error
      }
    },
    where: async (partition, name) => find(partition, name).closed.index(),
    async stayed(partition, name) {
      const { closed, open } = find(partition, name)
      await closed.confirm()
      open()
      return 0
    },
    async open(partition, name) {
      const closing = closings.get(partition)
      if (closing?.name === name) closing.open()
      return 0
    },
  }

  return async ({ step, name, partitions }) =>
    await Promise.all(partitions.map(async id => [id, await steps[step](id, name)] as const))
}
