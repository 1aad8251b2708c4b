// Tells the checks which aggregates one command can change together.

import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { groupingOf } from '../../../core/aggregate/grouping.ts'
import { groupOf } from '../../../core/partitions/partition-of.ts'

/** Returns the same string for all members of a group, and undefined for an ungrouped aggregate. */
export function groupKeyOf(
  aggregates: ReadonlyMap<string, AnyAggregate>,
  { type, id }: AggregateKey,
): string | undefined {
  const grouped = groupingOf(aggregates.get(type) ?? {})
  if (grouped === false) return undefined
  return typeof grouped === 'string' ? `name ${grouped}` : `prefix ${groupOf(id)}`
}
