// Checks the removal of events: no event is removed before its retention has expired or before every reader has handled
// it, and all due events are removed eventually.

import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { forgottenEventType, type Removed, removedEventType } from '../../../core/aggregate/system-types.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { currentTypes } from '../../../core/events/upcast.ts'
import { type Duration, durationMs } from '../../../core/text/delay.ts'
import { activityProcess, endedInstancesKeptFor } from '../../../readers/activity/activity-steps.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import {
  type InstanceState,
  instanceType,
  processOf,
  type Reacted,
} from '../../../readers/process/process-aggregate.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import { readsType } from '../../../readers/reader.ts'
import type { Scenario } from '../scenario.ts'
import type { TraceSubject } from '../trace.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { AggregateHistory, CommitOracle, Release } from './commit-oracle.ts'
import { dueTo } from './event-watch.ts'
import type { ReactionWatch } from './reaction-watch.ts'

/** The simulation does not wait for longer retention periods. */
const keepMsAwaited = 10_000

type Reason = NonNullable<Removed['reason']>

interface ReadModel {
  /** The member that runs the query, and since when. Nothing waited for the query while its node was removed. */
  readonly peerId: string
  readonly sinceMs: number
  /** Every event that the query has ever handled. A crash may roll some of them back. */
  readonly handled: Set<string>
}

export interface RemovalWatch {
  /** True if any definition has a finite retention period. */
  readonly hasRules: boolean
  /** Some query needs the events that `ends` or `carry` would remove. */
  readonly isRemovalDisabled: boolean
  /** Wraps a query to record the events that it handles on this node. */
  watch(query: AnyQuery, on: string): AnyQuery
  /** The node has deleted the read model of a placed query. A later one is built from the remaining events. */
  dropped(query: string, on: string): void
  /** The rows of one command were committed. */
  committed(history: AggregateHistory, rows: readonly StoredEvent[]): void
  released(release: Release): void
  /** Describes the first overdue removal, or returns null. */
  findOverdueRemoval(): string | null
}

export function createRemovalWatch(init: {
  readonly oracle: () => CommitOracle
  readonly aggregates: readonly AnyAggregate[]
  readonly queries: readonly AnyQuery[]
  readonly processes: readonly AnyProcess[]
  readonly activities: readonly { readonly name: string }[]
  readonly reactions: Pick<ReactionWatch, 'findBlocker'>
  readonly scenarios: readonly Scenario[]
  /** The members of the cluster. */
  readonly nodes: () => readonly SimulatedNode[]
  readonly now: () => number
  /** The maximum rate at which a clock runs fast. */
  readonly clockDriftMax: number
  /** True if the event was committed before the restore, so the original cluster has checked it. */
  readonly isRestored: (row: StoredEvent) => boolean
  readonly violated: (text: string, about: TraceSubject) => void
}): RemovalWatch {
  const { now } = init
  const definitions = new Map(init.aggregates.map(definition => [definition.type, definition]))
  const keepFor = new Map<string, Duration | undefined>([
    ...init.aggregates.flatMap(({ type, ends, carry }) => [
      [`ended/${type}`, ends?.keepFor] as const,
      [`carried/${type}`, carry?.keepFor] as const,
    ]),
    ...init.processes.map(({ name, keepFor }) => [`ended/${instanceType(name)}`, keepFor] as const),
    // The instance of an activity ends with its aggregate.
    ...(init.aggregates.some(({ ends }) => ends !== undefined) ? init.activities : []).map(
      ({ name }) => [`ended/${instanceType(activityProcess(name))}`, endedInstancesKeptFor] as const,
    ),
  ])
  const committedMs = new WeakMap<StoredEvent, number>()
  /** By the result of `keyOf`. */
  const readModels = new Map<string, ReadModel>()

  const nodeOf = (on: string): SimulatedNode | undefined =>
    init.nodes().find(({ peerId, formerPeerIds }) => peerId === on || formerPeerIds.includes(on))

  /** A removed node can return with a new peer id. It keeps its read models, so they belong to its first id. */
  const keyOf = (query: string, on: string): string => `${nodeOf(on)?.formerPeerIds[0] ?? on} ${query}`

  const isNeeded = (type: string): boolean =>
    processOf(type) === undefined &&
    init.queries.some(({ needsEnded = true, filter = {} }) => needsEnded && readsType(filter, { type }))

  /** Returns NaN if the events are kept permanently. */
  function keepMsOf(type: string, reason: Reason): number {
    return isNeeded(type) ? Number.NaN : durationMs(keepFor.get(`${reason}/${type}`))
  }

  /** Returns the event that ended the aggregate within its first `count` events, or undefined. */
  function endOf({ key, events, states }: AggregateHistory, count: number): StoredEvent | undefined {
    const before = events.slice(0, count)
    if (processOf(key.type) !== undefined) {
      const { ended, waiting = [] } = states[count] as InstanceState
      const isEnd = ({ data }: StoredEvent): boolean => (JSON.parse(data) as Reacted).ended === true
      return ended && waiting.length === 0 ? before.find(isEnd) : undefined
    }
    const definition = definitions.get(key.type)
    const last = before.findLast(({ type }) => type !== forgottenEventType)
    const isEnd = ({ index, type }: StoredEvent): boolean =>
      index === last?.index &&
      definition !== undefined &&
      currentTypes(definition, type).some(name => definition.ends?.events.includes(name))
    return before.find(isEnd)
  }

  function whyTooEarly(since: StoredEvent, reason: Reason): string | null {
    const keepMs = keepMsOf(since.aggregateType, reason)
    if (Number.isNaN(keepMs)) return 'they must be kept permanently, or a query needs them'
    const keptMs = now() - (committedMs.get(since) ?? 0)
    // Ages are rounded to whole milliseconds.
    if (init.isRestored(since) || keptMs * (1 + init.clockDriftMax) + 1 >= keepMs) return null
    return `only ${Math.floor(keptMs)} of ${keepMs} ms have passed`
  }

  /**
   * Names a reader that still needs the event. Queries that started after `sinceMs` are exempt, because they are built
   * from the remaining events.
   */
  function findBlocker(row: StoredEvent, sinceMs: number): string | null {
    const oracle = init.oracle()
    const isRemoved = (peerId: string): boolean =>
      init.nodes().some(({ parts }) => parts?.state().nodes.get(peerId)?.state === 'removed')
    for (const { peerId } of processOf(row.aggregateType) === undefined ? init.nodes() : [])
      for (const query of init.queries) {
        const reader = readModels.get(keyOf(query.formerly ?? query.name, peerId))
        if (reader?.peerId !== peerId || reader.sinceMs >= sinceMs) continue
        const lacked = dueTo(query, oracle, oracle.toCurrent(row)).find(
          one => !reader.handled.has(eventIdOf(one)),
        )
        if (lacked !== undefined && !isRemoved(peerId))
          return `query ${query.name} on ${peerId} has not handled ${eventIdOf(lacked)}`
      }
    return (
      init.reactions.findBlocker(row) ??
      init.scenarios.flatMap(one => one.findBlocker?.(row) ?? [])[0] ??
      findBlockingTimer(row)
    )
  }

  function findBlockingTimer({ aggregateType: type, aggregateId: id, sequence }: StoredEvent): string | null {
    for (const { key, states } of init.oracle().aggregates()) {
      if (processOf(key.type) === undefined) continue
      for (const [name, { again }] of Object.entries((states.at(-1) as InstanceState).timers))
        if (again?.sequence === sequence && aggregateName(again.aggregate) === aggregateName({ type, id }))
          return `the timer ${name} of ${aggregateName(key)} needs ${aggregateName({ type, id })}/${sequence}`
    }
    return null
  }

  function report({ key, partition }: AggregateHistory, what: string, why: string | null): void {
    if (why !== null) init.violated(`${what}, though ${why}`, { partition, aggregate: aggregateName(key) })
  }

  function findOverdueRemovalOf(history: AggregateHistory): string | null {
    const { key, partition, events } = history
    const isAwaited = (reason: Reason): boolean => keepMsOf(key.type, reason) <= keepMsAwaited
    const through = init.oracle().releasedThrough(key)
    const isDue =
      (isAwaited('ended') && endOf(history, events.length) !== undefined) ||
      events.slice(through + 1).some(row => {
        const reason = reasonOf(row)
        return reason !== undefined && isAwaited(reason)
      })
    if (isDue && events.every(row => findBlockingTimer(row) === null))
      return `the retention period of ${aggregateName(key)} is over, and its events are not released`
    const range = { partition, fromSequence: 1, throughIndex: init.oracle().log(partition).length, limit: 1 }
    const keeping = (through === 0 ? [] : init.nodes()).find(
      ({ parts, disk }) =>
        parts?.isLocal(partition) === true &&
        disk.durable.readAggregate(key, range)[0]?.sequence !== through + 1,
    )
    return keeping === undefined
      ? null
      : `${keeping.peerId} does not begin ${aggregateName(key)} at ${through + 1}`
  }

  return {
    hasRules: [...keepFor.values()].some(text => !Number.isNaN(durationMs(text))),
    isRemovalDisabled: init.aggregates.some(
      ({ type, ends, carry }) => (ends ?? carry) !== undefined && isNeeded(type),
    ),
    dropped: (query, on) => void readModels.delete(keyOf(query, on)),
    watch(query, on) {
      const key = keyOf(query.formerly ?? query.name, on)
      return {
        ...query,
        init(database) {
          // The process may have taken a new peer id since it started.
          const peerId = nodeOf(on)?.peerId ?? on
          const known = readModels.get(key)
          if (known?.peerId !== peerId)
            readModels.set(key, { peerId, sinceMs: now(), handled: known?.handled ?? new Set() })
          query.init?.(database)
        },
        handle(aggregateId, events, context) {
          query.handle(aggregateId, events, context)
          for (const { id } of events) readModels.get(key)?.handled.add(id)
        },
      }
    },
    committed(history, rows) {
      for (const row of rows) committedMs.set(row, now())
      const [tombstone] = rows
      if (tombstone === undefined || reasonOf(tombstone) !== 'ended' || init.isRestored(tombstone)) return
      const end = endOf(history, tombstone.sequence - 1)
      const why = end === undefined ? 'its last command does not end it' : whyTooEarly(end, 'ended')
      report(history, `${aggregateName(history.key)} is ended`, why)
    },
    released({ history, by, rows, tombstone }) {
      if (init.isRestored(by)) return
      const what = `events of ${aggregateName(history.key)} are released`
      const reason = tombstone && reasonOf(tombstone)
      if (tombstone === undefined || reason === undefined)
        return report(history, what, 'no tombstone follows them')
      if (reason === 'carried') report(history, what, whyTooEarly(tombstone, reason))
      for (const row of rows) report(history, what, findBlocker(row, committedMs.get(tombstone) ?? 0))
    },
    findOverdueRemoval() {
      for (const history of init.oracle().aggregates()) {
        const stays = findOverdueRemovalOf(history)
        if (stays !== null) return stays
      }
      return null
    },
  }
}

const reasonOf = ({ type, data }: StoredEvent): Reason | undefined =>
  type === removedEventType ? (JSON.parse(data) as Removed).reason : undefined
