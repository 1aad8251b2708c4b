// Finds what a run is waiting for. Its newest steps say what is open, and its leader says how each call is going.
import { type StoryWait, storyWait } from '../../api/status/story-waits.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { counted } from '../../core/text/counted.ts'
import type { InstanceState, Reacted } from '../../readers/process/instance-state.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import type { RunState } from '../../readers/process/workflow/flow.ts'
import type { LeaderWork } from './read-work.ts'
import { callsOfTurn, followCalls, kindOfCall, type TrackedCall } from './run-calls.ts'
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

/** A run can have thousands of open calls. Those that have failed come first. */
const callsMax = 100
/** The number of older steps that are read, because they have set a pending timer. */
const olderStepsMax = 20

export interface RunWaits {
  /** Undefined if the run has not begun. */
  readonly state: RunState | undefined
  readonly waits: readonly StoryWait[]
  /** Says how many open calls are left out. */
  readonly note?: string
}

/** `steps` are the newest of the run. */
export async function waitsOfRun(
  sources: WaitSources,
  run: Instance,
  steps: readonly EventEnvelope[],
): Promise<RunWaits> {
  const aggregate = { type: instanceType(run.stored), id: run.id }
  const stored =
    steps[0]?.sequence === 1 ? undefined : ((await sources.stateOf(aggregate)) as InstanceState | undefined)
  const newest = steps.map(({ data }) => data as Reacted).findLast(step => 'state' in step) ?? stored
  const found = newest?.state as RunState | undefined
  const state = found?.status === undefined ? undefined : found
  const owner = { kind: 'workflow', name: run.name, instance: run.id } as const
  if (state === undefined)
    return { state, waits: [storyWait({ owner, kind: 'wait', name: 'its start event' })] }
  const recent = followCalls(steps).filter(({ call }) => call.state === 'waits')
  const isOver = state.status !== 'running' && state.status !== 'stopped'
  if (isOver && recent.length === 0) return { state, waits: [] }

  const older = stored === undefined ? [] : await olderCalls(sources, run, { steps, stored })
  const tracked = new Map([...older, ...recent].map(one => [one.call.name, one]))
  const open = [...tracked.values()].toSorted((a, b) => b.call.attempts - a.call.attempts).slice(0, callsMax)
  const timers = open.flatMap(({ timer }) => timer ?? [])
  const work = await sources.workOn({ aggregate, events: steps.slice(-1).map(asAsked), timers })
  const unknown = unknownWork(sources, aggregate, work)
  if (state.status === 'stopped') {
    const since = steps.findLast(({ data }) => (data as Reacted).turn !== undefined)?.time ?? null
    const stop = {
      state: 'stopped',
      since,
      reason: state.reason,
      resolve: retryCommand(owner, run.id),
    } as const
    const wait = storyWait({ owner, kind: 'run', name: run.id })
    // Neither corrected code nor a retry has an effect during a pause.
    return { state, waits: [{ ...wait, ...stop }, ...(work.isPaused === true ? [paused(wait, work)] : [])] }
  }
  const { waitingFor = [], moreWaiting = 0 } = state.status === 'running' ? state : {}
  const live = new Map(work.calls?.map(({ name, attempts }) => [name, attempts]))
  const attemptsOf = (name: string): number => live.get(name) || (tracked.get(name)?.call.attempts ?? 0)
  const names = [...new Set([...tracked.keys(), ...waitingFor, ...live.keys()])]
  const calls = names
    .toSorted((a, b) => attemptsOf(b) - attemptsOf(a))
    .slice(0, callsMax)
    .map(name => {
      const one = tracked.get(name)
      const wait = one ? recordedWait(owner, one) : storyWait({ owner, kind: kindOfCall(name), name })
      return withProgress(wait, work, one?.timer)
    })
  // Only the state counts the calls that began before the newest steps.
  const omitted = Math.max(names.length, waitingFor.length + moreWaiting) - calls.length
  const note = `The run ${run.name}/${run.id} is also waiting for ${counted(omitted, 'more call')}.`
  // The run's own lane matters if it fails, or if no call explains why the run does not continue.
  const ofRun = work.readers
    .filter(({ attempts = 0 }) => attempts > 0 || calls.length === 0)
    .map(lane => storyWait({ owner, kind: 'run', name: run.id, ...progressOf(owner, lane, run.id) }))
  return { state, waits: [...calls, ...ofRun, ...unknown], ...(omitted > 0 && { note }) }
}

/** Returns the open calls that began before the newest steps, as far as they have timers. */
async function olderCalls(
  sources: WaitSources,
  run: Instance,
  { steps, stored }: { readonly steps: readonly EventEnvelope[]; readonly stored: InstanceState },
): Promise<readonly TrackedCall[]> {
  const aggregate = { type: instanceType(run.stored), id: run.id }
  const setters = new Set(Object.values(stored.timers).map(({ setBy }) => setBy))
  const wanted = setters.values().filter(sequence => sequence < (steps[0]?.sequence ?? 0))
  const read = await Promise.all(
    wanted.take(olderStepsMax).map(from => sources.events(aggregate, { from, limit: 1 })),
  )
  return read.flat().flatMap(step => {
    const { turn } = step.data as Reacted
    const calls = turn === undefined ? [] : callsOfTurn(step, turn)
    return calls.filter(({ timer }) => timer !== undefined && stored.timers[timer]?.setBy === step.sequence)
  })
}

function recordedWait(owner: StoryWait['owner'], { call, sequence, target, timer }: TrackedCall): StoryWait {
  const { kind, name, due, attempts, reason, startedAt } = call
  const since = sequence === undefined ? null : startedAt
  const wait = storyWait({ owner, kind, name, aggregate: target ?? null, since, due, attempts, reason })
  if (attempts === 0 || timer === undefined) return wait
  return { ...wait, state: 'failing', resolve: retryCommand(owner, owner.instance ?? '') }
}

const paused = (wait: StoryWait, work: LeaderWork): StoryWait => ({
  ...wait,
  state: 'paused',
  cause: 'paused',
  resolve: resumeCommand(wait.owner, work),
})

const phases = { limit: 'limited', call: 'running', backoff: 'failing' } as const

/** Adds what only the leader knows: the attempts that are not recorded, limits and pauses. */
function withProgress(wait: StoryWait, work: LeaderWork, timer: string | undefined): StoryWait {
  const live = work.calls?.find(({ name }) => name === wait.name)
  if (live?.phase !== undefined) {
    const { phase, attempts, message = null, dueMs } = live
    const due = phase === 'backoff' ? timeOf(dueMs) : null
    return { ...wait, state: phases[phase], attempts, reason: message, due, resolve: null }
  }
  if (work.isPaused === true) return paused(wait, work)
  if (work.unknown !== undefined && wait.due === null) return { ...wait, state: 'unknown' }
  const { failure, obstacle = failure?.error } = work.timers?.find(({ name }) => name === timer) ?? {}
  return { ...wait, reason: wait.reason ?? obstacle ?? null }
}
