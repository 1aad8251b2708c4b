// Who holds it up that events are removed: every query, handler, process and consumer of the cluster that has not handled them, and what is being
// copied. Each member answers for itself, and is asked each time: only it knows what is put aside there. Who does not answer holds it up, too.
import type { ArchiveState } from '../../api/archive-status.ts'
import type { ConsumersApi } from '../../api/consumers-api.ts'
import { checkMember } from '../../cluster/cluster-state.ts'
import type { AggregateKey } from '../../core/command.ts'
import { hasCode } from '../../core/errors.ts'
import type { EventFilter } from '../../core/event-filter.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { EventPlace } from '../../core/record.ts'
import { parseToken } from '../../core/token.ts'
import type { NotReached } from '../../erasure/forgetting.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { QueryReads } from '../../query/define-query.ts'
import type { QueryHost } from '../../query/query-host.ts'
import type { ParkedList } from '../../query/thread/parked-operations.ts'
import type { StoredConsumer } from '../../reaction/consumer.ts'
import { type LastEvent, readsType } from '../../reaction/not-through.ts'
import { isSame } from '../../reaction/parked-events.ts'
import { type InstanceState, instanceType, processOf } from '../../reaction/process-aggregate.ts'
import { type RefusedCommands, refusedKey } from '../../reaction/refused-commands.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import type { NodeParts } from '../parts/node-parts.ts'
import type { Copies, Copy } from './copies.ts'

const method = 'removals.readers'
const askTimeoutMs = 5000
/** All that a query parks. */
const parkedMax = 10_000
const pageEvents = 1000

/** How far a query of one member is in a partition. */
export interface QueryPlace extends Pick<QueryReads, 'form' | 'filter'> {
  readonly name: string
  /** It has loaded, and does not say that it can be built again without what has ended. */
  readonly needsEnded: boolean
  /** Everything through it is handled, also by a version that is being built. */
  readonly index: number
  /** Why it does not get further, as far as that is known. */
  readonly standing: string
  readonly parked: readonly AggregateKey[]
}

/** Of one member. */
export interface HoldersHere {
  queries(partition: number): Promise<readonly QueryPlace[]>
  /** As `unclaimedReadModels` of its queries. None when left out. */
  unclaimed?(): readonly string[]
  /** Null: it has none. */
  archive(): Pick<ArchiveState, 'token'> | null
}

interface MemberAnswer {
  readonly queries: readonly QueryPlace[]
  /** Files of read models whose queries are gone, and may come back. */
  readonly unclaimed: readonly string[]
  readonly copies: readonly (Omit<Copy, 'ends'> & { readonly index: number })[]
  /** How far the archive has the partition, as far as this member has read that back. Null: it has no archive. */
  readonly archived: number | null
  /** The member overwrites removed events in its database. Releases up to 0.4.0 do not, and leave this out. */
  readonly erasesRows?: true
}

/** `answer`: a text says why there is none. */
export type Answers = readonly { readonly node: string; readonly answer: MemberAnswer | string }[]

/**
 * `delete`: somebody wants it. `end`: the aggregate is closed, and its events stay. `release`: they go; the last event is the one that has said so.
 */
export type Purpose = 'delete' | 'end' | 'release'

interface Question {
  readonly partition: number
  readonly isDeleting?: boolean
}

export interface Holders {
  /** Of this member, as answers have it. */
  ownName(): string
  /** All members. `isDeleting`: from within {@link Copies.deleting}. */
  ask(partition: number, options?: { readonly isDeleting: boolean }): Promise<Answers>
  /** For each of these, which are of one type and partition: who holds it up. Throws what calls to leaders throw. */
  whoHolds(
    lasts: readonly LastEvent[],
    facts: { readonly answers: Answers; readonly purpose: Purpose },
  ): Promise<readonly (readonly NotReached[])[]>
}

export interface HoldersInit {
  readonly self: string
  readonly rpc: Rpc
  readonly parts: Pick<
    NodeParts,
    'router' | 'host' | 'remote' | 'partitionOf' | 'state' | 'reactions' | 'upcaster'
  >
  readonly here: HoldersHere
  readonly copies: Copies
  /** With all that was changed before. Throws where that is not known. */
  readonly consumers: () => Promise<readonly StoredConsumer[]>
  /** Asked for those that get all events in one order: their places rest on another partition. */
  readonly consumersApi: Pick<ConsumersApi, 'list' | 'parked'>
}

/** What holds up one of them, if anything. */
type Check = (last: LastEvent) => readonly string[]

export function createHolders(init: HoldersInit): Holders {
  const { self, rpc, parts, here } = init
  const { router, host, remote, state, reactions } = parts

  const ownName = (): string => state().nodes.get(self)?.name ?? self

  const answerHere = async (asker: string, { partition, isDeleting }: Question): Promise<MemberAnswer> => ({
    // In one turn with the queries: the file of one may come or go.
    unclaimed: here.unclaimed?.() ?? [],
    queries: await here.queries(partition),
    copies: init.copies
      .list(isDeleting === true ? asker : undefined)
      .map(({ ends, ...copy }) => ({ ...copy, index: ends.get(partition) ?? 0 })),
    archived: archivedOf(here.archive(), partition),
    erasesRows: true,
  })

  rpc.serve(method, async (from, body) => {
    checkMember(state(), from)
    return encodeJson(await answerHere(from, decodeJson<Question>(body)))
  })

  async function ask(partition: number, { isDeleting } = { isDeleting: false }): Promise<Answers> {
    const question: Question = { partition, isDeleting }
    const members = [...state().nodes.values()].filter(node => node.state !== 'removed')
    return await Promise.all(
      members.map(async ({ peerId, name: node }) => {
        try {
          if (peerId === self) return { node, answer: await answerHere(self, question) }
          const answer = await rpc.request(peerId, method, encodeJson(question), { timeoutMs: askTimeoutMs })
          return { node, answer: decodeJson<MemberAnswer>(answer) }
        } catch (error) {
          return { node, answer: error instanceof Error ? error.message : String(error) }
        }
      }),
    )
  }

  /** The state of one of our own aggregates, from its leader. */
  async function load<State>(aggregate: AggregateKey): Promise<State> {
    const partition = parts.partitionOf(aggregate)
    const loaded = await router.route({
      ...{ partition, timeoutMs: askTimeoutMs },
      here: () => host.load(partition, aggregate),
      there: (peerId, { timeoutMs }) => remote.load(peerId, partition, aggregate, timeoutMs),
    })
    return loaded.state as State
  }

  async function consumersInOrder(consumers: readonly StoredConsumer[]): Promise<readonly Check[]> {
    const known = consumers.length === 0 ? [] : await init.consumersApi.list()
    return await Promise.all(
      consumers.map(async ({ name }): Promise<Check> => {
        const { token, parked = 0 } = known.find(one => one.name === name) ?? {}
        if (token === undefined) return () => [`consumer ${name}: where it is is not known yet`]
        const aside = parked === 0 ? [] : await init.consumersApi.parked(name)
        return ({ aggregate, partition, index }) => {
          if ((parseToken(token).get(partition) ?? 0) < index)
            return [`consumer ${name} has not handled all events of ${nameOf(aggregate)}`]
          if (!aside.some(one => isSame(one.aggregate, aggregate))) return []
          return [
            `consumer ${name} has put events of ${nameOf(aggregate)} aside: glyn-node consumers parked ${name}, then retry or drop them`,
          ]
        }
      }),
    )
  }

  /** Events wait in instances of a process, behind one that it has failed at. And a command that it lists rests with the step that decided it. */
  async function listedBy({ name, formerly }: { name: string; formerly: string }): Promise<Check> {
    const listed = Object.values(await load<RefusedCommands>(refusedKey(formerly)))
    const type = instanceType(formerly)
    const kept = listed.map(({ instance: id, aggregate }) => (id === '' ? aggregate : { type, id }))
    const failed = new Set(listed.flatMap(({ event, instance }) => (event === undefined ? [] : instance)))
    failed.delete('')
    for (const id of failed) {
      const { waiting = [] } = await load<InstanceState>({ type, id })
      kept.push(...waiting.flatMap(one => (one.type === 'event' ? one.aggregate : [])))
    }
    return ({ aggregate }) => {
      if (!kept.some(one => isSame(one, aggregate))) return []
      const what =
        aggregate.type === type
          ? `something of its instance ${aggregate.id}`
          : `events of ${nameOf(aggregate)}`
      return [
        `process ${name} has put ${what} aside: glyn-node processes refused ${name}, then retry or drop them`,
      ]
    }
  }

  /** The instances that were told of the events that are to go, and the last sequence of those. */
  async function toldOf({ aggregate, partition, index }: LastEvent, purpose: Purpose) {
    const instances = new Map<string, { readonly name: string; readonly key: AggregateKey }>()
    // The word stays, and so does what closed the books.
    const throughIndex = purpose === 'release' ? index - 1 : index
    let through = 0
    for (let isAll = false; !isAll; ) {
      const page = await host.loadEvents(partition, aggregate, {
        fromSequence: through + 1,
        limit: pageEvents,
      })
      const rows = page.filter(row => row.index <= throughIndex)
      for (const row of parts.upcaster.upcast(rows))
        for (const { name, stored, id } of reactions.instancesOf(toEventEnvelope(row)))
          instances.set(`${stored}/${id}`, { name, key: { type: instanceType(stored), id } })
      through = rows.at(-1)?.sequence ?? through
      isAll = rows.length < pageEvents
    }
    return { instances: [...instances.values()], through }
  }

  /**
   * What waits in an instance is on the list of its process only some time later, and no longer once those before it are dealt with. And a timer with
   * `again()` asks its process once more, with the event that set it.
   */
  async function neededByInstances(last: LastEvent, purpose: Purpose): Promise<readonly string[]> {
    const { aggregate } = last
    const { instances, through } = await toldOf(last, purpose)
    const goes = (place: EventPlace): boolean =>
      isSame(place.aggregate, aggregate) && place.sequence <= through
    for (const { name, key } of instances) {
      const { timers, waiting = [] } = await load<InstanceState>(key)
      if (waiting.some(one => one.type === 'event' && goes(one)))
        return [`process ${name} has not handled all events of ${nameOf(aggregate)}: they wait in ${key.id}`]
      for (const [timer, { again }] of Object.entries(timers))
        if (purpose !== 'delete' && again !== undefined && goes(again))
          return [
            `process ${name} needs an event of ${nameOf(aggregate)} for the timer ${timer} of ${key.id}`,
          ]
    }
    return []
  }

  async function whoHolds(
    lasts: readonly LastEvent[],
    { answers, purpose }: Parameters<Holders['whoHolds']>[1],
  ): ReturnType<Holders['whoHolds']> {
    const [first] = lasts
    if (first === undefined) return []
    const process = processOf(first.aggregate.type)
    const reads = (filter: EventFilter): boolean =>
      process === undefined && readsType(filter, first.aggregate)
    const consumers = (await init.consumers()).filter(({ filter }) => reads(filter))
    const byPartition = consumers.filter(({ order }) => order === undefined)
    // Places first: what is put aside meanwhile is on the lists by the time that they are read.
    const behind = await Promise.all(lasts.map(last => reactions.notThrough(last, byPartition)))
    const processes = reactions
      .reads()
      .filter(({ kind, formerly, filter }) => kind === 'process' && (formerly === process || reads(filter)))
    const checks = [
      ...(await consumersInOrder(consumers.filter(({ order }) => order !== undefined))),
      ...(await Promise.all(processes.map(listedBy))),
    ]
    const own = ownName()
    const isTold = process === undefined && processes.length > 0
    return await Promise.all(
      lasts.map(async (last, at) => {
        const texts = [...(behind[at] ?? []), ...checks.flatMap(check => check(last))]
        const lines = [
          ...linesOf(answers, last, { purpose, reads }),
          ...texts.map(text => ({ node: own, text })),
        ]
        if (lines.length > 0 || !isTold) return byText(lines)
        const needed = await neededByInstances(last, purpose).catch((error: unknown) => [
          whyUnloaded(last.aggregate, error),
        ])
        return needed.map(text => ({ text, nodes: [own] }))
      }),
    )
  }

  return { ownName, ask, whoHolds }
}

const archivedOf = (archive: ReturnType<HoldersHere['archive']>, partition: number): number | null =>
  archive && (parseToken(archive.token ?? '').get(partition) ?? 0)

interface Line {
  readonly node: string
  readonly text: string
}

/** Of the members alone, without what takes long to find out. */
export const whoHoldsDeletion = (answers: Answers, last: LastEvent): readonly NotReached[] =>
  byText(linesOf(answers, last, { purpose: 'delete', reads: filter => readsType(filter, last.aggregate) }))

/** What the members have said. */
function linesOf(
  answers: Answers,
  { aggregate, partition, index }: LastEvent,
  { purpose, reads }: { readonly purpose: Purpose; readonly reads: (filter: EventFilter) => boolean },
): readonly Line[] {
  const lines = answers.flatMap(({ node, answer }) => {
    const texts =
      typeof answer === 'string'
        ? [`how far its queries are is not known (${answer}): start it, or remove it from the cluster`]
        : [
            ...answer.queries.filter(({ filter }) => reads(filter)).flatMap(ofQuery),
            // It hears of a deletion when it is back. Whether it needs what has ended only its file can say.
            ...(purpose !== 'delete' && reads({}) ? answer.unclaimed : []).map(
              path =>
                `a query whose file is gone may come back and need them: its read model is kept for a day, unless you remove ${path}`,
            ),
            ...answer.copies.filter(isInTheWay).map(({ name }) => `${name} is being made`),
          ]
    return texts.map(text => ({ node, text }))
  })
  const archives = answers.flatMap(({ node, answer }) =>
    typeof answer === 'string' || answer.archived === null ? [] : { node, through: answer.archived },
  )
  if (purpose !== 'release' || archives.some(({ through }) => through >= index)) return lines
  const text = `the archive does not have entry ${index} of partition ${partition} yet`
  return [...lines, ...archives.map(({ node }) => ({ node, text }))]

  function ofQuery({ name, index: place, standing, parked }: QueryPlace): readonly string[] {
    if (place < index) return [`query ${name} has not handled all of its events: ${standing}`]
    if (!parked.some(one => isSame(one, aggregate))) return []
    return [
      `query ${name} has put events of it aside: glyn-node queries retry ${name} ${aggregate.id}, or drop`,
    ]
  }

  /** The word of a deletion is yet to be written: it lies behind the end of any. */
  function isInTheWay(copy: MemberAnswer['copies'][number]): boolean {
    return (
      readsType(copy.filter, aggregate) &&
      (purpose === 'delete' || (purpose === 'release' && copy.index < index))
    )
  }
}

/** Of the queries that run on a node. */
export async function placesOfQueries(
  queries: Pick<QueryHost, 'status' | 'reads' | 'ask'>,
  partition: number,
): Promise<readonly QueryPlace[]> {
  const reads = new Map(queries.reads().map(one => [one.name, one]))
  async function parkedOf(name: string): Promise<readonly AggregateKey[]> {
    const options = { kind: 'parked', timeoutMs: askTimeoutMs, signal: undefined } as const
    const { entries } = (await queries.ask(name, 'parked', { limit: parkedMax }, options)) as ParkedList
    return entries.map(({ aggregate }) => aggregate)
  }
  return await Promise.all(
    queries.status().map(async ({ name, state, reason, positions, building, parked, held }) => {
      const { form = 'definition', filter = {}, needsEnded = true, next } = reads.get(name) ?? {}
      const isKnown = reads.has(name)
      const why = reason === undefined ? '' : `: ${reason}`
      return {
        ...{ name, form, filter: next === undefined ? filter : withTypesOf(next.filter, filter) },
        // One that is being built holds everything up by its place, and is named for that.
        needsEnded: isKnown && needsEnded && next === undefined,
        index: isKnown && building === null ? (positions[partition] ?? 0) : 0,
        standing: building === null ? `it is ${state}${why}` : 'its next version is being built',
        parked: parked + held === 0 ? [] : await parkedOf(name),
      }
    }),
  )
}

const withTypesOf = ({ aggregateTypes: more }: EventFilter, { aggregateTypes, ...rest }: EventFilter) =>
  aggregateTypes === undefined || more === undefined
    ? rest
    : { ...rest, aggregateTypes: [...aggregateTypes, ...more] }

/** One that cannot be loaded holds up no other. Throws all other errors. */
export function whyUnloaded(aggregate: AggregateKey, error: unknown): string {
  if (!hasCode(error, 'AGGREGATE_QUARANTINED', 'AGGREGATE_FAILED', 'KEY_UNAVAILABLE')) throw error
  return `${nameOf(aggregate)}: ${error.message}`
}

export const nameOf = ({ type, id }: AggregateKey): string => `${type}/${id}`

export const byText = (lines: readonly Line[]): readonly NotReached[] =>
  [...Map.groupBy(lines, ({ text }) => text)].map(([text, all]) => ({
    text,
    nodes: all.map(({ node }) => node).sort(),
  }))
