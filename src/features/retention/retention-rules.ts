// Turns `ends` and `carry` of aggregates, and `keepFor` of processes, into retention rules: which events to find, and
// what to do when they expire.
//
// Events are removed in two steps. First the tombstone `glyn.Removed` is appended to the aggregate: immediately if its
// state was carried forward, or after `keepFor` if it has ended. When all readers have passed the tombstone,
// `glyn.Released` lets the replicas remove the events. No backup, export or archive therefore has a hole without a
// tombstone.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { durationMs } from '../../core/delay.ts'
import type { EventFilter } from '../../core/event-filter.ts'
import type { StoredEvent } from '../../core/record.ts'
import {
  forgottenEventType,
  isLossEvent,
  isSystemType,
  ownIdPrefix,
  processPrefix,
  type Released,
  type Removed,
  releasedEventType,
  removedEventType,
} from '../../core/system-types.ts'
import { currentTypes, upcastEvent } from '../../core/upcast.ts'
import { keyOf } from '../../readers/dead-letters/parked-events.ts'
import {
  type InstanceState,
  instanceType,
  type Reacted,
  reactedType,
} from '../../readers/process/process-aggregate.ts'
import type { Reactions } from '../../readers/reactions/reactions.ts'
import { type LastEvent, readsType } from '../../readers/reader.ts'
import type { EventKind } from '../../store/store.ts'
import { type Blocker, describeLoadFailure, groupByText } from './blocker.ts'
import { markRemoved } from './delete-aggregate.ts'
import type { BlockerFinder } from './find-blockers.ts'
import type { MemberAnswers } from './member-reports.ts'
import type { RemovalMarks } from './removal-marks.ts'
import { retentionKey } from './retention-aggregate.ts'

/**
 * The default retention time of ended process instances, on nodes that compress events and so reclaim the disk space.
 */
const instancesKeptFor = '30d'
/** This is more events than one command can emit. */
const lastEventsMax = 2000

/** An expired event whose removal is blocked. */
export interface BlockedEvent {
  readonly event: StoredEvent
  /** If empty, the event is retried without being reported. */
  readonly by: readonly Blocker[]
}

export interface RetentionRule {
  /** Identifies the rule's progress in each partition. A new key restarts both the scan and `keepFor`. */
  readonly key: string
  /** The events' owner as shown to operators, such as `order` or `process payment`. */
  readonly owner: string
  /** Null if another rule writes the matching events, which are then processed in the next round. */
  readonly keepMs: number | null
  readonly filter: EventFilter
  matches(event: StoredEvent): boolean
  /**
   * Processes expired events of one partition, in order, and returns the blocked ones. Throws like any call to a
   * leader.
   */
  act(partition: number, events: readonly StoredEvent[]): Promise<readonly BlockedEvent[]>
}

export interface RetentionRulesNeeds {
  readonly host: Pick<AggregateHost, 'load' | 'loadEvents' | 'execute' | 'head'>
  readonly reactions: Pick<Reactions, 'ending' | 'logPositions'>
  readonly removalMarks: Pick<RemovalMarks, 'notify'>
  readonly blockerFinder: BlockerFinder
  readonly aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>
  /** True if this node compresses old events. */
  readonly compresses: boolean
  readonly eventKinds: () => readonly EventKind[]
}

/** Finds the last event of an ended aggregate. Returns null if the aggregate has continued or was already processed. */
type FindEnd = (end: StoredEvent) => Promise<(LastEvent & { readonly sequence: number }) | null>

/**
 * Whether an event ends its aggregate. The parts of a split event depend on its data, so a forgotten event counts as an
 * end only if every possible part would. Throws AGGREGATE_FAILED.
 */
function isEnd(definition: AnyAggregate, storedType: string, { type, version, data }: StoredEvent): boolean {
  const ends = (now: string): boolean => definition.ends?.events.includes(now) === true
  if (type === forgottenEventType) return currentTypes(definition, storedType).every(ends)
  if (ends(type)) return true
  return upcastEvent(definition, { type, version, data: JSON.parse(data) as unknown }).some(part =>
    ends(part.type),
  )
}

/** Returns a function that lists the rules of the currently loaded code. */
export function createRetentionRules(needs: RetentionRulesNeeds): () => readonly RetentionRule[] {
  const { blockerFinder, aggregates, host, reactions, removalMarks } = needs

  /** While a query needs these events, all of them stay and no other check runs. */
  const unlessNeeded =
    (
      act: (
        partition: number,
        events: readonly StoredEvent[],
        answers: MemberAnswers,
      ) => Promise<readonly BlockedEvent[]>,
    ): RetentionRule['act'] =>
    async (partition, events) => {
      const type = events[0]?.aggregateType
      if (type === undefined) return []
      const answers = await blockerFinder.ask(partition, { aggregates: events.map(keyOf) })
      const needing = answers.flatMap(({ node, answer }) =>
        (typeof answer === 'string' || type.startsWith(processPrefix) ? [] : answer.queries)
          .filter(({ needsEnded, filter }) => needsEnded && readsType(filter, { type }))
          .map(({ name }) => ({ node, name })),
      )
      if (needing.length === 0) return await act(partition, events, answers)
      // This node reports its own queries anyway. Another node may lack the aggregate's file and not know about `ends`.
      const own = new Set(needing.flatMap(({ node, name }) => (node === blockerFinder.ownName() ? name : [])))
      const lines = needing.flatMap(({ node, name }) =>
        own.has(name)
          ? []
          : {
              node,
              text: `query ${name} needs them when it is built again, until it says needsEnded: false`,
            },
      )
      const by = groupByText(lines)
      return events.map(event => ({ event, by }))
    }

  async function lastOfAggregate(definition: AnyAggregate, end: StoredEvent): ReturnType<FindEnd> {
    const { partition, index, sequence } = end
    const aggregate = keyOf(end)
    const rest = await host.loadEvents(partition, aggregate, { fromSequence: sequence, limit: lastEventsMax })
    const [opened, last] = [rest[0], rest.at(-1)]
    const isOver = rest.every(
      event => event.index === index || event.type === forgottenEventType || isLossEvent(event.type),
    )
    return opened === undefined || last === undefined || !isOver || !isEnd(definition, end.type, opened)
      ? null
      : { aggregate, partition, index: last.index, sequence: last.sequence }
  }

  /** Steps may follow the end, for example for a command that did not fit on the list. */
  const lastOfInstance: FindEnd = async end => {
    const { partition } = end
    const aggregate = keyOf(end)
    const { state, sequence } = await host.load(partition, aggregate)
    const { ended, waiting = [] } = state as InstanceState
    if (!ended || waiting.length > 0) return null
    const [last] = await host.loadEvents(partition, aggregate, { fromSequence: sequence, limit: 1 })
    return last === undefined ? null : { aggregate, partition, index: last.index, sequence }
  }

  const endAction = (findEnd: FindEnd): RetentionRule['act'] =>
    unlessNeeded(async (_, events, answers) => {
      const blocked: BlockedEvent[] = []
      const orBlocked = <Result>(event: StoredEvent, action: Promise<Result>): Promise<Result | null> =>
        action.catch((error: unknown) => {
          blocked.push({ event, by: [{ text: describeLoadFailure(keyOf(event), error), nodes: [] }] })
          return null
        })
      const found = await Promise.all(
        events.map(async event => ({ event, last: await orBlocked(event, findEnd(event)) })),
      )
      const ended = found.flatMap(({ event, last }) => (last === null ? [] : { event, last }))
      const blockers = await blockerFinder.findBlockers(
        ended.map(({ last }) => last),
        { answers, purpose: 'end' },
      )
      await Promise.all(
        ended.map(async ({ event, last }, at) => {
          const by = blockers[at] ?? []
          const isDone =
            by.length === 0 && (await orBlocked(event, markRemoved(host, last, { reason: 'ended' })))
          if (isDone === false) blocked.push({ event, by })
        }),
      )
      return blocked.sort((a, b) => a.event.index - b.event.index)
    })

  const releaseAction = unlessNeeded(async (partition, events, answers) => {
    const lasts = events.map(event => ({ aggregate: keyOf(event), partition, index: event.index }))
    const blockers = await blockerFinder.findBlockers(lasts, { answers, purpose: 'release' })
    const all = events.map((event, at) => ({ event, by: blockers[at] ?? [] }))
    const free = all.flatMap(({ event, by }) => (by.length === 0 ? event : []))
    const [first] = free
    if (first !== undefined) {
      // Checkpoint first, so that the next leader does not need a removed step to learn that a timer is gone.
      if (first.aggregateType.startsWith(processPrefix)) await reactions.logPositions(partition)
      const data: Released = {
        type: first.aggregateType,
        through: free.map(({ aggregateId, sequence }) => [aggregateId, sequence - 1]),
      }
      const outcome = await host.execute(partition, {
        aggregate: retentionKey(partition),
        command: { type: releasedEventType, data },
        metadata: {},
        // The id includes the head, because a retry may release other aggregates.
        commandId: `${ownIdPrefix}release/${first.index}/${await host.head(partition)}`,
      })
      if (outcome.type === 'accepted') await removalMarks.notify(partition, outcome.position.index)
    }
    return all.filter(({ by }) => by.length > 0)
  })

  const release = (
    { type, owner }: { readonly type: string; readonly owner: string },
    reason: NonNullable<Removed['reason']>,
    keepMs: number | null,
  ): RetentionRule => ({
    key: `${reason}/${type}`,
    owner,
    keepMs,
    act: releaseAction,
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
      act: endAction(event => lastOfAggregate(definition, event)),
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
      matches: ({ type, data }) => type === reactedType && (JSON.parse(data) as Reacted).ended === true,
      act: endAction(lastOfInstance),
    }
    return [release(own, 'ended', null), end]
  }

  /**
   * An operator who removes `ends` may want to keep the events, so they are not released. The tombstone cannot be
   * undone, so it is reported.
   */
  const reportAction: RetentionRule['act'] = async (partition, events) => {
    const blocked: BlockedEvent[] = []
    for (const event of events) {
      const { aggregateType: type, aggregateId: id, sequence } = event
      const [before] = await host.loadEvents(
        partition,
        { type, id },
        { fromSequence: sequence - 1, limit: 1 },
      )
      if (before === undefined || before.sequence >= sequence) continue
      const text = `it has ended and takes no commands, but its type no longer says ends: put that back, or glyn-node delete ${type} ${id}`
      blocked.push({ event, by: [{ text, nodes: [blockerFinder.ownName()] }] })
    }
    return blocked
  }

  /** These rules resume from the progress of the former release rule. */
  function rulesOfFormerEnds(): readonly RetentionRule[] {
    const types = needs
      .eventKinds()
      .flatMap(({ aggregateType, eventType }) => (eventType === removedEventType ? aggregateType : []))
    return [...new Set(types)]
      .filter(type => !isSystemType(type) && aggregates.get(type)?.definition.ends === undefined)
      .map(type => ({ ...release({ type, owner: type }, 'ended', null), act: reportAction }))
  }

  return () => [
    ...rulesOfFormerEnds(),
    ...[...aggregates.values()].flatMap(({ definition }) => rulesOfType(definition)),
    ...reactions.ending().flatMap(rulesOfProcess),
  ]
}
