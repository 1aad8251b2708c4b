// Finds everything that the aggregates and instances of a story are waiting for.
import { sendName, waitsInBox } from '../../api/status/story-api.ts'
import { isTrouble, type StoryWait, storyWait } from '../../api/status/story-waits.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { pastIdPrefix } from '../../core/aggregate/system-types.ts'
import { counted } from '../../core/text/counted.ts'
import { isActivityProcess } from '../../readers/activity/activity-steps.ts'
import { isSameAggregateKey } from '../../readers/dead-letters/parked-events.ts'
import {
  type RefusedCommand,
  type RefusedCommands,
  refusedKey,
} from '../../readers/dead-letters/refused-commands.ts'
import type { InstanceState } from '../../readers/process/instance-state.ts'
import type { InstanceTimer } from '../../readers/process/instance-timers.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import type { StoryParts } from './build-story.ts'
import { type LeaderWork, noLeader } from './read-work.ts'
import { isOfRun } from './run-boxes.ts'
import { waitsOfRun } from './run-waits.ts'
import type { Instance } from './story-boxes.ts'
import {
  asAsked,
  progressOf,
  resumeCommand,
  retryCommand,
  timeOf,
  unknownWork,
  type WaitSources,
} from './wait-sources.ts'

/** An instance that serves many aggregates can have thousands of timers. The earliest are shown. */
const timersMax = 100

type Begun = StoryParts['instances'][number]

/** Sorts by date, and puts what needs an operator last, where a terminal shows it. */
export async function findWaits(sources: WaitSources, parts: StoryParts): Promise<readonly StoryWait[]> {
  const aggregates = Map.groupBy(parts.events, ({ event }) => aggregateName(event.aggregate))
  const processes = Map.groupBy(parts.instances, ({ instance }) => instance.stored)
  const found = await Promise.all([
    ...aggregates.values().map(events => waitsOfEvents(sources, events)),
    ...processes.entries().map(([stored, instances]) => listedWaits(sources, parts, stored, instances)),
    ...parts.instances.map(async one => {
      // An activity sends its commands while its event is unfinished, so that event stands for them.
      if (isActivityProcess(one.instance.stored)) return []
      if (!one.steps.some(isOfRun)) return await waitsOfInstance(sources, parts, one)
      const { waits, note } = await waitsOfRun(sources, one.instance, one.steps)
      if (note !== undefined) parts.notes.add(note)
      return waits
    }),
  ])
  const unread = [...parts.unreachable.values()].flatMap(one => unknownWork(sources, one, noLeader))
  const distinct = new Map(
    [...found.flat(), ...unread].map((wait, at) => [wait.owner.kind === 'partition' ? wait.name : at, wait]),
  )
  return [...distinct.values()].sort(
    (a, b) => Number(isTrouble(a)) - Number(isTrouble(b)) || (a.due ?? '').localeCompare(b.due ?? ''),
  )
}

/** The events belong to one aggregate. */
async function waitsOfEvents(sources: WaitSources, all: StoryParts['events']): Promise<readonly StoryWait[]> {
  const own = all
    .filter(({ event }) => !event.commandId.startsWith(pastIdPrefix))
    .toSorted((a, b) => a.event.sequence - b.event.sequence)
  const aggregate = own[0]?.event.aggregate
  if (aggregate === undefined) return []
  const events = own.map(({ event, instances }) => ({
    ...asAsked(event),
    instances: Object.fromEntries(instances.map(({ stored, id }) => [stored, id])),
  }))
  const work = await sources.workOn({ aggregate, events })
  const waits = work.readers.map(one => {
    const { kind, name, instance = null, event, type, sinceMs } = one
    const owner = { kind, name, instance }
    const progress = progressOf(owner, one, kind === 'query' ? aggregate.id : event)
    return storyWait({
      owner,
      kind: 'event',
      name: type,
      aggregate,
      event,
      since: timeOf(sinceMs),
      ...progress,
    })
  })
  return [...waits, ...unknownWork(sources, aggregate, work)]
}

const keyOf = ({ stored, id }: Instance) => ({ type: instanceType(stored), id })

/** Whether this step of an instance belongs to the story. An instance may also serve other aggregates. */
function isOfStory(
  { subject, boxes }: StoryParts,
  instance: Instance,
  sequence: number | undefined,
): boolean {
  return subject?.id === instance.id || boxes.has(`${aggregateName(keyOf(instance))}/${sequence}`)
}

/** Returns the timers of a process instance, and its commands without an outcome. */
async function waitsOfInstance(
  sources: WaitSources,
  parts: StoryParts,
  { instance, steps }: Begun,
): Promise<readonly StoryWait[]> {
  const aggregate = keyOf(instance)
  const owner = { kind: 'process', name: instance.name, instance: instance.id } as const
  const inBoxes = steps.flatMap(step => {
    const box = parts.boxes.get(step.id)
    return box === undefined ? [] : waitsInBox(box, owner).map(wait => ({ step, wait }))
  })
  const sends = inBoxes.filter(({ wait }) => wait.kind === 'send')
  // The steps that were read may not include the one that has set a timer, or all that have moved it.
  const state = (await sources.stateOf(aggregate)) as InstanceState | undefined
  const allTimers =
    state === undefined
      ? inBoxes.flatMap(({ wait }) => (wait.kind === 'timer' ? wait : []))
      : Object.entries(state.timers)
          .filter(([, timer]) => isTimerOfStory(parts, instance, timer))
          .map(([name, timer]) => timerWait(owner, name, timer))
          .sort((a, b) => (a.due ?? '').localeCompare(b.due ?? ''))
  const timers = allTimers.slice(0, timersMax)
  if (allTimers.length > timersMax)
    parts.notes.add(
      `The instance ${instance.name}/${instance.id} also has ${counted(allTimers.length - timersMax, 'later timer')}.`,
    )
  // A step whose commands all have an outcome is still unfinished while `rejected` fails.
  const refusedIn = (id: string | undefined) =>
    parts.boxes.get(id ?? '')?.commands.findLast(({ state }) => state === 'refused')
  const open = steps.filter(step => sends.some(one => one.step === step) || refusedIn(step.id) !== undefined)
  if (open.length + timers.length === 0) return []
  const events = open.map(asAsked)
  const work = await sources.workOn({ aggregate, events, timers: timers.map(({ name }) => name) })
  const [lane] = work.readers
  // The commands of an instance are sent in order, so only the first can be failing.
  const commands = sends.map(({ wait }, at) =>
    lane === undefined || (at > 0 && lane.state !== 'paused')
      ? wait
      : { ...wait, ...progressOf(owner, lane, instance.id) },
  )
  const refused = sends.length === 0 ? refusedIn(lane?.event) : undefined
  if (refused !== undefined && lane?.attempts) {
    const wait = { owner, name: sendName(refused.command, refused.aggregate), aggregate: refused.aggregate }
    commands.push(storyWait({ ...wait, kind: 'send', ...progressOf(owner, lane, instance.id) }))
  }
  return [
    ...timers.map(timer => withTimerWork(timer, work)),
    ...commands,
    ...unknownWork(sources, aggregate, work),
  ]
}

function isTimerOfStory(parts: StoryParts, instance: Instance, timer: InstanceTimer): boolean {
  const { subject } = parts
  const { setBy, firstSetBy, moved, sends } = timer
  return (
    [setBy, firstSetBy, moved?.origin].some(sequence => isOfStory(parts, instance, sequence)) ||
    (subject !== undefined && sends.some(({ aggregate }) => isSameAggregateKey(aggregate, subject)))
  )
}

const timerWait = (
  owner: StoryWait['owner'],
  name: string,
  { dueMs, every, sends }: InstanceTimer,
): StoryWait =>
  storyWait({
    owner,
    kind: 'timer',
    name,
    due: timeOf(dueMs ?? every?.turnMs),
    commands: sends.map(({ aggregate, command }) => ({ aggregate, command: command.type })),
  })

function withTimerWork(timer: StoryWait, work: LeaderWork): StoryWait {
  const { dueMs, failure, obstacle = null } = work.timers?.find(({ name }) => name === timer.name) ?? {}
  const wait = { ...timer, due: timer.due ?? timeOf(dueMs) }
  if (work.isPaused === true)
    return { ...wait, state: 'paused', cause: 'paused', resolve: resumeCommand(wait.owner, work) }
  if (failure === undefined) return { ...wait, reason: obstacle }
  return {
    ...wait,
    state: 'failing',
    attempts: failure.attempts,
    reason: failure.error,
    due: timeOf(failure.retryMs),
  }
}

/** Returns the refused commands and the parked events on the list of a process or an activity. */
async function listedWaits(
  sources: WaitSources,
  parts: StoryParts,
  stored: string,
  instances: readonly Begun[],
): Promise<readonly StoryWait[]> {
  const list = ((await sources.stateOf(refusedKey(stored))) ?? {}) as RefusedCommands
  const byId = new Map(instances.map(one => [one.instance.id, one]))
  return Object.values(list).flatMap(listed => {
    const begun = byId.get(listed.instance)
    if (begun === undefined) return []
    // A parked event holds back all later inputs of its instance.
    const isOwn =
      listed.event !== undefined || isOfStory(parts, begun.instance, Number.parseInt(listed.entry, 10))
    return isOwn ? listedWait(listed, begun) : []
  })
}

function listedWait(listed: RefusedCommand, { instance, steps }: Begun): StoryWait {
  const { entry, event, command, aggregate, code, message, time: since } = listed
  const { name, id } = instance
  const owner: StoryWait['owner'] = isActivityProcess(name)
    ? { kind: 'activity', name: name.slice(name.indexOf('.') + 1), instance: null }
    : { kind: steps.some(isOfRun) ? 'workflow' : 'process', name, instance: id }
  const resolve = retryCommand({ kind: 'process', name }, entry)
  const common = { owner, aggregate, since, reason: message === '' ? code : message, resolve }
  return event === undefined
    ? storyWait({ ...common, kind: 'send', name: sendName(command, aggregate), state: 'refused' })
    : storyWait({ ...common, kind: 'event', name: command, event, state: 'parked' })
}
