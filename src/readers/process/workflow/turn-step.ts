// Builds the step that records a turn. Its commands, timers and end go into the fields that every instance has.
import { commandMark } from '../derived-id.ts'
import type { Reacted } from '../instance-state.ts'
import type { StoredTimer } from '../instance-timers.ts'
import type { Due, Request } from './create-flow.ts'
import type { Progress } from './execution.ts'
import type { FailingStep, RunState } from './flow.ts'
import type { Open, RunRecord } from './run-record.ts'
import {
  type Retry,
  reportedAttempts,
  retryTimer,
  type Start,
  type Stop,
  type Turn,
  waitTimer,
} from './turns.ts'

const shownMax = 10
/** A stopped run waits for other code, not for its time. The timer only marks it in the checkpoint. */
const stoppedMs = 10 * 365 * 86_400_000

/** What the function has received, and what the calls have left to record. */
export interface TurnInput extends Pick<Turn, 'timeMs' | 'version' | 'subjectKeys' | 'answers'> {
  readonly retries: readonly { readonly retry: Retry; readonly delayMs: number }[]
}

/** What follows from the turn. `stopped` keeps the stop that the run already has, unless `isNew` is set. */
export type TurnResult =
  | Exclude<Progress, { readonly type: 'stopped' }>
  | { readonly type: 'stopped'; readonly stop: Stop; readonly isNew: boolean }

const timer = (name: string, delayMs: number): StoredTimer => ({ name, delayMs, sends: [] })

const delayOf = (due: Due, timeMs: number): number =>
  'atMs' in due ? Math.max(0, due.atMs - timeMs) : due.delayMs

const startOf = (request: Request): Start =>
  request.kind === 'wait'
    ? { name: request.name, kind: 'wait', types: request.types }
    : { name: request.name, kind: request.kind }

export function turnStep(record: RunRecord, { retries, ...input }: TurnInput, result: TurnResult): Reacted {
  const answered = new Set(input.answers.map(({ name }) => name))
  const remaining = [...record.open.values()].filter(({ start }) => !answered.has(start.name))
  const requests = result.type === 'waiting' ? result.requests : []
  const sends = requests.flatMap(({ name, send }) =>
    send ? { ...send, mark: commandMark(name, record.metadata) } : [],
  )
  const numberOf = (name: string): number => record.open.get(name)?.number ?? 0
  const timers = [
    ...requests.flatMap(({ due }, at) =>
      due === undefined ? [] : timer(waitTimer(record.starts + at + 1), delayOf(due, input.timeMs)),
    ),
    ...retries.map(({ retry, delayMs }) => timer(retryTimer(numberOf(retry.name), retry.attempts), delayMs)),
    ...(result.type === 'stopped' && result.isNew ? [timer(result.stop.timer, stoppedMs)] : []),
  ]
  const isStopReplaced = result.type !== 'stopped' || result.stop.timer !== record.stop?.timer
  const over = [...answered]
    .map(name => waitTimer(numberOf(name)))
    .concat((isStopReplaced && record.stop?.timer) || [])
  const cancelled =
    result.type === 'ended' ? [...record.timers] : over.filter(name => record.timers.has(name))
  const owesCommands = sends.length > 0 || remaining.some(({ command }) => command !== undefined)
  const turn: Turn = {
    number: record.turns + 1,
    ...input,
    starts: requests.map(startOf),
    ...(retries.length > 0 && { retries: retries.map(({ retry }) => retry) }),
    ...(result.type === 'stopped' && { stop: result.stop }),
    ...(owesCommands && { owesCommands }),
  }
  return {
    input: { type: 'none' },
    turn,
    state: stateAfter(result, remaining, turn),
    ...(sends.length > 0 && { sends }),
    ...(timers.length > 0 && { timers }),
    ...(cancelled.length > 0 && { cancelled }),
    ...(result.type === 'ended' && { ended: true }),
  }
}

function stateAfter(
  result: TurnResult,
  remaining: readonly Open[],
  { starts, retries = [] }: Turn,
): RunState {
  if (result.type === 'ended') return result.state
  if (result.type === 'stopped') return { status: 'stopped', reason: result.stop.reason }
  const waitingFor = [...remaining.slice(0, shownMax).map(({ start }) => start), ...starts.slice(0, shownMax)]
  const moreWaiting = remaining.length + starts.length - shownMax
  const reported = [...retries, ...remaining.flatMap(({ retry }) => retry ?? [])].filter(
    one => one.attempts >= reportedAttempts,
  )
  const [worst] = reported
  const others = [...new Set(reported.map(({ name }) => name))].slice(1, 1 + shownMax)
  const failing: FailingStep | undefined = worst && {
    step: worst.name,
    attempts: worst.attempts,
    message: worst.message,
    ...(others.length > 0 && { others }),
    ...(result.heldBack !== undefined && { holdsBack: result.heldBack }),
  }
  return {
    status: 'running',
    waitingFor: waitingFor.slice(0, shownMax).map(({ name }) => name),
    ...(moreWaiting > 0 && { moreWaiting }),
    ...(failing && { failing }),
  }
}
