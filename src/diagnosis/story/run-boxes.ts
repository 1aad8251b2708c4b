// Describes the turns of a workflow's run: each step and wait that a turn has begun, and what has become of it since.
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Reacted } from '../../readers/process/process-aggregate.ts'
import type { RunState } from '../../readers/process/workflow/flow.ts'
import type { TrackedCall } from './run-calls.ts'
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
export function withTurn(
  box: LooseBox,
  step: EventEnvelope,
  later: readonly EventEnvelope[],
  callsOfRun: readonly TrackedCall[] = [],
): LooseBox {
  const { turn, state } = dataOf(step)
  if (turn === undefined) return box
  const calls = callsOfRun
    .filter(({ sequence }) => sequence === step.sequence)
    .map(({ call: { name, kind, state, endedAt, due, attempts, reason } }) => ({
      name,
      kind,
      state,
      endedAt,
      due,
      attempts,
      reason,
    }))
    // A command is already in the box, unless it cannot be delivered.
    .filter(call => call.kind !== 'send' || (call.attempts > 0 && call.state === 'waits'))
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
