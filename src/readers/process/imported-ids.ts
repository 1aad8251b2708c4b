// An export holds the events of a process manager's commands, but not its instances. After an import, an instance
// counts its steps from 1 again, so its command can get the id of an imported one. The metadata tells the two apart,
// because it names the cause of each. A new command is then sent under an id that includes its cause.
import type { CommandEnvelope, Metadata } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { causationName, removedEventType, scheduledForName } from '../../core/aggregate/system-types.ts'
import { parseEventId, type StoredEvent } from '../../core/events/record.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { causeOf, renewedId } from './derived-id.ts'
import type { Reacted } from './instance-state.ts'
import { scheduleOf } from './instance-timers.ts'

/** The reason for which a command is listed if it may or may not repeat an imported one. */
export const mayRepeatImported = {
  code: 'answered_before_import',
  message:
    'it may repeat an imported command, which has its id. Retry it if it is new, and otherwise drop it',
  attempt: 1,
} as const

/** A removed command shows no cause, so an operator's retry needs the id of the next attempt. */
export const mayRepeatRemoved = { ...mayRepeatImported, attempt: 2 } as const

/** Whether the stored event of a command id has another cause than the command with this metadata. */
export function hasOtherCause(
  stored: { readonly metadata: Metadata } | undefined,
  metadata: Metadata,
): boolean {
  const [theirs, own] = [causeOf(stored?.metadata ?? {}), causeOf(metadata)]
  return theirs !== '' && own !== '' && theirs !== own
}

/** Whether the outcome belongs to an imported command, so that this command has not been executed. */
export const isOfImported = (outcome: Outcome, { metadata, keepsOutcome }: CommandEnvelope): boolean =>
  keepsOutcome === true &&
  outcome.type === 'accepted' &&
  outcome.replayed &&
  hasOtherCause(outcome.events[0], metadata)

/** The clocks of two leaders may differ by this much. */
const clockSkewMsMax = 300_000

/**
 * Whether the id's events were removed before `causeMs`, the time of this command's cause, and so belong to an imported
 * command. Only clocks tell that, so the caller lists the command instead of sending it under another id.
 */
export async function wasRemovedBefore(
  { readEvent }: Pick<ReactionEnvironment, 'readEvent'>,
  outcome: Outcome,
  causeMs: number,
  options: Parameters<ReactionEnvironment['readEvent']>[1],
): Promise<boolean> {
  if (outcome.type !== 'accepted' || !outcome.replayed || outcome.events.length > 0) return false
  const [removal] = await readEvent({ aggregate: outcome.aggregate, sequence: outcome.sequence }, options)
  return removal?.type === removedEventType && removal.timeMs < causeMs - clockSkewMsMax
}

export const renewed = (envelope: CommandEnvelope): CommandEnvelope => ({
  ...envelope,
  commandId: renewedId(envelope.commandId, envelope.metadata),
})

/** Sends a command that repeats no imported one, unless that had the same cause. */
export async function sendAsNew(
  envelope: CommandEnvelope,
  send: (envelope: CommandEnvelope) => Promise<Outcome>,
): Promise<Outcome> {
  const outcome = await send(envelope)
  return isOfImported(outcome, envelope) ? await send(renewed(envelope)) : outcome
}

/**
 * Judges a step of a process manager that has replayed the events until `replayedUntilMs`. An export lacks timers and
 * rejections, so a replayed step can have another number than it had, and then meets the id of another step.
 */
export async function judgeStep(
  { readEvent }: Pick<ReactionEnvironment, 'readEvent'>,
  row: StoredEvent,
  replayedUntilMs: number,
  options: Parameters<ReactionEnvironment['readEvent']>[1],
): Promise<'new' | 'replayed' | 'unknown'> {
  const { [causationName]: eventId = '', [scheduledForName]: date = '' } = JSON.parse(
    row.metadata,
  ) as Metadata
  const locator = parseEventId(eventId)
  const [event] = locator === null ? [] : await readEvent(locator, options)
  if (event !== undefined && event.timeMs > replayedUntilMs) return 'new'
  if (!(Date.parse(date) > replayedUntilMs)) return 'replayed'
  const step = JSON.parse(row.data) as Reacted
  if (step.input.type !== 'timer') return 'unknown'
  const name = scheduleOf(step)
  // The replay has restarted a single timer, which may have fired before the export.
  if (name === undefined) return 'replayed'
  // With `again()`, the code may count the firings, and then repeats the earlier ones on new dates.
  return step.timers?.find(timer => timer.name === name)?.again === undefined ? 'new' : 'unknown'
}
