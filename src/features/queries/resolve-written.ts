// Turns the session of a client into the positions that a query must reach, if it reads their aggregate types.
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import { anyType, parseWritten } from '../../api/commands/own-writes.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { type Grouping, groupingOf } from '../../core/aggregate/grouping.ts'
import type { Positions } from '../../core/history/position.ts'
import { lineageOf, placeToken } from '../../core/history/token-history.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { OwnWrite } from '../../readers/query/host/ask-queue.ts'

export interface ResolveWrittenNeeds {
  readonly partitions: number
  readonly state: () => ClusterState
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly feed: Pick<Feed, 'expect'>
}

/** Leaves out what a restore has lost, because that would never arrive. Throws INVALID_ARGUMENT for a malformed token. */
export function resolveWritten(needs: ResolveWrittenNeeds, written: string | undefined): readonly OwnWrite[] {
  if (written === undefined) return []
  const lineage = lineageOf(needs.state())
  return parseWritten(written).map(([type, token]) => {
    const placed = placeToken(token, lineage).positions
    const positions = [...placed].filter(([partition]) => partition >= 1 && partition <= needs.partitions)
    needs.feed.expect(positions)
    return { types: type === anyType ? null : typesWrittenWith(type, needs), positions }
  })
}

/** The positions of a token are writes of the caller, unlike those that `now` stands for. */
export const withToken = (
  written: readonly OwnWrite[],
  after: string | undefined,
  positions: Positions | undefined,
): readonly OwnWrite[] =>
  positions === undefined || after === 'now'
    ? written
    : [...written, { types: null, positions: [...positions], isToken: true }]

/** A command may also change the other aggregates of its group, which its outcome does not show. */
function typesWrittenWith(type: string, { aggregates, state }: ResolveWrittenNeeds): readonly string[] {
  const { groupedTypes = {}, groupNames: named = {} } = state().settings ?? {}
  // A node that only runs queries may lack the code of the aggregates.
  const groupOf = (one: string): Grouping => {
    const definition = aggregates.get(one)?.definition
    if (definition !== undefined) return groupingOf(definition)
    return Object.hasOwn(named, one) ? (named[one] ?? false) : groupedTypes[one] === true
  }
  const group = groupOf(type)
  if (group === false) return [type]
  const known = new Set([...aggregates.keys(), ...Object.keys(groupedTypes), ...Object.keys(named)])
  return [...known].filter(one => groupOf(one) === group)
}
