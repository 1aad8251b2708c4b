// The layout of the new cluster: its number of partitions, and the group of each aggregate type.
import { type ClusterSettings, recordedGrouping } from '../../cluster/cluster-state.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { type Grouping, groupingOf } from '../../core/aggregate/grouping.ts'
import { GlynError } from '../../core/errors.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'

export interface Layout {
  /** Defaults to the backup's number. */
  readonly partitions?: number | undefined
  /** Each type gets the group that it declares. A type without code keeps its record. */
  readonly aggregates: readonly AnyAggregate[]
}

export interface ChangedGroup {
  readonly type: string
  readonly from: Grouping
  readonly to: Grouping
}

/** The list of cuts is dropped, because it names old positions. */
export function settingsFor(before: ClusterSettings, { partitions, aggregates }: Layout): ClusterSettings {
  const { groupedTypes, groupNames, cuts: _, ...rest } = before
  const all = new Map<string, Grouping>([
    ...Object.entries({ ...groupedTypes, ...groupNames }),
    ...aggregates.map(one => [one.type, groupingOf(one)] as const),
  ])
  const byId = [...all].filter((one): one is [string, true] => one[1] === true)
  const named = [...all].filter((one): one is [string, string] => typeof one[1] === 'string')
  return {
    ...rest,
    partitions: partitions ?? before.partitions,
    ...(byId.length > 0 && { groupedTypes: Object.fromEntries(byId) }),
    ...(named.length > 0 && { groupNames: Object.fromEntries(named) }),
  }
}

export const changedGroups = (before: ClusterSettings, { aggregates }: Layout): readonly ChangedGroup[] =>
  aggregates
    .map(one => ({ type: one.type, from: recordedGrouping(before, one.type) ?? false, to: groupingOf(one) }))
    .filter(({ from, to }) => from !== to)

export const locate = (settings: ClusterSettings, aggregate: AggregateKey): number =>
  partitionOf(aggregate, settings.partitions, recordedGrouping(settings, aggregate.type))

export const partitionsOf = ({ partitions }: Pick<ClusterSettings, 'partitions'>): readonly number[] =>
  Array.from({ length: partitions }, (_, at) => at + 1)

export const cannotRegroup = (why: string, todo: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `this backup cannot be regrouped, because ${why}. ${todo}`)
