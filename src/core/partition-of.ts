// Maps an aggregate to its partition. The mapping is part of the data format and must never change.
import type { AggregateKey } from './command.ts'
import { hash32 } from './hash.ts'

/** The controller's group. Data partitions are 1..partitions. */
export const controllerPartition = 0

/**
 * Returns the part of an id before its first slash (`course-7` for `course-7/seat-12`), or the whole id if it has none.
 */
export function groupOf(id: string): string {
  const end = id.indexOf('/')
  return end === -1 ? id : id.slice(0, end)
}

/** Returns a number in 1..partitions. All aggregates of a group share a partition, regardless of their types. */
export function partitionOf(aggregate: AggregateKey, partitions: number, isGrouped = false): number {
  const text = isGrouped ? `\u0000${groupOf(aggregate.id)}` : `${aggregate.type}\u0000${aggregate.id}`
  return 1 + (hash32(text) % partitions)
}
