// Decides whether an event for an ended instance would have begun another run. Ignoring it would lose that run, so its
// step fails, and the event is parked for an operator.

import type { EventEnvelope } from '../../core/events/event.ts'
import { parseEventId } from '../../core/events/record.ts'
import type { AnyProcess } from './define-process.ts'
import { decidingStep } from './derived-id.ts'
import type { InstanceState, Reacted } from './instance-state.ts'
import { StepRefusal } from './step-refusal.ts'
import { workflowOf } from './workflow/workflow.ts'

/** A snapshot of release 0.12.0 has this many steps and lacks `startedBy`, so a later step may not be the start. */
const startStepsMax = 50

type Before = Pick<InstanceState, 'state' | 'sequence' | 'startedBy'>

function isSameJson(state: unknown, before: unknown): boolean {
  try {
    return JSON.stringify(state) === JSON.stringify(before)
  } catch {
    // The state is not JSON. Storing the step fails next, with an error that names the field.
    return false
  }
}

/** Returns the kind of the step's event if that is the first to make the instance do something. */
export function startKindOf(before: Before, { input, sends, timers, state }: Reacted): string | undefined {
  if (input.type !== 'event' || before.startedBy !== undefined || before.sequence >= startStepsMax)
    return undefined
  const isIdle = (sends ?? timers) === undefined && (state === undefined || isSameJson(state, before.state))
  return isIdle ? undefined : `${parseEventId(input.id)?.aggregate.type}/${input.event}`
}

/** `firstStep` returns what a new instance would do with the event. */
export function refuseStartAfterEnd(
  process: AnyProcess,
  { id, startedBy }: Pick<InstanceState, 'startedBy'> & { readonly id: string },
  { aggregate, type, commandId }: EventEnvelope,
  firstStep: () => Reacted,
): void {
  const { name, formerly = name, harmlessAfterEnd, emptyState } = process
  if (harmlessAfterEnd?.events?.includes(type) === true) return
  // The last commands of an instance yield their events after its end.
  if (decidingStep(commandId, formerly, id) !== undefined) return
  const hasBegunThis = startedBy === `${aggregate.type}/${type}`
  try {
    const step = firstStep()
    if (startKindOf({ state: emptyState, sequence: 0 }, step) === undefined) return
    // An event that would end a new instance at once is usually the late end of this run.
    if (step.ended === true && !hasBegunThis) return
    // A process manager notes inputs that may overtake its start, such as a payment, and these may also come late.
    const isOnlyNoted = (step.sends ?? step.timers) === undefined && workflowOf(process) === undefined
    if (isOnlyNoted && startedBy !== undefined && !hasBegunThis) return
  } catch {
    // The code does not expect this event in a new instance, or else has a fault at a start.
    if (!hasBegunThis) return
  }
  throw new StepRefusal(
    `the instance has ended, but ${type} starts instances`,
    workflowOf(process) === undefined
      ? `Add restartOn: event => event.type === '${type}' to begin another run, or harmlessAfterEnd: { events: ['${type}'] } to ignore such events`
      : 'Let correlate return a new id for each run and retry the event, or drop it',
  )
}
