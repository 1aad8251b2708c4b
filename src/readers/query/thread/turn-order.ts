// Decides what a query with `order: 'partition'` handles next. The partitions take turns, and none waits for another.
import { type Batch, firstCommandOf } from './batch.ts'
import type { BatchOrder } from './batch-order.ts'
import type { ReadModel } from './read-model/read-model.ts'
import type { RoutedPages } from './routed-pages.ts'
import type { RunnerPartitions } from './runner-partitions.ts'
import { type RunnerReads, unreadable } from './runner-reads.ts'

export interface TurnOrderInit {
  readonly batchEventsMax: number
  readonly partitions: RunnerPartitions
  readonly reads: Pick<RunnerReads, 'read' | 'readRouted'>
  readonly routed: Pick<RoutedPages, 'partitions'>
  /** Must make the partition back off. */
  onUnreadable(partition: number, error: unknown): void
  /** Called if `gather` returns nothing, although other partitions may be due. */
  onDue(): void
}

/** A step is the batch of one partition. */
const stepsMax = 256

export function createTurnOrder(init: TurnOrderInit): BatchOrder {
  const { partitions, reads } = init

  async function read(model: ReadModel, partition: number): Promise<Batch | undefined> {
    try {
      return await reads.read(partition, {
        afterIndex: model.positions.get(partition) ?? 0,
        readable: partitions.readableOf(partition),
        head: partitions.headOf(partition),
        limit: partitions.limitOf(partition),
      })
    } catch (cause) {
      init.onUnreadable(partition, unreadable(partition, cause))
      init.onDue()
      return undefined
    }
  }

  /** Adds the routed batches of the other partitions, except those that must be handled alone. */
  function withRouted(model: ReadModel, first: Batch): readonly Batch[] {
    const batches = [first]
    let room = init.batchEventsMax - first.events.length
    for (const partition of init.routed.partitions()) {
      if (partition === first.partition) continue
      const limit = Math.min(room, partitions.limitOf(partition))
      const afterIndex = model.positions.get(partition) ?? 0
      const head = partitions.headOf(partition)
      const batch = limit > 1 ? reads.readRouted(partition, { afterIndex, head, limit }) : undefined
      if (batch === undefined) continue
      batches.push(batch)
      room -= batch.events.length
    }
    return batches
  }

  return {
    async gather(model, { isStep }) {
      const partition = partitions.next()
      const first = partition === undefined ? undefined : await read(model, partition)
      if (first === undefined) return []
      // The host may have asked to park an entry during the read.
      if (partitions.limitOf(first.partition) === 1) return [firstCommandOf(first)]
      return isStep ? [first] : withRouted(model, first)
    },
    stepsMax,
    isEarly: false,
    leftOut: () => [],
    hasWaited() {},
    waitForRetry() {},
    waitForEvent() {},
    forget() {},
    close() {},
  }
}
