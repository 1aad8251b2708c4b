// The messages with which a node asks a member to close a stamp. Members of different releases exchange them as JSON.
import type { ReplicaId } from '../../core/partitions/replica-id.ts'

export interface CloseRequest {
  readonly stamp: number
  /** The `reading` of the last answer that the caller has applied, or 0. */
  readonly base: number
  /** The stamp of the caller's last proposal. A member that sees no appends can start its own round from it. */
  readonly proposed: number
}

/** New values by partition. Null deletes a value. */
export type Changes<Value> = readonly (readonly [partition: number, value: Value | null])[]

export interface CloseAnswer {
  readonly id: ReplicaId
  /** A new stamp from the member's clock, which also identifies the answer. */
  readonly reading: number
  /** The answer to which the changes apply, or 0 if they list everything. */
  readonly base: number
  /** The requested stamp, or 0 if the member could not reserve it in time. */
  readonly stamp: number
  /** As in `Ends`. */
  readonly isOutdated: boolean
  readonly slow: readonly number[]
  readonly ends: Changes<number>
  /** The term of each replica of the member. */
  readonly terms: Changes<number>
  /** The voters of each partition that it leads. */
  readonly voters: Changes<readonly ReplicaId[]>
}

export function changesBetween<Value>(
  before: ReadonlyMap<number, Value> | undefined,
  after: ReadonlyMap<number, Value>,
): Changes<Value> {
  if (before === after) return []
  const changes: [number, Value | null][] = []
  for (const [partition, value] of after)
    if (before?.get(partition) !== value) changes.push([partition, value])
  for (const partition of before?.keys() ?? []) if (!after.has(partition)) changes.push([partition, null])
  return changes
}

/** Changes the map in place. */
export function applyChanges<Value>(
  changes: Changes<Value>,
  values = new Map<number, Value>(),
): Map<number, Value> {
  for (const [partition, value] of changes) {
    if (value === null) values.delete(partition)
    else values.set(partition, value)
  }
  return values
}
