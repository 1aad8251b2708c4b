// Describes the turns of a workflow's run: each step and wait that a turn has begun, and what has become of it since.
import type { StoryCall } from '../../api/status/story-api.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Reacted } from '../../readers/process/process-aggregate.ts'
import type { RunState } from '../../readers/process/workflow/flow.ts'
import { isRetryTimer, type Start, type Turn } from '../../readers/process/workflow/turns.ts'
import type { LooseBox } from './story-boxes.ts'

const dataOf = (step: EventEnvelope): Reacted => step.data as Reacted

export const isOfRun = (step: EventEnvelope): boolean =>
  dataOf(step).turn !== undefined || dataOf(step).received !== undefined

/** A fired timer, and a turn that has only recorded results, appear in the calls of an earlier turn. */
export function hasOwnBox(step: EventEnvelope): boolean {
  const { input, turn, ended } = dataOf(step)
  if (turn === undefined) return input.type === 'event' || ended === true
  return turn.starts.length > 0 || turn.stop !== undefined || ended === true
}

/** Adds a turn's calls to the box of its step. `later` are the run's later steps. Other boxes are returned unchanged. */
export function withTurn(box: LooseBox, step: EventEnvelope, later: readonly EventEnvelope[]): LooseBox {
  const { turn, state, timers = [] } = dataOf(step)
  if (turn === undefined) return box
  const waitTimers = timers.filter(({ name }) => !isRetryTimer(name)).values()
  const calls = turn.starts.flatMap(start => {
    const due = start.kind === 'wait' ? dueOf(step, waitTimers.next().value?.delayMs) : null
    const call = followCall(start, due, later)
    // A command is already in the box, unless it cannot be delivered.
    return start.kind === 'send' && (call.attempts === 0 || call.state !== 'waits') ? [] : [call]
  })
  const isNewest = !later.map(dataOf).some(one => one.turn !== undefined || one.ended === true)
  const run = state as RunState
  return {
    ...box,
    title: `turn ${turn.number}`,
    timers: [],
    calls,
    reason: run.status === 'failed' ? run.error.message : (turn.stop?.reason ?? null),
    ...(turn.stop !== undefined && isNewest && { isStopped: true }),
  }
}

const dueOf = ({ time }: EventEnvelope, delayMs: number | undefined): string | null =>
  delayMs === undefined ? null : new Date(Date.parse(time) + delayMs).toISOString()

function followCall(start: Start, due: string | null, later: readonly EventEnvelope[]): StoryCall {
  const { name } = start
  const kind = start.kind === 'wait' && start.types.length === 0 ? 'sleep' : start.kind
  let call: StoryCall = { name, kind, state: 'waits', endedAt: null, due, attempts: 0, reason: null }
  for (const step of later) {
    const { turn, ended } = dataOf(step)
    if (turn !== undefined) call = withRetry(call, step, turn)
    const answer = turn?.answers.find(one => one.name === name)
    if (answer === undefined && ended !== true) continue
    const over = { ...call, endedAt: step.time, due, reason: null }
    if (answer === undefined) return { ...over, state: 'abandoned' }
    if (answer.failure !== undefined) return { ...over, state: 'failed', reason: answer.failure.message }
    return { ...over, state: kind === 'wait' && answer.input === undefined ? 'timedOut' : 'done' }
  }
  return call
}

function withRetry(call: StoryCall, step: EventEnvelope, { retries = [] }: Turn): StoryCall {
  const at = retries.findIndex(({ name }) => name === call.name)
  const retry = retries[at]
  if (retry === undefined) return call
  const timer = dataOf(step).timers?.filter(({ name }) => isRetryTimer(name))[at]
  return { ...call, attempts: retry.attempts, reason: retry.message, due: dueOf(step, timer?.delayMs) }
}
