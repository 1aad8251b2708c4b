// Follows each step, command and wait of a run through its turns, from its start to its outcome.
import { type RunCall, type RunResult, resultCharactersMax } from '../../api/status/run-timeline.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import type { Reacted } from '../../readers/process/instance-state.ts'
import type { StoredTimer } from '../../readers/process/instance-timers.ts'
import { type Answer, isRetryTimer, isStopTimer, type Turn } from '../../readers/process/workflow/turns.ts'

export interface TrackedCall {
  call: Omit<RunCall, 'result'>
  /** The step that began it. It is undefined if the steps that were read have only a retry of it. */
  readonly sequence: number | undefined
  readonly target?: AggregateKey | undefined
  /** The name of its pending timer. */
  timer?: string | undefined
  /** Serialising a result is costly, and only a timeline shows it. */
  result?: () => RunResult | null
}

/** `steps` are consecutive. The calls are in the order of their start. */
export function followCalls(steps: readonly EventEnvelope[]): readonly TrackedCall[] {
  const all: TrackedCall[] = []
  const open = new Map<string, TrackedCall>()
  const byTimer = new Map<string, TrackedCall>()
  const inputs = new Map<number, EventEnvelope>()
  const begin = (one: TrackedCall): TrackedCall => {
    all.push(one)
    return one
  }
  for (const step of steps) {
    const { input, turn, received, cancelled = [], ended } = step.data as Reacted
    if (received !== undefined) inputs.set(step.sequence, received)
    for (const name of input.type === 'timer' ? [input.name] : cancelled) {
      const one = byTimer.get(name)
      if (one?.timer !== name) continue
      one.timer = undefined
      if (isRetryTimer(name)) one.call = { ...one.call, due: null }
    }
    for (const answer of turn?.answers ?? []) {
      const one = open.get(answer.name)
      if (one !== undefined) finish(one, step, { ...answer, ...eventOf(answer, inputs) })
      open.delete(answer.name)
    }
    for (const one of turn === undefined ? [] : callsOfTurn(step, turn)) {
      const known = open.getOrInsertComputed(one.call.name, () => begin(one))
      const { due, attempts, reason } = one.call
      Object.assign(known, { timer: one.timer, call: { ...known.call, due, attempts, reason } })
      if (one.timer !== undefined) byTimer.set(one.timer, known)
    }
    // The commands of an ended run are still sent.
    for (const one of ended === true ? open.values() : []) {
      if (one.call.kind === 'send') continue
      one.call = { ...one.call, state: 'abandoned', endedAt: step.time, reason: null }
      open.delete(one.call.name)
    }
  }
  return all
}

/** Returns the calls that the turn starts, and those whose retry it records. */
export function callsOfTurn(
  step: EventEnvelope,
  { number, starts, retries = [] }: Turn,
): readonly TrackedCall[] {
  const { timers = [], sends = [] } = step.data as Reacted
  const targets = sends.values()
  const retryTimers = timers.filter(({ name }) => isRetryTimer(name)).values()
  const waitTimers = timers.filter(({ name }) => !isRetryTimer(name) && !isStopTimer(name)).values()
  const common = { turn: number, startedAt: step.time, state: 'waits', endedAt: null } as const
  const dueOf = (timer: StoredTimer | undefined): string | null =>
    timer === undefined ? null : new Date(Date.parse(step.time) + timer.delayMs).toISOString()
  return [
    ...starts.map((start): TrackedCall => {
      const timer = start.kind === 'wait' ? waitTimers.next().value : undefined
      const kind = start.kind === 'wait' && start.types.length === 0 ? 'sleep' : start.kind
      return {
        call: { name: start.name, kind, ...common, due: dueOf(timer), attempts: 0, reason: null },
        sequence: step.sequence,
        target: kind === 'send' ? targets.next().value?.aggregate : undefined,
        timer: timer?.name,
      }
    }),
    ...retries.map(({ name, attempts, message: reason }): TrackedCall => {
      const timer = retryTimers.next().value
      const call = { name, kind: kindOfCall(name), ...common, due: dueOf(timer), attempts, reason }
      return { call, sequence: undefined, timer: timer?.name }
    }),
  ]
}

/** Only the name of a command has a slash, in its target. */
export const kindOfCall = (name: string): 'send' | 'step' => (name.includes('/') ? 'send' : 'step')

function eventOf(
  { event, input }: Answer,
  inputs: ReadonlyMap<number, EventEnvelope>,
): Pick<Answer, 'event'> {
  const found = event ?? (input === undefined ? undefined : inputs.get(input))
  return found === undefined ? {} : { event: found }
}

function finish(one: TrackedCall, step: EventEnvelope, answer: Answer): void {
  const { kind, due } = one.call
  const { failure, input, attempts: retried = one.call.attempts } = answer
  const isTimedOut = kind === 'wait' && input === undefined
  one.call = {
    ...one.call,
    state: failure !== undefined ? 'failed' : isTimedOut ? 'timedOut' : 'done',
    endedAt: step.time,
    due: kind === 'wait' || kind === 'sleep' ? due : null,
    attempts: retried + (kind === 'step' && failure?.code === 'permanent' ? 1 : 0),
    reason: failure?.message ?? null,
  }
  if (one.call.state === 'done' && kind !== 'sleep') one.result = () => resultOf(step, shownValue(answer))
}

function shownValue({ value, sent, event }: Answer): unknown {
  if (event !== undefined) return { id: event.id, type: event.type, data: event.data }
  return sent?.events?.map(({ id, type, data }) => ({ id, type, data })) ?? value
}

/** `step` holds the value, unless it is erased. */
export function resultOf(step: EventEnvelope, value: unknown): RunResult | null {
  if (step.isErased === true) return { json: null, state: 'erased' }
  const json = value === undefined ? undefined : stringifyStored(value)
  if (json === undefined) return null
  return json.length > resultCharactersMax
    ? { json: json.slice(0, resultCharactersMax).toWellFormed(), state: 'cut' }
    : { json, state: 'whole' }
}
