// Decides what a query with `order: 'cluster'` reads next (see `core/event-order.ts`). The query's partition
// checkpoints fully determine its position in the global order.
import { cutsPartition, type Reach } from '../../../core/event-order.ts'
import type { EventPage } from '../../../store/event-page.ts'
import { createEventTurns } from '../../../store/event-turns.ts'
import type { Batch } from './batch.ts'
import type { RunnerPartitions } from './runner-partitions.ts'

/** The maximum number of batches in one transaction. Each partition's turn in the global order is short. */
export const turnsMax = 256

export interface ClusterOrder {
  /**
   * Returns the next partition and the index up to which to read it. Returns undefined if there is no further cut yet,
   * if a partition has failed, or if the next entries have not reached this node. Rejects if `readCuts` does.
   */
  next(): Promise<Reach | undefined>
  /** Whether `next` found nothing because the query is waiting in the middle of a cut, or for the first cut. */
  readonly isEarly: boolean
  /** The checkpoint that the query will have once the gathered batches are handled. */
  positionOf(partition: number): number
  /** Returns this batch and the following ones, to be handled together. The caller must call `settle` afterwards. */
  gather(first: Batch): Promise<readonly Batch[]>
  /** Call this after all or some of the gathered batches were handled. */
  settle(batches: readonly Batch[]): void
  /** Discards the cached state, because the query's checkpoints have changed. */
  forget(): void
}

export function createClusterOrder(init: {
  /** The query's checkpoint in a partition. */
  positionOf(partition: number): number
  readonly partitions: () => Pick<RunnerPartitions, 'headOf' | 'isDue' | 'isBackingOff' | 'limitOf'>
  /** Reads the cuts after this index of partition 1. */
  readCuts(afterIndex: number): Promise<EventPage>
  read(reach: Reach, limit: number): Promise<Batch>
  /** The approximate maximum number of events to gather. */
  eventsMax(): number
}): ClusterOrder {
  const { partitions } = init
  const ahead = new Map<number, number>()
  let isEarly = false

  const positionOf = (partition: number): number => ahead.get(partition) ?? init.positionOf(partition)
  const turns = createEventTurns({
    positionOf,
    // Avoid a request to the host if the partition has no new entries.
    readCuts: async afterIndex =>
      partitions().headOf(cutsPartition) <= afterIndex
        ? { events: [], throughIndex: afterIndex }
        : await init.readCuts(afterIndex),
  })

  async function next(): Promise<Reach | undefined> {
    isEarly = true
    if (partitions().isBackingOff()) return undefined
    const reach = await turns.next()
    isEarly = reach !== undefined || positionOf(cutsPartition) === 0
    return reach !== undefined && partitions().isDue(reach[0]) ? reach : undefined
  }

  function forget(): void {
    ahead.clear()
    turns.forget()
  }

  return {
    next,
    get isEarly() {
      return isEarly
    },
    positionOf,
    async gather(first) {
      const batches: Batch[] = []
      let events = 0
      const take = (batch: Batch): void => {
        batches.push(batch)
        events += batch.events.length
        ahead.set(batch.partition, batch.throughIndex)
      }
      take(first)
      try {
        while (events < init.eventsMax() && batches.length < turnsMax) {
          const reach = await next()
          const limit = reach === undefined ? 0 : partitions().limitOf(reach[0])
          // A partition that is limited to one entry per batch gets its own transaction.
          if (reach === undefined || limit === 1) break
          take(await init.read(reach, limit))
        }
      } catch {
        // The batch that could not be read comes first next time, and its failure is reported then.
      }
      return batches
    },
    settle(batches) {
      ahead.clear()
      if (batches.some(({ partition, throughIndex }) => init.positionOf(partition) < throughIndex)) forget()
    },
    forget,
  }
}
