// Turns `ends` and `carry` of aggregates, and `keepFor` of processes, into retention rules: which events to find, and
// what to do when they expire.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isSystemType, type Removed, removedEventType } from '../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { RecordedEvent, StoredEvent } from '../../core/events/record.ts'
import { readableWithoutKey } from '../../core/events/sealed-data.ts'
import { currentTypes } from '../../core/events/upcast.ts'
import { durationMs } from '../../core/text/delay.ts'
import { instanceType, type Reacted, reactedType } from '../../readers/process/process-aggregate.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { LocalStore } from '../../store/store.ts'
import {
  endAggregates,
  endInstances,
  type RetentionAction,
  type RetentionActionNeeds,
  releaseEvents,
  reportFormerEnds,
} from './retention-actions.ts'

/**
 * The default retention time of ended process instances, on nodes that compress events and so reclaim the disk space.
 */
const instancesKeptFor = '30d'

export interface RetentionRule {
  /** Identifies the rule's progress in each partition. A new key restarts both the scan and `keepFor`. */
  readonly key: string
  /** The events' owner as shown to operators, such as `order` or `process payment`. */
  readonly owner: string
  /** Null if another rule writes the matching events, which are then processed in the next round. */
  readonly keepMs: number | null
  readonly filter: EventFilter
  matches(event: StoredEvent): boolean
  readonly act: RetentionAction
}

export interface RetentionRulesNeeds extends RetentionActionNeeds {
  readonly reactions: Pick<Reactions, 'ending' | 'logPositions'>
  readonly aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>
  /** True if this node compresses old events. */
  readonly compresses: boolean
  readonly eventKinds: LocalStore['eventKinds']
}

/** The events for which a rule waits. */
export interface RuleTarget {
  readonly type: string
  matches(event: RecordedEvent): boolean
  /** Without the type's code, any of its events may be an end under a former name. */
  readonly mayMatchOthers: boolean
}

/** Reads the key of a rule below. */
export function targetOfRule(key: string, aggregates: readonly AnyAggregate[]): RuleTarget {
  const [, kind, type = '', ends = ''] = /^([^/]*)\/([^/]*)\/?(.*)$/s.exec(key) ?? []
  const definition = aggregates.find(one => one.type === type)
  const matches = (event: RecordedEvent): boolean => {
    if (kind !== 'ends')
      return event.type === removedEventType && (JSON.parse(event.data) as Removed).reason === kind
    if (isSystemType(type)) return isLastStep(event)
    const names = definition === undefined ? [event.type] : currentTypes(definition, event.type)
    return names.some(now => `,${ends},`.includes(`,${now},`))
  }
  return { type, matches, mayMatchOthers: kind === 'ends' && !isSystemType(type) && definition === undefined }
}

const isLastStep = ({ type, data }: RecordedEvent): boolean =>
  type === reactedType && (JSON.parse(readableWithoutKey(data)) as Reacted).ended === true

/** Returns a function that lists the rules of the currently loaded code. */
export function createRetentionRules(needs: RetentionRulesNeeds): () => readonly RetentionRule[] {
  const { aggregates, reactions } = needs

  const release = (
    { type, owner }: { readonly type: string; readonly owner: string },
    reason: NonNullable<Removed['reason']>,
    keepMs: number | null,
  ): RetentionRule => ({
    key: `${reason}/${type}`,
    owner,
    keepMs,
    act: releaseEvents(needs),
    filter: { aggregateTypes: [type], eventTypes: [removedEventType] },
    matches: event =>
      event.type === removedEventType && (JSON.parse(event.data) as Removed).reason === reason,
  })

  /** The release rule runs first, because no reader has seen a tombstone that was written in the same round. */
  function rulesOfType(definition: AnyAggregate): readonly RetentionRule[] {
    const { type, ends, carry } = definition
    const own = { type, owner: type }
    const carried = carry === undefined ? [] : [release(own, 'carried', durationMs(carry.keepFor))]
    if (ends === undefined) return carried
    const end: RetentionRule = {
      key: `ends/${type}/${ends.events.toSorted().join()}`,
      owner: type,
      keepMs: durationMs(ends.keepFor),
      filter: { aggregateTypes: [type] },
      matches: event => currentTypes(definition, event.type).some(now => ends.events.includes(now)),
      act: endAggregates(needs, definition),
    }
    return [...carried, release(own, 'ended', null), end]
  }

  function rulesOfProcess(process: ReturnType<typeof reactions.ending>[number]): readonly RetentionRule[] {
    const { name, formerly, keepFor = needs.compresses ? instancesKeptFor : 'forever' } = process
    if (keepFor === 'forever') return []
    const own = { type: instanceType(formerly), owner: `process ${name}` }
    const end: RetentionRule = {
      key: `ends/${own.type}`,
      owner: own.owner,
      keepMs: durationMs(keepFor),
      filter: { aggregateTypes: [own.type] },
      matches: isLastStep,
      act: endInstances(needs),
    }
    return [release(own, 'ended', null), end]
  }

  /** These rules resume from the progress of the former release rule. */
  function rulesOfFormerEnds(): readonly RetentionRule[] {
    const types = needs.eventKinds(removedEventType).map(({ aggregateType }) => aggregateType)
    return [...new Set(types)]
      .filter(type => !isSystemType(type) && aggregates.get(type)?.definition.ends === undefined)
      .map(type => ({ ...release({ type, owner: type }, 'ended', null), act: reportFormerEnds(needs) }))
  }

  return () => [
    ...rulesOfFormerEnds(),
    ...[...aggregates.values()].flatMap(({ definition }) => rulesOfType(definition)),
    ...reactions.ending().flatMap(rulesOfProcess),
  ]
}
