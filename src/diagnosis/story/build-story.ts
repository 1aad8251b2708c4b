// Builds the story of a business case: the causes and the effects of the requested aggregate, event or command. A
// process's command ids derive from their cause, and its steps are stored in its instance, so each step links to the
// next by id. Only the effects of handlers and other clients need a search.

import type { Refusal } from '../../aggregates/refusals.ts'
import type { Story, StoryBox, StoryLane } from '../../api/status/story-api.ts'
import type { StoryWait } from '../../api/status/story-waits.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { causationName, ownIdPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { parseEventId } from '../../core/events/record.ts'
import { type RefusedCommand, refusedKey } from '../../readers/dead-letters/refused-commands.ts'
import { outputEntry, outputId, refusedId, renewedId } from '../../readers/process/derived-id.ts'
import { mayBeOfOtherCommand } from '../../readers/process/imported-ids.ts'
import {
  instanceType,
  processOf,
  type Reacted,
  reactedType,
} from '../../readers/process/process-aggregate.ts'
import type { EventFinder } from './find-events.ts'
import { type OlderEvents, type OlderSources, readOlderEvents } from './older-events.ts'
import { hasOwnBox, isOfRun, withTurn } from './run-boxes.ts'
import { followCalls, type TrackedCall } from './run-calls.ts'
import {
  type CommandResult,
  eventBox,
  type Instance,
  type LooseBox,
  refusalBox,
  stepBox,
  withResult,
} from './story-boxes.ts'

/** A larger story would be unreadable. */
const boxesMax = 300
/** The number of newest events that are loaded for the requested aggregate and for each instance. */
const eventsMax = 100

export interface StorySources extends OlderSources {
  /** Returns upcast events by sequence. An aggregate without events returns none, even if its type is unknown. */
  events(
    aggregate: AggregateKey,
    range: { readonly from: number; readonly limit: number },
  ): Promise<readonly EventEnvelope[]>
  /** Returns 0 for an aggregate without events. */
  sequenceOf(aggregate: AggregateKey): Promise<number>
  resultOf(aggregate: AggregateKey, commandId: string): Promise<CommandResult>
  /** Whether a handler, an activity or a consumer receives this event, and so may send a command because of it. */
  isHandled(event: EventEnvelope): Promise<boolean>
  /** Maps the stored name of a process to its current name. */
  nameOf(process: string): string
  /** Returns the client commands that the aggregate refused. */
  refusalsOf(aggregate: AggregateKey): Promise<readonly Refusal[]>
  /** Returns the ids of all events of the event's command if its type is grouped, or null if the log cannot be read. */
  commandOf(event: EventEnvelope): Promise<readonly string[] | null>
  readonly finder: EventFinder
  /** The aggregates whose partition has no reachable leader, by display name. */
  readonly unreachable: Map<string, AggregateKey>
}

/**
 * Finds the step that sent a process's command. Returns null for other commands, and if the id holds only a hash of its
 * cause.
 */
export function stepOfCommand(
  commandId: string,
): { readonly process: string; readonly instance: string; readonly sequence: number } | null {
  const match = /^glyn:(?:out\/([^/]+)\/(?:\w+~)?|again\/([^/]+)\/(?:\w+~)?\d+\/)(\d+)\.\d+\/(.+)$/s.exec(
    commandId,
  )
  if (match === null) return null
  const [, sent, again, sequence = '', instance = ''] = match
  return { process: sent ?? again ?? '', instance, sequence: Number(sequence) }
}

/** What a story has come across. What is pending follows from it. */
export interface StoryParts extends Pick<StorySources, 'unreachable'> {
  /** The aggregate that was asked for, if any. */
  readonly subject: AggregateKey | undefined
  readonly events: readonly { readonly event: EventEnvelope; readonly instances: readonly Instance[] }[]
  /** The newest steps of each instance that has some. */
  readonly instances: readonly { readonly instance: Instance; readonly steps: readonly EventEnvelope[] }[]
  readonly boxes: ReadonlyMap<string, LooseBox>
  /** Takes the notes about waits that are left out. */
  readonly notes: Pick<Set<string>, 'add'>
}

interface StoryRequest {
  /** The wall time. */
  readonly nowMs: number
  readonly linkedOnly?: boolean
  readonly findWaits: (parts: StoryParts) => Promise<readonly StoryWait[]>
}

/** The subject of the story and its initial events. */
interface StoryStart {
  readonly about: Story['about']
  readonly events: readonly EventEnvelope[]
  readonly notes: readonly string[]
  /** The aggregate whose refusals belong in the story. */
  readonly aggregate?: AggregateKey
  readonly older?: OlderEvents
}

/** Returns null if nothing has this name. Throws TIMEOUT while the search is incomplete. */
async function findStart(sources: StorySources, of: string, isQuick: boolean): Promise<StoryStart | null> {
  const slash = of.indexOf('/')
  if (slash > 0 && !of.startsWith(ownIdPrefix)) {
    const aggregate = { type: of.slice(0, slash), id: of.slice(slash + 1) }
    const sequence = await sources.sequenceOf(aggregate)
    if (sequence > 0) {
      const from = Math.max(1, sequence - eventsMax + 1)
      const events = await sources.events(aggregate, { from, limit: eventsMax })
      const start = { about: { kind: 'aggregate', id: of }, events, notes: [], aggregate } as const
      if (from === 1) return start
      const older = await readOlderEvents(sources, aggregate, { omitted: from - 1, newest: events })
      return {
        ...start,
        older,
        notes: [`The first ${from - 1} events of ${of} are left out.`, ...older.notes],
      }
    }
    const events = await loadEvent(sources, of)
    // The name is an event id, so the failed lookup of an aggregate with that name does not matter.
    if (events.length > 0) sources.unreachable.clear()
    if (events.length > 0) return { about: { kind: 'event', id: of }, events, notes: [] }
    checkAllReachable(sources)
    if ((await orNothing(sources.refusalsOf(aggregate), [])).length > 0)
      return { about: { kind: 'aggregate', id: of }, events, notes: [`${of} has no events.`], aggregate }
  }
  const { ids, lookedBackTo } = await sources.finder.byId(of, { isQuick })
  const events = (await Promise.all(ids.slice(0, eventsMax).map(id => loadEvent(sources, id)))).flat()
  if (events.length === 0) checkAllReachable(sources)
  if (events.length === 0 && lookedBackTo !== null)
    throw new GlynError(
      'TIMEOUT',
      `${of} was not found after ${lookedBackTo}, and older events have not been searched yet; repeat the request to continue the search`,
    )
  if (events.length === 0) return null
  const notes = [
    ...(lookedBackTo === null ? [] : [`Events before ${lookedBackTo} have not been searched for ${of} yet.`]),
    ...(ids.length > eventsMax ? [`Only the first ${eventsMax} events of ${of} are shown.`] : []),
  ]
  const kind = events.some(({ commandId }) => commandId === of) ? 'command' : 'correlation'
  return { about: { kind, id: of }, events, notes }
}

async function loadEvent(sources: StorySources, id: string): Promise<readonly EventEnvelope[]> {
  const parsed = parseEventId(id)
  if (parsed === null) return []
  const found = await sources.events(parsed.aggregate, { from: parsed.sequence, limit: 1 })
  // For a removed event, the first remaining one is returned instead.
  const events = found.filter(({ sequence }) => sequence === parsed.sequence)
  return parsed.part === undefined ? events : events.filter(event => event.id === id)
}

/** Throws if an aggregate was unreachable, because it may hold the missing events. */
export function checkAllReachable({ unreachable }: StorySources): void {
  if (unreachable.size > 0) throw new GlynError('UNAVAILABLE', describeUnreachable(unreachable))
}

const namedMax = 5

function describeUnreachable(unreachable: ReadonlyMap<string, AggregateKey>): string {
  const named = [...unreachable.keys()].slice(0, namedMax).join(', ')
  const more = unreachable.size > namedMax ? ` and ${unreachable.size - namedMax} more` : ''
  return `${named}${more} could not be read, because no leader can be reached`
}

/**
 * Wraps the sources so that unreachable aggregates are recorded, and each leaderless partition delays the story only
 * once.
 */
export function skippingLeaderless(
  sources: Omit<StorySources, 'unreachable'>,
  partitionOf: (aggregate: AggregateKey) => number,
): StorySources {
  const unreachable = new Map<string, AggregateKey>()
  const leaderless = new Set<number>()
  async function ask<Answer>(
    aggregate: AggregateKey,
    nothing: Answer,
    asking: () => Promise<Answer>,
  ): Promise<Answer> {
    const partition = partitionOf(aggregate)
    try {
      if (!leaderless.has(partition)) return await asking()
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error
      leaderless.add(partition)
    }
    const process = processOf(aggregate.type)
    unreachable.set(
      process === undefined ? aggregateName(aggregate) : `${sources.nameOf(process)} for ${aggregate.id}`,
      aggregate,
    )
    return nothing
  }
  return {
    ...sources,
    unreachable,
    events: (aggregate, range) => ask(aggregate, [], () => sources.events(aggregate, range)),
    sequenceOf: aggregate => ask(aggregate, 0, () => sources.sequenceOf(aggregate)),
    resultOf: (aggregate, commandId) =>
      ask(aggregate, { type: 'unknown' }, () => sources.resultOf(aggregate, commandId)),
    refusalsOf: aggregate => ask(aggregate, [], () => sources.refusalsOf(aggregate)),
  }
}

/** Returns null if nothing has this name. */
export async function buildStory(
  sources: StorySources,
  of: string,
  { nowMs, linkedOnly = false, findWaits }: StoryRequest,
): Promise<Story | null> {
  const beginning = await findStart(sources, of, linkedOnly)
  if (beginning === null) return null
  const boxes = new Map<string, LooseBox>()
  const notes = new Set(beginning.notes)
  const events: StoryParts['events'][number][] = []
  const instances = new Map<string, { instance: Instance; loading: Promise<readonly EventEnvelope[]> }>()
  const firstMs = Math.min(...beginning.events.map(({ time }) => Date.parse(time)))
  const effects = linkedOnly ? undefined : sources.finder.promptEffects(firstMs)

  const isFull = (more = 1): boolean => {
    if (boxes.size + more <= boxesMax) return false
    notes.add(`The story has more than ${boxesMax} steps, and the rest are left out.`)
    return true
  }

  function stepsOf(instance: Instance): Promise<readonly EventEnvelope[]> {
    const aggregate = { type: instanceType(instance.stored), id: instance.id }
    const known = instances.get(aggregateName(aggregate))
    if (known !== undefined) return known.loading
    const loading = (async () => {
      const from = Math.max(1, (await sources.sequenceOf(aggregate)) - eventsMax + 1)
      return (await sources.events(aggregate, { from, limit: eventsMax })).filter(
        ({ type }) => type === reactedType,
      )
    })()
    instances.set(aggregateName(aggregate), { instance, loading })
    return loading
  }

  async function visitEvent(event: EventEnvelope): Promise<void> {
    const { id, aggregate, commandId, metadata } = event
    const process = processOf(aggregate.type)
    if (process !== undefined)
      return await visitStepAt({ process, instance: aggregate.id, sequence: event.sequence })
    if (boxes.has(id) || isFull()) return
    const step = stepOfCommand(commandId)
    const cause = metadata[causationName]
    const because =
      step === null ? (cause ?? null) : `${instanceType(step.process)}/${step.instance}/${step.sequence}`
    boxes.set(id, eventBox(event, because))
    const caused = await effects?.of(id, Date.parse(event.time), await sources.isHandled(event))
    const led = visitEffects(caused ?? [])
    const receivers = sources.instancesOf(event)
    events.push({ event, instances: receivers })
    const reactions = receivers.map(async instance => {
      const steps = await stepsOf(instance)
      if (steps.some(isOfRun)) return await visitRun(instance, steps)
      // An activity has one step for each page of an event.
      const found = steps.filter(({ data }) => {
        const { input } = data as Reacted
        return input.type === 'event' && input.id === id
      })
      await Promise.all(found.map(one => visitStep(instance, one)))
    })
    const before = step === null ? causeOf(cause) : visitStepAt(step)
    await Promise.all([led, ...reactions, before, visitRestOfCommand(event)])
    if (step?.sequence === 0) await linkToTurn(event, step.process, step.instance)
  }

  async function visitEffects(ids: readonly string[]): Promise<void> {
    const caused = ids.filter(id => !boxes.has(id))
    // An event may have many effects, such as one per customer.
    const loaded = isFull(caused.length) ? caused.slice(0, boxesMax - boxes.size) : caused
    await Promise.all(loaded.map(async id => visitAll(await loadEvent(sources, id))))
  }

  /** A refused command that an operator has retried has a new id, so only the search finds it. */
  async function visitRetried({ metadata, time }: EventEnvelope): Promise<void> {
    const cause = metadata[causationName]
    if (cause !== undefined) await visitEffects((await effects?.of(cause, Date.parse(time), true)) ?? [])
  }

  /** The id of a run's command has its mark, and no sequence. */
  async function linkToTurn({ id, commandId }: EventEnvelope, stored: string, run: string): Promise<void> {
    const instance = { stored, name: sources.nameOf(stored), id: run }
    const turn = (await stepsOf(instance)).find(({ data }) =>
      (data as Reacted).sends?.some(({ mark }) => commandId.includes(`/${mark}~`)),
    )
    const box = boxes.get(id)
    if (turn !== undefined && box !== undefined) boxes.set(id, { ...box, because: turn.id })
  }

  /** The events whose command has been looked up. */
  const inKnownCommand = new Set<string>()

  async function visitRestOfCommand(event: EventEnvelope): Promise<void> {
    if (inKnownCommand.has(event.id)) return
    const ids = await sources.commandOf(event)
    if (ids === null)
      notes.add('Events that its commands wrote for other members of the group may be missing.')
    for (const id of ids ?? []) inKnownCommand.add(id)
    for (const id of ids ?? []) if (!boxes.has(id) && !isFull()) await visitAll(await loadEvent(sources, id))
  }

  const visitAll = async (events: readonly EventEnvelope[]): Promise<void> =>
    void (await Promise.all(events.map(visitEvent)))

  const causeOf = async (id: string | undefined): Promise<void> =>
    id === undefined ? undefined : await visitAll(await loadEvent(sources, id))

  async function visitStepAt({
    process,
    instance: id,
    sequence,
  }: NonNullable<ReturnType<typeof stepOfCommand>>): Promise<void> {
    const instance = { stored: process, name: sources.nameOf(process), id }
    const steps = await stepsOf(instance)
    if (steps.some(isOfRun)) return await visitRun(instance, steps)
    const found = steps.find(step => step.sequence === sequence)
    if (found !== undefined) await visitStep(instance, found)
  }

  const callsOfRuns = new Map<readonly EventEnvelope[], readonly TrackedCall[]>()

  /** A run is one function, so each of its turns follows from all earlier ones. */
  async function visitRun(instance: Instance, steps: readonly EventEnvelope[]): Promise<void> {
    if (callsOfRuns.has(steps)) return
    callsOfRuns.set(steps, followCalls(steps))
    const omitted = (steps[0]?.sequence ?? 1) - 1
    if (omitted > 0)
      notes.add(`The first ${omitted} steps of the run ${instance.name}/${instance.id} are left out.`)
    // The newest steps say what the run is waiting for, so they come first if the story is full.
    await Promise.all(
      steps
        .filter(hasOwnBox)
        .toReversed()
        .map(step => visitStep(instance, step)),
    )
  }

  async function visitDecider(commandId: string): Promise<void> {
    const step = stepOfCommand(commandId)
    if (step !== null) await visitStepAt(step)
  }

  /**
   * Only the list shows that a target has failed on a command (attempt 1). An aggregate that has ended stores no outcome
   * either, so the same holds for its rejection if the instance has ended too (attempt 2).
   */
  async function listedResult(
    { stored, id }: Instance,
    origin: { readonly sequence: number; readonly ordinal: number },
    attempt: 1 | 2,
  ): Promise<CommandResult> {
    const listingId = refusedId(outputEntry(id, origin), stored, attempt)
    const listing = await sources.resultOf(refusedKey(stored), listingId)
    const refused = listing.type === 'accepted' ? (listing.events[0]?.data as RefusedCommand) : undefined
    return refused === undefined ? { type: 'unknown' } : { type: 'refused', reason: refused.message }
  }

  async function visitStep(instance: Instance, step: EventEnvelope): Promise<void> {
    if (boxes.has(step.id) || isFull()) return
    const { sequence } = step
    const { input, sends = [] } = step.data as Reacted
    const steps = await stepsOf(instance)
    const later = steps.filter(one => one.sequence > sequence)
    const reacted = later.map(one => ({ step: one, data: one.data as Reacted }))
    const ids = sends.map(({ mark }, ordinal) =>
      outputId(instance.stored, instance.id, { sequence, ordinal, mark }),
    )
    if (boxes.has(step.id)) return
    const box = withTurn(stepBox(instance, step, reacted), step, later, callsOfRuns.get(steps))
    boxes.set(step.id, box)
    const hasEnded = box.isEnd || reacted.some(({ data }) => data.ended === true)
    const failedOn = new Set<string>()
    const results = await Promise.all(
      sends.map(async ({ aggregate }, ordinal) => {
        const id = ids[ordinal] ?? ''
        const result = await sources.resultOf(aggregate, id)
        // After an import, this may be the result of an imported command with the same id.
        const isInDoubt = result.type === 'accepted' && mayBeOfOtherCommand(result.events[0], step.metadata)
        if (isInDoubt) {
          const own = await sources.resultOf(aggregate, renewedId(id, step.metadata))
          if (own.type !== 'unknown') return own
        }
        // A run lists no commands.
        if ((result.type !== 'unknown' && !isInDoubt) || box.calls !== undefined) return result
        let listed = await listedResult(instance, { sequence, ordinal }, 1)
        const isFirstAttempt = listed.type === 'refused'
        if (!isFirstAttempt && (hasEnded || isInDoubt))
          listed = await listedResult(instance, { sequence, ordinal }, 2)
        if (isFirstAttempt || isInDoubt) failedOn.add(id)
        return listed.type === 'unknown' ? result : listed
      }),
    )
    const received = reacted.flatMap(({ data }) =>
      data.input.type === 'rejection' && data.waits === undefined ? data.input.commandId : [],
    )
    const isUnreceived = (id: string): boolean =>
      box.calls === undefined && hasEnded && !received.includes(id) && !failedOn.has(id)
    const commands = box.commands.map((command, ordinal) =>
      withResult(command, results[ordinal], isUnreceived(ids[ordinal] ?? '')),
    )
    boxes.set(step.id, { ...box, commands })
    // Fired timers and rejections are consequences of this step.
    const next = reacted.filter(
      ({ data: { input: trigger } }) =>
        (trigger.type === 'timer' && trigger.setBy === sequence && box.calls === undefined) ||
        (trigger.type === 'rejection' && ids.includes(trigger.commandId)),
    )
    // No event leads to the step in which an operator ended this run.
    const end = box.isEnd ? undefined : reacted.find(({ data }) => data.ended === true)
    if (end?.data.operator !== undefined) next.push(end)
    await Promise.all([
      ...results.map(async result => result.type === 'accepted' && visitAll(result.events)),
      ...next.map(one => visitStep(instance, one.step)),
      results.some(({ type }) => type === 'refused') ? visitRetried(step) : undefined,
      input.type === 'event' ? causeOf(input.id) : undefined,
      input.type === 'timer'
        ? visitStepAt({ process: instance.stored, instance: instance.id, sequence: input.setBy })
        : undefined,
      input.type === 'rejection' ? visitDecider(input.commandId) : undefined,
    ])
  }

  const { aggregate, older } = beginning
  await visitAll([...(older?.starters ?? []), ...beginning.events])
  for (const event of older?.samples ?? [])
    if (!boxes.has(event.id)) events.push({ event, instances: sources.instancesOf(event) })
  if (aggregate !== undefined)
    for (const refusal of await sources.refusalsOf(aggregate)) {
      // The refusals of process commands are shown at the step that sent them.
      if (refusal.commandId.startsWith(ownIdPrefix) || Date.parse(refusal.time) > nowMs) continue
      const box = refusalBox(aggregate, refusal)
      boxes.set(box.id, box)
    }
  const lookedBackTo = effects?.finish() ?? null
  if (lookedBackTo !== null)
    notes.add(
      `Commands that handlers or other clients sent before ${lookedBackTo} may be missing. The search continues, so repeat the request in a few seconds.`,
    )
  const loaded = await Promise.all(
    instances.values().map(async ({ instance, loading }) => ({ instance, steps: await loading })),
  )
  const begun = loaded.filter(({ steps }) => steps.length > 0)
  const { unreachable } = sources
  const waits = await findWaits({ subject: aggregate, events, instances: begun, boxes, unreachable, notes })
  if (unreachable.size > 0) notes.add(`The story is incomplete: ${describeUnreachable(unreachable)}.`)
  return {
    about: beginning.about,
    ...arrange([...boxes.values()], aggregate),
    waits,
    notes: [...notes],
    ...(lookedBackTo !== null && { isSearching: true }),
  }
}

/** Maps each step to the id of the step before it in its instance, among those that the story has. */
function findPreviousSteps(found: readonly LooseBox[]): ReadonlyMap<LooseBox, string | undefined> {
  const sequenceOf = ({ id }: LooseBox): number => Number(id.slice(id.lastIndexOf('/') + 1))
  const steps = found.filter(({ kind }) => kind === 'step').toSorted((a, b) => sequenceOf(a) - sequenceOf(b))
  const instances = Map.groupBy(steps, ({ id }) => id.slice(0, id.lastIndexOf('/')))
  return new Map(instances.values().flatMap(own => own.map((box, at) => [box, own[at - 1]?.id] as const)))
}

/**
 * Orders boxes by time, but never before their cause, because the leaders' clocks differ. Process lanes come first,
 * then the requested aggregate.
 */
export function arrange(
  found: readonly LooseBox[],
  aggregate: AggregateKey | undefined,
): Pick<Story, 'lanes' | 'boxes'> {
  const known = new Map(found.map(box => [box.id, box]))
  const ordered = new Set<(typeof found)[number]>()
  const open = new Set<string>()
  const previousSteps = findPreviousSteps(found)
  const addAfterCauses = (box: (typeof found)[number]): void => {
    // Guard against cycles, which only a broken history can contain.
    if (ordered.has(box) || open.has(box.id)) return
    open.add(box.id)
    // The steps of an instance keep their order, even within one millisecond.
    for (const id of [previousSteps.get(box) ?? null, box.because, box.told]) {
      const cause = id === null ? undefined : known.get(id)
      if (cause !== undefined) addAfterCauses(cause)
    }
    ordered.add(box)
  }
  // A run's turn follows the events of its earlier commands, which may have the same time.
  const turnsLast = ({ calls }: LooseBox): number => (calls === undefined ? 0 : 1)
  for (const box of found.toSorted((a, b) => a.time.localeCompare(b.time) || turnsLast(a) - turnsLast(b)))
    addAfterCauses(box)
  const lanes = new Map<string, StoryLane>()
  for (const { of } of ordered) lanes.getOrInsert(`${of.kind} ${aggregateName(of.aggregate)}`, of)
  const rankOf = ({ kind, aggregate: own }: StoryLane): number =>
    kind === 'process'
      ? 0
      : aggregate !== undefined && aggregateName(own) === aggregateName(aggregate)
        ? 1
        : 2
  const columns = [...lanes.values()].toSorted((a, b) => rankOf(a) - rankOf(b))
  const boxes = [...ordered].map(
    ({ of, ...box }): StoryBox => ({
      ...box,
      // The cause may be missing from the story. `told` stays, because it determines who may read the step.
      because: box.because !== null && known.has(box.because) ? box.because : null,
      lane: columns.findIndex(
        lane => lane.kind === of.kind && aggregateName(lane.aggregate) === aggregateName(of.aggregate),
      ),
    }),
  )
  return { lanes: columns, boxes }
}

/** Returns `nothing` for an unknown aggregate, which has no events. */
export const orNothing = async <Result>(reading: Promise<Result>, nothing: Result): Promise<Result> => {
  try {
    return await reading
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_AGGREGATE_TYPE', 'ENTITY_NOT_FOUND', 'INVALID_ARGUMENT')) return nothing
    throw error
  }
}
