// What `ends` and `carry` of aggregates, and `keepFor` of processes, come to: which events are looked for, and what is done when their time is over.
//
// Events go in two steps. First `glyn.Removed` says in the aggregate that they count no more: at once where the books are closed, after `keepFor` where
// it has ended. When everybody is past that word, `glyn.Released` lets the replicas remove them. So no backup, export or archive has a hole without it.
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
import type { NotReached } from '../../erasure/forgetting.ts'
import { type LastEvent, readsType } from '../../reaction/not-through.ts'
import { keyOf } from '../../reaction/parked-events.ts'
import {
  type InstanceState,
  instanceType,
  type Reacted,
  reactedType,
} from '../../reaction/process-aggregate.ts'
import type { EventKind } from '../../store/store.ts'
import type { NodeParts } from '../parts/node-parts.ts'
import { remove } from './delete-aggregate.ts'
import { type Answers, byText, type Holders, whyUnloaded } from './holders.ts'
import { retentionKey } from './retention-aggregate.ts'

/** Of instances of processes that say nothing, where their room is given back. */
const instancesKeptFor = '30d'
/** More than one command yields. */
const lastEventsMax = 2000

/** An event whose time is over, and that could not be dealt with. */
export interface Held {
  readonly event: StoredEvent
  /** Empty: it is tried again, and nobody needs to hear of it here. */
  readonly by: readonly NotReached[]
}

export interface Rule {
  /** Names its progress in each partition. Under another one, the log is looked through anew, and `keepFor` begins anew. */
  readonly key: string
  /** Whose events these are, for people: `order`, `process payment`. */
  readonly owner: string
  /** Null: its events are written by another rule, and dealt with in the next round. */
  readonly keepMs: number | null
  readonly filter: EventFilter
  isMeant(event: StoredEvent): boolean
  /** With events of one partition, in their order. Returns those that stay for now. Throws what calls to leaders throw. */
  act(partition: number, events: readonly StoredEvent[]): Promise<readonly Held[]>
}

export interface RulesInit {
  readonly parts: Pick<NodeParts, 'host' | 'reactions' | 'removalMarks'>
  readonly holders: Holders
  readonly aggregates: ReadonlyMap<string, { readonly definition: AnyAggregate }>
  /** Old events of this node are compressed. */
  readonly compresses: boolean
  readonly eventKinds: () => readonly EventKind[]
}

/** The last event of an aggregate that has ended. Null: it has gone on, or is dealt with. */
type FindEnd = (end: StoredEvent) => Promise<(LastEvent & { readonly sequence: number }) | null>

/**
 * Of an event whose stored type may be an end. Which parts one of a split type has, only its data say: where they are forgotten, it is an end only if
 * every part would be. Throws AGGREGATE_FAILED.
 */
function isEnd(definition: AnyAggregate, storedType: string, { type, version, data }: StoredEvent): boolean {
  const ends = (now: string): boolean => definition.ends?.events.includes(now) === true
  if (type === forgottenEventType) return currentTypes(definition, storedType).every(ends)
  if (ends(type)) return true
  return upcastEvent(definition, { type, version, data: JSON.parse(data) as unknown }).some(part =>
    ends(part.type),
  )
}

/** Returns those of the code of now. */
export function createRules(init: RulesInit): () => readonly Rule[] {
  const { holders, aggregates } = init
  const { host, reactions, removalMarks } = init.parts

  /** While a query needs these events, nothing else is looked at: all of them stay. */
  const unlessNeeded =
    (
      act: (partition: number, events: readonly StoredEvent[], answers: Answers) => Promise<readonly Held[]>,
    ): Rule['act'] =>
    async (partition, events) => {
      const type = events[0]?.aggregateType
      if (type === undefined) return []
      const answers = await holders.ask(partition, { aggregates: events.map(keyOf) })
      const needing = answers.flatMap(({ node, answer }) =>
        (typeof answer === 'string' || type.startsWith(processPrefix) ? [] : answer.queries)
          .filter(({ needsEnded, filter }) => needsEnded && readsType(filter, { type, id: '' }))
          .map(({ name }) => ({ node, name })),
      )
      if (needing.length === 0) return await act(partition, events, answers)
      // This node tells of its own queries anyway. Another one may lack the file of the aggregate, and know of no end.
      const own = new Set(needing.flatMap(({ node, name }) => (node === holders.ownName() ? name : [])))
      const lines = needing.flatMap(({ node, name }) =>
        own.has(name)
          ? []
          : {
              node,
              text: `query ${name} needs them when it is built again, until it says needsEnded: false`,
            },
      )
      const by = byText(lines)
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

  /** Steps may follow the end, such as a command that found no room on the list. */
  const lastOfInstance: FindEnd = async end => {
    const { partition } = end
    const aggregate = keyOf(end)
    const { state, sequence } = await host.load(partition, aggregate)
    const { ended, waiting = [] } = state as InstanceState
    if (!ended || waiting.length > 0) return null
    const [last] = await host.loadEvents(partition, aggregate, { fromSequence: sequence, limit: 1 })
    return last === undefined ? null : { aggregate, partition, index: last.index, sequence }
  }

  const ending = (findEnd: FindEnd): Rule['act'] =>
    unlessNeeded(async (_, events, answers) => {
      const held: Held[] = []
      const orHeld = <Result>(event: StoredEvent, action: Promise<Result>): Promise<Result | null> =>
        action.catch((error: unknown) => {
          held.push({ event, by: [{ text: whyUnloaded(keyOf(event), error), nodes: [] }] })
          return null
        })
      const found = await Promise.all(
        events.map(async event => ({ event, last: await orHeld(event, findEnd(event)) })),
      )
      const ended = found.flatMap(({ event, last }) => (last === null ? [] : { event, last }))
      const holds = await holders.whoHolds(
        ended.map(({ last }) => last),
        { answers, purpose: 'end' },
      )
      await Promise.all(
        ended.map(async ({ event, last }, at) => {
          const by = holds[at] ?? []
          const isDone = by.length === 0 && (await orHeld(event, remove(host, last, { reason: 'ended' })))
          if (isDone === false) held.push({ event, by })
        }),
      )
      return held.sort((a, b) => a.event.index - b.event.index)
    })

  const releasing = unlessNeeded(async (partition, events, answers) => {
    const lasts = events.map(event => ({ aggregate: keyOf(event), partition, index: event.index }))
    const holds = await holders.whoHolds(lasts, { answers, purpose: 'release' })
    const all = events.map((event, at) => ({ event, by: holds[at] ?? [] }))
    const free = all.flatMap(({ event, by }) => (by.length === 0 ? event : []))
    const [first] = free
    if (first !== undefined) {
      // Who leads next must not look for a step that is gone, to learn that a timer is no more.
      if (first.aggregateType.startsWith(processPrefix)) await reactions.logPlaces(partition)
      const data: Released = {
        type: first.aggregateType,
        through: free.map(({ aggregateId, sequence }) => [aggregateId, sequence - 1]),
      }
      const outcome = await host.execute(partition, {
        ...{ aggregate: retentionKey(partition), command: { type: releasedEventType, data }, metadata: {} },
        // Others are free by the time that it is tried again.
        commandId: `${ownIdPrefix}release/${first.index}/${await host.head(partition)}`,
      })
      if (outcome.type === 'accepted') await removalMarks.tell(partition, outcome.position.index)
    }
    return all.filter(({ by }) => by.length > 0)
  })

  const release = (
    { type, owner }: { readonly type: string; readonly owner: string },
    reason: NonNullable<Removed['reason']>,
    keepMs: number | null,
  ): Rule => ({
    ...{ key: `${reason}/${type}`, owner, keepMs, act: releasing },
    filter: { aggregateTypes: [type], eventTypes: [removedEventType] },
    isMeant: event =>
      event.type === removedEventType && (JSON.parse(event.data) as Removed).reason === reason,
  })

  /** What is released comes first: the word that was written just now has reached nobody yet. */
  function rulesOfType(definition: AnyAggregate): readonly Rule[] {
    const { type, ends, carry } = definition
    const own = { type, owner: type }
    const carried = carry === undefined ? [] : [release(own, 'carried', durationMs(carry.keepFor))]
    if (ends === undefined) return carried
    const end: Rule = {
      ...{
        key: `ends/${type}/${ends.events.toSorted().join()}`,
        owner: type,
        keepMs: durationMs(ends.keepFor),
      },
      filter: { aggregateTypes: [type] },
      isMeant: event => currentTypes(definition, event.type).some(now => ends.events.includes(now)),
      act: ending(event => lastOfAggregate(definition, event)),
    }
    return [...carried, release(own, 'ended', null), end]
  }

  function rulesOfProcess(process: ReturnType<typeof reactions.ending>[number]): readonly Rule[] {
    const { name, formerly, keepFor = init.compresses ? instancesKeptFor : 'forever' } = process
    if (keepFor === 'forever') return []
    const own = { type: instanceType(formerly), owner: `process ${name}` }
    const end: Rule = {
      ...{ key: `ends/${own.type}`, owner: own.owner, keepMs: durationMs(keepFor) },
      filter: { aggregateTypes: [own.type] },
      isMeant: ({ type, data }) => type === reactedType && (JSON.parse(data) as Reacted).ended === true,
      act: ending(lastOfInstance),
    }
    return [release(own, 'ended', null), end]
  }

  /** Who takes `ends` out may want to keep the events, so the second step is not taken. But nothing takes the first one back. */
  const naming: Rule['act'] = async (partition, events) => {
    const held: Held[] = []
    for (const event of events) {
      const { aggregateType: type, aggregateId: id, sequence } = event
      const [before] = await host.loadEvents(
        partition,
        { type, id },
        { fromSequence: sequence - 1, limit: 1 },
      )
      if (before === undefined || before.sequence >= sequence) continue
      const text = `it has ended and takes no commands, but its type no longer says ends: put that back, or glyn-node delete ${type} ${id}`
      held.push({ event, by: [{ text, nodes: [holders.ownName()] }] })
    }
    return held
  }

  /** They go on from where the rule that releases them was. */
  function rulesOfFormerEnds(): readonly Rule[] {
    const types = init
      .eventKinds()
      .flatMap(({ aggregateType, eventType }) => (eventType === removedEventType ? aggregateType : []))
    return [...new Set(types)]
      .filter(type => !isSystemType(type) && aggregates.get(type)?.definition.ends === undefined)
      .map(type => ({ ...release({ type, owner: type }, 'ended', null), act: naming }))
  }

  return () => [
    ...rulesOfFormerEnds(),
    ...[...aggregates.values()].flatMap(({ definition }) => rulesOfType(definition)),
    ...reactions.ending().flatMap(rulesOfProcess),
  ]
}
