// Tells the story of a business case: from what was asked for back to what led to it, and on to all that came of it. Ids of commands of
// processes follow from their cause, and what a process did rests in its instance, so that each step leads to the next one by name. Only
// what handlers and other programs have sent because of an event has to be looked for.
import type { Story, StoryBox, StoryCommand, StoryLane, StoryTimer } from '../../api/story-api.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { parseEventId } from '../../core/record.ts'
import { causationName, ownIdPrefix } from '../../core/system-types.ts'
import type { Refusal } from '../../partition/refusals.ts'
import { outputId } from '../../reaction/derived-id.ts'
import { instanceType, processOf, type Reacted, reactedType } from '../../reaction/process-aggregate.ts'
import type { EventFinder } from './find-events.ts'

/** Nobody reads more at once. */
const boxesMax = 300
/** Of an aggregate that was asked for, and of an instance: the newest ones. */
const eventsMax = 100

export interface Instance {
  /** Of the process, now and in what is stored. */
  readonly name: string
  readonly stored: string
  readonly id: string
}

/** What became of a command of a process. */
export type CommandResult =
  | { readonly type: 'accepted'; readonly events: readonly EventEnvelope[] }
  | { readonly type: 'refused'; readonly reason: string }
  | { readonly type: 'unknown' }

export interface StorySources {
  /** By sequence, as the code has them now; none for an aggregate without events, whatever its type. */
  events(
    aggregate: AggregateKey,
    range: { readonly from: number; readonly limit: number },
  ): Promise<readonly EventEnvelope[]>
  /** 0 for none. */
  sequenceOf(aggregate: AggregateKey): Promise<number>
  resultOf(aggregate: AggregateKey, commandId: string): Promise<CommandResult>
  /** Instances of processes that this event belongs to. */
  instancesOf(event: EventEnvelope): readonly Instance[]
  /** The name of a process as it is now, by that in what is stored. */
  nameOf(process: string): string
  /** Commands that the aggregate refused, of people. */
  refusalsOf(aggregate: AggregateKey): Promise<readonly Refusal[]>
  readonly finder: EventFinder
  /** Aggregates that could not be asked, because nobody leads their partition who can be reached: by the name that people read. */
  readonly silent: Map<string, AggregateKey>
}

const nameOf = ({ type, id }: AggregateKey): string => `${type}/${id}`

/** The step that decided a command of a process; null for other commands, and where only a hash of its cause is left. */
export function stepOfCommand(
  commandId: string,
): { readonly process: string; readonly instance: string; readonly sequence: number } | null {
  const match = /^glyn:(?:out\/([^/]+)|again\/([^/]+)\/\d+)\/(\d+)\.\d+\/(.+)$/s.exec(commandId)
  if (match === null) return null
  const [, sent, again, sequence = '', instance = ''] = match
  return { process: sent ?? again ?? '', instance, sequence: Number(sequence) }
}

/** What was asked for, and the events that the story begins with. */
interface Beginning {
  readonly about: Story['about']
  readonly events: readonly EventEnvelope[]
  readonly notes: readonly string[]
  /** Whose refusals belong to it. */
  readonly aggregate?: AggregateKey
}

/** Null when nothing has this name. Throws TIMEOUT as long as that is not known. */
async function findBeginning(sources: StorySources, of: string): Promise<Beginning | null> {
  const slash = of.indexOf('/')
  if (slash > 0 && !of.startsWith(ownIdPrefix)) {
    const aggregate = { type: of.slice(0, slash), id: of.slice(slash + 1) }
    const sequence = await sources.sequenceOf(aggregate)
    if (sequence > 0) {
      const from = Math.max(1, sequence - eventsMax + 1)
      const events = await sources.events(aggregate, { from, limit: eventsMax })
      const notes = from === 1 ? [] : [`The first ${from - 1} events of ${of} are left out.`]
      return { about: { kind: 'aggregate', id: of }, events, notes, aggregate }
    }
    const events = await loadEvent(sources, of)
    // An aggregate with the name of the event was asked for in vain.
    if (events.length > 0) sources.silent.clear()
    if (events.length > 0) return { about: { kind: 'event', id: of }, events, notes: [] }
    checkAsked(sources)
  }
  const { ids, lookedBackTo } = await sources.finder.byId(of)
  const events = (await Promise.all(ids.slice(0, eventsMax).map(id => loadEvent(sources, id)))).flat()
  if (events.length === 0) checkAsked(sources)
  if (events.length === 0 && lookedBackTo !== null)
    throw new GlynError(
      'TIMEOUT',
      `${of} is not found since ${lookedBackTo}, and nobody has looked for it before that yet; ask again to go on`,
    )
  if (events.length === 0) return null
  const notes = [
    ...(lookedBackTo === null ? [] : [`Nobody has looked for ${of} before ${lookedBackTo}.`]),
    ...(ids.length > eventsMax ? [`Of ${of}, the first ${eventsMax} events are told.`] : []),
  ]
  const kind = events.some(({ commandId }) => commandId === of) ? 'command' : 'correlation'
  return { about: { kind, id: of }, events, notes }
}

async function loadEvent(sources: StorySources, id: string): Promise<readonly EventEnvelope[]> {
  const place = parseEventId(id)
  if (place === null) return []
  const found = await sources.events(place.aggregate, { from: place.sequence, limit: 1 })
  // In place of one that is removed comes the first that is left.
  const events = found.filter(({ sequence }) => sequence === place.sequence)
  return place.part === undefined ? events : events.filter(event => event.id === id)
}

/** What could not be asked may be there. */
function checkAsked({ silent }: StorySources): void {
  if (silent.size > 0) throw new GlynError('UNAVAILABLE', notAsked(silent))
}

const namedMax = 5

function notAsked(silent: ReadonlyMap<string, AggregateKey>): string {
  const named = [...silent.keys()].slice(0, namedMax).join(', ')
  const more = silent.size > namedMax ? ` and ${silent.size - namedMax} more` : ''
  return `${named}${more} could not be asked, because no leader can be reached`
}

/** Whoever cannot be asked is named, and holds up the others once and not again. */
export function askingOnce(
  sources: Omit<StorySources, 'silent'>,
  partitionOf: (aggregate: AggregateKey) => number,
): StorySources {
  const silent = new Map<string, AggregateKey>()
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
    silent.set(
      process === undefined ? nameOf(aggregate) : `${sources.nameOf(process)} for ${aggregate.id}`,
      aggregate,
    )
    return nothing
  }
  return {
    ...sources,
    silent,
    events: (aggregate, range) => ask(aggregate, [], () => sources.events(aggregate, range)),
    sequenceOf: aggregate => ask(aggregate, 0, () => sources.sequenceOf(aggregate)),
    resultOf: (aggregate, commandId) =>
      ask(aggregate, { type: 'unknown' }, () => sources.resultOf(aggregate, commandId)),
    refusalsOf: aggregate => ask(aggregate, [], () => sources.refusalsOf(aggregate)),
  }
}

/** Null when nothing has this name. `nowMs`: wall time. */
export async function tellStory(
  sources: StorySources,
  of: string,
  { nowMs }: { readonly nowMs: number },
): Promise<Story | null> {
  const beginning = await findBeginning(sources, of)
  if (beginning === null) return null
  const boxes = new Map<string, Omit<StoryBox, 'lane'> & { readonly of: StoryLane }>()
  const notes = new Set(beginning.notes)
  const instances = new Map<string, Promise<readonly EventEnvelope[]>>()
  const firstMs = Math.min(...beginning.events.map(({ time }) => Date.parse(time)))
  const effects = await sources.finder.effects(firstMs)
  if (effects.lookedBackTo !== null)
    notes.add(`What handlers have sent before ${effects.lookedBackTo} is not told yet; ask again.`)

  const isFull = (more = 1): boolean => {
    if (boxes.size + more <= boxesMax) return false
    notes.add(`It has more than ${boxesMax} steps, and the others are left out.`)
    return true
  }

  function stepsOf({ stored, id }: Pick<Instance, 'stored' | 'id'>): Promise<readonly EventEnvelope[]> {
    const aggregate = { type: instanceType(stored), id }
    const known = instances.get(nameOf(aggregate))
    if (known !== undefined) return known
    const loading = (async () => {
      const from = Math.max(1, (await sources.sequenceOf(aggregate)) - eventsMax + 1)
      return (await sources.events(aggregate, { from, limit: eventsMax })).filter(
        ({ type }) => type === reactedType,
      )
    })()
    instances.set(nameOf(aggregate), loading)
    return loading
  }

  async function visitEvent(event: EventEnvelope): Promise<void> {
    const { id, aggregate, commandId, metadata } = event
    if (boxes.has(id) || processOf(aggregate.type) !== undefined || isFull()) return
    const step = stepOfCommand(commandId)
    const cause = metadata[causationName]
    const because =
      step === null ? (cause ?? null) : `${instanceType(step.process)}/${step.instance}/${step.sequence}`
    boxes.set(id, {
      ...{ id, kind: 'event', title: event.type, time: event.time, data: event.data, because, told: null },
      ...{ reason: null, commands: [], timers: [], isEnd: false, isTimer: false },
      of: { kind: 'aggregate', name: nameOf(aggregate), aggregate },
    })
    const caused = effects.of(id).filter(effect => !boxes.has(effect))
    // There may be one for each customer.
    const loaded = isFull(caused.length) ? caused.slice(0, boxesMax - boxes.size) : caused
    const led = loaded.map(async effect => visitAll(await loadEvent(sources, effect)))
    const told = sources.instancesOf(event).map(async instance => {
      const steps = await stepsOf(instance)
      const found = steps.find(({ data }) => {
        const { input } = data as Reacted
        return input.type === 'event' && input.id === id
      })
      if (found !== undefined) await visitStep(instance, found)
    })
    const before = step === null ? causeOf(cause) : visitStepAt(step)
    await Promise.all([...led, ...told, before])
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
    const found = (await stepsOf(instance)).find(step => step.sequence === sequence)
    if (found !== undefined) await visitStep(instance, found)
  }

  async function visitDecider(commandId: string): Promise<void> {
    const step = stepOfCommand(commandId)
    if (step !== null) await visitStepAt(step)
  }

  async function visitStep(instance: Instance, step: EventEnvelope): Promise<void> {
    if (boxes.has(step.id) || isFull()) return
    const { sequence, time } = step
    const data = step.data as Reacted
    const { input, sends = [] } = data
    const later = (await stepsOf(instance)).filter(one => one.sequence > sequence)
    const reacted = later.map(one => ({ step: one, data: one.data as Reacted }))
    const ids = sends.map((_, ordinal) => outputId(instance.stored, instance.id, { sequence, ordinal }))
    if (boxes.has(step.id)) return
    const box = {
      ...{ id: step.id, kind: 'step' as const, time, data: null, because: null },
      ...{ title: titleOf(data), told: input.type === 'event' ? input.id : null },
      ...{ reason: data.why?.message ?? null, isEnd: data.ended === true, isTimer: input.type === 'timer' },
      timers: timersOf(step, reacted),
      of: {
        kind: 'process' as const,
        name: instance.name,
        aggregate: { type: instance.name, id: instance.id },
      },
    }
    const waiting = sends.map(
      ({ aggregate, command }): StoryCommand => ({
        ...{ aggregate, command: command.type, data: command.data, state: 'waits', reason: null },
      }),
    )
    boxes.set(step.id, { ...box, commands: waiting })
    const results = await Promise.all(
      sends.map(({ aggregate }, ordinal) => sources.resultOf(aggregate, ids[ordinal] ?? '')),
    )
    const commands = waiting.map((command, ordinal) => withResult(command, results[ordinal]))
    boxes.set(step.id, { ...box, commands })
    // A timer that fires, and news of a refusal, follow from this step.
    const next = reacted.filter(
      ({ data: { input: told } }) =>
        (told.type === 'timer' && told.setBy === sequence) ||
        (told.type === 'rejection' && ids.includes(told.commandId)),
    )
    await Promise.all([
      ...results.map(async result => result.type === 'accepted' && visitAll(result.events)),
      ...next.map(one => visitStep(instance, one.step)),
      input.type === 'event' ? causeOf(input.id) : undefined,
      input.type === 'timer'
        ? visitStepAt({ process: instance.stored, instance: instance.id, sequence: input.setBy })
        : undefined,
      input.type === 'rejection' ? visitDecider(input.commandId) : undefined,
    ])
  }

  function timersOf(
    { sequence, time, data }: EventEnvelope,
    later: readonly { readonly data: Reacted }[],
  ): readonly StoryTimer[] {
    return ((data as Reacted).timers ?? []).map(({ name, delayMs, sends }) => {
      const end = later.find(
        ({ data: { input, cancelled, timers, ended } }) =>
          (input.type === 'timer' && input.name === name && input.setBy === sequence) ||
          cancelled?.includes(name) === true ||
          timers?.some(timer => timer.name === name) === true ||
          ended === true,
      )
      const hasFired = end?.data.input.type === 'timer' && end.data.input.name === name
      const due = new Date(Date.parse(time) + delayMs).toISOString()
      const commands = sends.map(({ aggregate, command }) => ({ aggregate, command: command.type }))
      return { name, due, state: end === undefined ? 'waits' : hasFired ? 'fired' : 'cancelled', commands }
    })
  }

  await visitAll(beginning.events)
  const { aggregate } = beginning
  if (aggregate !== undefined)
    for (const refusal of await sources.refusalsOf(aggregate)) {
      // Those of processes stand where they were decided.
      if (refusal.commandId.startsWith(ownIdPrefix) || Date.parse(refusal.time) > nowMs) continue
      const id = `${nameOf(aggregate)} refused ${refusal.commandId}`
      boxes.set(id, {
        ...{ id, kind: 'refusal', title: refusal.command, time: refusal.time, reason: refusal.message },
        ...{ data: null, told: null, because: null, commands: [], timers: [], isEnd: false, isTimer: false },
        of: { kind: 'aggregate', name: nameOf(aggregate), aggregate },
      })
    }
  if (sources.silent.size > 0) notes.add(`Without what others know: ${notAsked(sources.silent)}.`)
  return { about: beginning.about, ...arrange([...boxes.values()], aggregate), notes: [...notes] }
}

const titleOf = ({ input }: Reacted): string => {
  switch (input.type) {
    case 'event':
      return input.event
    case 'timer':
      return input.name.startsWith('#') ? 'timer' : `timer ${input.name}`
    case 'rejection':
      return `refused: ${input.code}`
    case 'none':
      return 'what had waited'
  }
}

function withResult(command: StoryCommand, result: CommandResult = { type: 'unknown' }): StoryCommand {
  if (result.type === 'unknown') return command
  if (result.type === 'accepted') return { ...command, state: 'done' }
  return { ...command, state: 'refused', reason: result.reason }
}

/** Boxes by time, but none before what led to it: the clocks of leaders differ. Processes come first, then what was asked for. */
export function arrange(
  found: readonly (Omit<StoryBox, 'lane'> & { readonly of: StoryLane })[],
  aggregate: AggregateKey | undefined,
): Pick<Story, 'lanes' | 'boxes'> {
  const known = new Map(found.map(box => [box.id, box]))
  const ordered = new Set<(typeof found)[number]>()
  const open = new Set<string>()
  const place = (box: (typeof found)[number]): void => {
    // No cause is its own effect, but a broken history must not hold up the others.
    if (ordered.has(box) || open.has(box.id)) return
    open.add(box.id)
    for (const id of [box.because, box.told]) {
      const cause = id === null ? undefined : known.get(id)
      if (cause !== undefined) place(cause)
    }
    ordered.add(box)
  }
  for (const box of found.toSorted((a, b) => a.time.localeCompare(b.time))) place(box)
  const lanes = new Map<string, StoryLane>()
  for (const { of } of ordered) lanes.set(`${of.kind} ${nameOf(of.aggregate)}`, of)
  const rankOf = ({ kind, aggregate: own }: StoryLane): number =>
    kind === 'process' ? 0 : aggregate !== undefined && nameOf(own) === nameOf(aggregate) ? 1 : 2
  const columns = [...lanes.values()].toSorted((a, b) => rankOf(a) - rankOf(b))
  const boxes = [...ordered].map(
    ({ of, ...box }): StoryBox => ({
      ...box,
      // What led to it may be left out. What a process was told of says who may read of that.
      because: box.because !== null && known.has(box.because) ? box.because : null,
      lane: columns.findIndex(
        lane => lane.kind === of.kind && nameOf(lane.aggregate) === nameOf(of.aggregate),
      ),
    }),
  )
  return { lanes: columns, boxes }
}

/** An aggregate that nobody has heard of has no events. */
export const orNothing = async <Result>(reading: Promise<Result>, nothing: Result): Promise<Result> => {
  try {
    return await reading
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_AGGREGATE_TYPE', 'ENTITY_NOT_FOUND', 'INVALID_ARGUMENT')) return nothing
    throw error
  }
}
