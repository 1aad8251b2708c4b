// Prepares the steps of activities for a story, which shows them like those of process managers.
import type { EventEnvelope } from '../../core/events/event.ts'
import { type ActivityStep, activityOf } from '../../readers/activity/activity-steps.ts'
import type { Reacted } from '../../readers/process/process-aggregate.ts'

/** A page of a fan-out has thousands of commands, and the outcome of each is a request to a leader. */
const commandsMax = 10

const gaveUp = {
  expired: 'gave up, because giveUpAfter has passed; the outcome of its calls is unknown',
  exhausted: 'gave up, because all attempts have failed; the outcome of its calls is unknown',
  permanent: 'gave up, because the error was permanent',
  dropped: 'gave up, because an operator dropped the event',
} as const

/** Decrypts and shortens a step, and describes it in `why`. Other events are returned unchanged. */
export function asProcessStep(
  event: EventEnvelope,
  open: (step: ActivityStep) => ActivityStep,
): EventEnvelope {
  if (activityOf(event.aggregate.type) === undefined) return event
  const step = open(event.data as ActivityStep)
  const { input, sends = [], page = 1, cursor } = step
  const notes = [
    ...(page > 1 || cursor !== undefined ? [`page ${page}`] : []),
    ...(step.gaveUp === undefined ? [] : [gaveUp[step.gaveUp]]),
    ...(step.isLate
      ? ['the call returned after the activity had given up, so an operator decides on its commands']
      : []),
    ...(step.isErased
      ? ['the result was forgotten with the data of a person, or its key is not on this node']
      : []),
    ...(sends.length > commandsMax ? [`the first ${commandsMax} of ${sends.length} commands`] : []),
  ]
  const data: Reacted = {
    input,
    sends: sends.slice(0, commandsMax),
    ...(notes.length === 0 ? {} : { why: { code: step.gaveUp ?? 'note', message: notes.join('; ') } }),
  }
  return { ...event, data }
}
