// Tells the checks which aggregates one command can change together.

import type { AnyAggregate } from '../../core/aggregate.ts'
import type { AggregateKey } from '../../core/command.ts'
import { groupingOf } from '../../core/grouping.ts'
import { groupOf } from '../../core/partition-of.ts'

/** Returns the same string for all members of a group, and undefined for an ungrouped aggregate. */
export function groupKeyOf(
  aggregates: ReadonlyMap<string, AnyAggregate>,
  { type, id }: AggregateKey,
): string | undefined {
  const grouped = groupingOf(aggregates.get(type) ?? {})
  if (grouped === false) return undefined
  return typeof grouped === 'string' ? `name ${grouped}` : `prefix ${groupOf(id)}`
}
