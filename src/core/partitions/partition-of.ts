// Maps an aggregate to its partition. The mapping is part of the data format and must never change.

import type { AggregateKey } from '../aggregate/command.ts'
import type { Grouping } from '../aggregate/grouping.ts'
import { GlynError } from '../errors.ts'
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
export function partitionOf(aggregate: AggregateKey, partitions: number, grouping: Grouping = false): number {
  if (grouping === false) return 1 + (hash32(`${aggregate.type}\u0000${aggregate.id}`) % partitions)
  return partitionOfGroup(grouping === true ? groupOf(aggregate.id) : grouping, partitions)
}

/** `group` is the name of a named group, or the start that the ids of a group share. */
export const partitionOfGroup = (group: string, partitions: number): number =>
  1 + (hash32(`\u0000${group}`) % partitions)

/**
 * Checks the partition that the caller computed. A caller that partitions differently would write where no reader
 * looks. Throws INVALID_ARGUMENT with the correct partition in its details.
 */
export function checkPartition(partition: number, aggregate: AggregateKey, right: number): void {
  if (partition === right) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `partition is ${partition} for ${aggregate.type} ${aggregate.id}; allowed: ${right}, the partition that the aggregate hashes to`,
    { details: { partition: right } },
  )
}
