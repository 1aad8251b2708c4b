// An export holds the events of a process manager's commands, but not its instances. After an import, an instance
// counts its steps from 1 again, so its command can get the id of an imported one. The metadata tells the two apart,
// because it names the cause of each. A new command is then sent under an id that includes its cause.
//
// A removed command shows no cause, and might be an earlier delivery of this very command. Two facts in the log decide:
//
//   the tombstone precedes the step | the process has an import mark | the id was used by
//   yes                             | either                         | an import, because a command follows its step
//   no                              | no                             | this step
//   no                              | yes                            | either, so an operator decides
import type { CommandEnvelope, Metadata } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import {
  causationName,
  removedEventType,
  restoreName,
  scheduledForName,
} from '../../core/aggregate/system-types.ts'
import { type EventLocator, parseEventId, type StoredEvent } from '../../core/events/record.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { causeOf, renewedId, senderOf } from './derived-id.ts'
import { importMark } from './import-mark.ts'
import type { Reacted } from './instance-state.ts'
import { scheduleOf } from './instance-timers.ts'

type Reads = Pick<ReactionEnvironment, 'readEvent' | 'readCommand'>
type ReadOptions = Parameters<Reads['readEvent']>[1]

/** The reason for which a command is listed if it may or may not repeat an imported one. */
export const mayRepeatImported = {
  code: 'answered_before_import',
  message:
    'it may repeat an imported command, which has its id. Retry it if it is new, and otherwise drop it',
  attempt: 1,
} as const

/** A removed command shows no cause, so an operator's retry needs the id of the next attempt. */
const mayRepeatRemoved = { ...mayRepeatImported, attempt: 2 } as const

/** Chooses the reason for a command that has got this outcome of another one. */
export const reasonToList = (outcome: Outcome) =>
  lacksEvents(outcome) ? mayRepeatRemoved : mayRepeatImported

/** Whether the stored event of a command id has another cause than the command with this metadata. */
function hasOtherCause(stored: { readonly metadata: Metadata } | undefined, metadata: Metadata): boolean {
  const [theirs, own] = [causeOf(stored?.metadata ?? {}), causeOf(metadata)]
  return theirs !== '' && own !== '' && theirs !== own
}

/** Like `hasOtherCause`, and also true for a tombstone, which shows no cause. */
export const mayBeOfOtherCommand = (
  stored: { readonly type: string; readonly metadata: Metadata } | undefined,
  metadata: Metadata,
): boolean => stored?.type === removedEventType || hasOtherCause(stored, metadata)

const lacksEvents = (outcome: Outcome): boolean =>
  outcome.type === 'accepted' && outcome.replayed && outcome.events.length === 0

/**
 * Returns the tombstone if the outcome is that of a removed command. Returns `unknown` if that may be so, but a later
 * removal has taken the event that would show it.
 */
export async function removalOf(
  { readEvent }: Pick<Reads, 'readEvent'>,
  outcome: Outcome,
  options: ReadOptions,
): Promise<StoredEvent | 'unknown' | undefined> {
  if (outcome.type !== 'accepted' || !lacksEvents(outcome) || outcome.sequence === 0) return undefined
  const [event] = await readEvent({ aggregate: outcome.aggregate, sequence: outcome.sequence }, options)
  if (event === undefined) return 'unknown'
  return event.type === removedEventType ? event : undefined
}

/** Tells whose outcome the command of this step has got. With that of an imported command, it has not been executed. */
export async function ownerOfOutcome(
  reads: Reads,
  { outcome, envelope, step }: { outcome: Outcome; envelope: CommandEnvelope; step: EventLocator },
  options: ReadOptions,
): Promise<'own' | 'imported' | 'unknown'> {
  const process = senderOf(envelope.commandId)
  if (process === undefined || outcome.type !== 'accepted' || !outcome.replayed) return 'own'
  if (hasOtherCause(outcome.events[0], envelope.metadata)) return 'imported'
  const removal = await removalOf(reads, outcome, options)
  if (removal === undefined) return 'own'
  const [decision] = await reads.readEvent(step, options)
  const removedAt = removal === 'unknown' ? undefined : removal.stamp
  const isEarlier = removedAt !== undefined && decision?.stamp !== undefined && removedAt < decision.stamp
  // After a restore, a lost step may have sent the same command.
  if (isEarlier && envelope.metadata[restoreName] === undefined) return 'imported'
  if (!isEarlier && (await reads.readCommand(importMark(process), options)).length === 0) return 'own'
  // An earlier delivery may have seen more, and have sent the command as a new one.
  return (await reads.readCommand(renewed(envelope), options)).length > 0 ? 'imported' : 'unknown'
}

export const renewed = (envelope: CommandEnvelope): CommandEnvelope => ({
  ...envelope,
  commandId: renewedId(envelope.commandId, envelope.metadata),
})

/**
 * Judges a step of a process manager that has replayed the events until `replayedUntilMs`. An export lacks timers and
 * rejections, so a replayed step can have another number than it had, and then meets the id of another step.
 */
export async function judgeStep(
  { readEvent }: Pick<Reads, 'readEvent'>,
  row: StoredEvent,
  replayedUntilMs: number,
  options: ReadOptions,
): Promise<'new' | 'replayed' | 'unknown'> {
  const { [causationName]: eventId = '', [scheduledForName]: date = '' } = JSON.parse(
    row.metadata,
  ) as Metadata
  const locator = parseEventId(eventId)
  const [event] = locator === null ? [] : await readEvent(locator, options)
  if (event !== undefined && event.timeMs > replayedUntilMs) return 'new'
  // A removed event may have been a new one.
  const asEvent = locator !== null && event === undefined ? 'unknown' : 'replayed'
  if (!(Date.parse(date) > replayedUntilMs)) return asEvent
  const step = JSON.parse(row.data) as Reacted
  if (step.input.type !== 'timer') return 'unknown'
  const name = scheduleOf(step)
  // With `again()`, the code may count the firings, and then repeats the earlier ones on new dates.
  if (name !== undefined)
    return step.timers?.find(timer => timer.name === name)?.again === undefined ? 'new' : 'unknown'
  // Only such code can end a schedule in its firing, and only the step that set the timer then shows the schedule.
  const { name: fired, setBy } = step.input
  const instance = { type: row.aggregateType, id: row.aggregateId }
  const [setting] = await readEvent({ aggregate: instance, sequence: setBy }, options)
  const { timers = [] } = JSON.parse(setting?.data ?? '{}') as Partial<Reacted>
  if (timers.some(timer => timer.name === fired && timer.every !== undefined)) return 'unknown'
  // The replay has restarted a single timer, which may have fired before the export.
  return asEvent
}
