// Builds the flow graph of an application: which readers receive the events of each aggregate type, and which process
// managers, handlers and members of its group send it commands.

import { memberSenderPrefix } from '../../aggregates/traffic-counts.ts'
import type { ConsumerStatus } from '../../api/readers/consumers-api.ts'
import type { Flow, FlowBox, FlowLine, FlowStep } from '../../api/status/activity.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { type RenamedTypes, toStoredFilter } from '../../core/events/event-filter.ts'
import { renamedTypes } from '../../core/events/upcast.ts'
import { activityProcess } from '../../readers/activity/activity-steps.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { EventKind } from '../../store/store.ts'
import type { FilterReader } from '../filter-names.ts'

/** Message counts, keyed by two names that are separated by a space. */
export interface Traffic {
  /** Events by aggregate type and event type, such as `order OrderPlaced`. */
  readonly events: ReadonlyMap<string, number>
  /** Commands by sending process manager or group member and receiving aggregate type, such as `fulfilment stock`. */
  readonly sent: ReadonlyMap<string, number>
  /** Commands by sending handler and receiving aggregate type. */
  readonly sentByHandlers: ReadonlyMap<string, number>
}

export interface ClusterTraffic extends Traffic, Pick<Flow, 'silent'> {
  /** The attempts at steps, each named `<workflow> <step>`. */
  readonly steps: readonly FlowStep[]
}

export const createFlow =
  (init: {
    readonly traffic: () => Promise<ClusterTraffic>
    readonly aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>
    /** Returns the event kinds that are stored on this node. */
    readonly eventKinds: () => readonly EventKind[]
    readonly queries: Pick<QueryHost, 'reads'>
    readonly reactions: Pick<Reactions, 'reads' | 'workflows'>
    readonly consumers: () => Promise<readonly ConsumerStatus[]>
  }) =>
  async (): Promise<Flow> => {
    const [{ silent, sent, steps, ...others }, consumers] = await Promise.all([
      init.traffic(),
      init.consumers(),
    ])
    const reactions = init.reactions.reads()
    const types = new Map<string, Set<string>>()
    const learn = (type: string, known: readonly string[]): void =>
      void types.set(type, new Set([...(types.get(type) ?? []), ...known]))
    for (const [type, { definition }] of init.aggregates) learn(type, definition.events ?? [])
    for (const { aggregateType, eventType } of init.eventKinds())
      if (!isSystemType(aggregateType)) learn(aggregateType, [eventType])
    for (const names of others.events.keys()) {
      const [type = '', event] = names.split(/ (.*)/s, 2)
      if (event !== undefined) learn(type, [event])
    }
    const readers = [
      ...reactions,
      ...init.queries.reads().map(({ name, filter }) => ({ kind: 'query' as const, name, filter })),
      ...consumers.map(({ name, filter }) => ({ kind: 'consumer' as const, name, filter })),
    ]
    // Commands carry the original name of a renamed process manager.
    const senders = new Map(
      reactions.map(one => [one.kind === 'process' ? one.formerly : activityProcess(one.formerly), one]),
    )
    const nameOf = (stored: string): string => {
      const sender = senders.get(stored)
      return sender?.kind === 'process' ? sender.name : stored
    }
    const ofProcesses = [...sent].map(([names, count]) => {
      const [process = '', type = ''] = names.split(' ')
      return [`${nameOf(process)} ${type}`, count] as const
    })
    // An activity sends its commands as a process manager does, but is shown as a handler.
    const sentByHandlers = new Map(others.sentByHandlers)
    for (const [names, count] of sent) {
      const [process = '', type = ''] = names.split(' ')
      const sender = senders.get(process)
      const key = `${sender?.name} ${type}`
      if (sender?.kind === 'handler') sentByHandlers.set(key, (sentByHandlers.get(key) ?? 0) + count)
    }
    const traffic = { ...others, sent: new Map(ofProcesses), sentByHandlers }
    const renamed = renamedTypes([...init.aggregates.values()].map(({ definition }) => definition))
    const { boxes, lines } = flowOf(types, readers, traffic, renamed)
    const workflows = new Set([...init.reactions.workflows.keys()].map(nameOf))
    const withSteps = (box: FlowBox): FlowBox =>
      box.kind === 'process' && workflows.has(box.name) ? { ...box, steps: stepsOf(box.name, steps) } : box
    return { boxes: boxes.map(withSteps), lines, silent }
  }

const stepsOf = (workflow: string, steps: readonly FlowStep[]): readonly FlowStep[] =>
  steps
    .filter(({ name }) => name.startsWith(`${workflow} `))
    .map(({ name, count, failed }) => ({ name: name.slice(workflow.length + 1), count, failed }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))

/** Builds the graph. `types` maps each aggregate type to its known event types. */
export function flowOf(
  types: ReadonlyMap<string, ReadonlySet<string>>,
  readers: readonly FilterReader[],
  { events, sent, sentByHandlers }: Traffic,
  renamed?: RenamedTypes,
): Pick<Flow, 'boxes' | 'lines'> {
  const named = readers.flatMap(({ kind, name, filter }) =>
    kind === 'subscription' ? [] : [{ kind, name, filter }],
  )
  const boxes: readonly FlowBox[] = [
    ...[...types.keys()].sort().map(name => ({ kind: 'aggregate' as const, name })),
    ...named.map(({ kind, name, filter }) => {
      const { aggregateTypes, eventTypes: stored } = toStoredFilter(filter, renamed)
      const eventTypes = stored?.filter(type => !isSystemType(type) || filter.eventTypes?.includes(type))
      return { kind, name, ...(aggregateTypes && { aggregateTypes }), ...(eventTypes && { eventTypes }) }
    }),
  ]
  const indexes = new Map(boxes.map(({ kind, name }, index) => [`${kind} ${name}`, index]))
  const indexOf = (kind: FlowBox['kind'], name: string): number => indexes.get(`${kind} ${name}`) ?? -1
  const eventLines = named.flatMap(({ kind, name, filter: { aggregateTypes, eventTypes } }) =>
    [...types].flatMap(([type, known]): readonly FlowLine[] => {
      if (aggregateTypes?.includes(type) === false) return []
      const wanted = [...known].filter(event => eventTypes?.includes(event) !== false)
      if (eventTypes !== undefined && wanted.length === 0) return []
      const count = wanted.reduce((sum, event) => sum + (events.get(`${type} ${event}`) ?? 0), 0)
      return [{ from: indexOf('aggregate', type), to: indexOf(kind, name), count }]
    }),
  )
  const linesOf = (kind: 'process' | 'handler' | 'aggregate', counts: Traffic['sent']): readonly FlowLine[] =>
    [...counts].flatMap(([names, count]) => {
      const [sender = '', type = ''] = names.split(' ')
      const line = { from: indexOf(kind, sender), to: indexOf('aggregate', type), count }
      return line.from === -1 || line.to === -1 ? [] : [line]
    })
  const sentByMembers = new Map(
    [...sent].flatMap(([names, count]) =>
      names.startsWith(memberSenderPrefix) ? [[names.slice(memberSenderPrefix.length), count] as const] : [],
    ),
  )
  const commandLines = [
    ...linesOf('process', sent),
    ...linesOf('handler', sentByHandlers),
    ...linesOf('aggregate', sentByMembers),
  ]
  return { boxes, lines: [...eventLines, ...commandLines] }
}
