// Retries or drops one entry in the list of a process manager's dead letters.

import { type CommandPath, createCommandSender } from '../../aggregates/command-path.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import { hidesReason, type IsPersonal } from '../../aggregates/personal-reasons.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { ParkedEventsApi } from '../../api/readers/consumers-api.ts'
import type { ParkedOptions } from '../../api/readers/queries-api.ts'
import type { CommandEnvelope } from '../../core/aggregate/command.ts'
import { type Outcome, reasonNotKept } from '../../core/aggregate/outcome.ts'
import { subjectUseOf } from '../../core/aggregate/subject-use.ts'
import { forgottenEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import type { EventLocator, StoredEvent } from '../../core/events/record.ts'
import { type ActivityStep, isActivityProcess } from '../../readers/activity/activity-steps.ts'
import type { ParkedAction } from '../../readers/dead-letters/parked-events.ts'
import { type RefusedCommand, refusedKey } from '../../readers/dead-letters/refused-commands.ts'
import { outputAgainId, refusedId } from '../../readers/process/derived-id.ts'
import { mayRepeatImported, ownerOfOutcome, renewed } from '../../readers/process/imported-ids.ts'
import { instanceType, type Reacted } from '../../readers/process/process-aggregate.ts'
import { targetFaults } from '../../readers/process/process-sends.ts'
import {
  dropInputCommand,
  type ParkedInput,
  redeliveryCommands,
} from '../../readers/process/process-waiting.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import { readEvent } from '../../readers/read-event.ts'
import type { EventUpcaster } from '../../readers/upcast-events.ts'

export interface RefusedActionsNeeds extends CommandPath, Pick<NodeApi, 'loadEvents'> {
  readonly clock: Clock
  readonly reactions: Pick<
    Reactions,
    'reads' | 'processNames' | 'activityProcesses' | 'openStep' | 'workflows'
  >
  readonly upcaster: EventUpcaster
  readonly createCommandId: () => string
  /**
   * Whether this aggregate type has a `subject`. Its reasons may contain personal data and are not stored in the list.
   */
  readonly isPersonal: IsPersonal
  /** The parked events for which `correlate` threw. */
  readonly uncorrelated: ParkedEventsApi
}

/** `name` is the name under which the process is stored. Returns the updated entry if it stays in the list. */
type RefusedAction = (
  action: ParkedAction,
  name: string,
  refused: RefusedCommand,
  options: Deadline,
) => Promise<RefusedCommand | undefined>

/** Returns the remaining time of a call. */
export type Deadline = () => { readonly timeoutMs: number; readonly signal: AbortSignal | undefined }

export const definedSignal = ({ timeoutMs, signal }: ReturnType<Deadline>): ParkedOptions =>
  signal === undefined ? { timeoutMs } : { timeoutMs, signal }

export function createRefusedAction(needs: RefusedActionsNeeds): RefusedAction {
  const { clock, reactions, upcaster, createCommandId } = needs
  const send = createCommandSender(needs)
  const leaders = createLeaderReads({ ...needs, host: () => needs.host })
  const reads: Parameters<typeof ownerOfOutcome>[0] = {
    readEvent: (...event) => readEvent(needs, ...event),
    readCommand: (command, options) => leaders.readCommand(command.aggregate, command, options),
  }

  /** Sends a command of this step as a new one. Returns a rejection if its id may or may not be an imported one. */
  async function sendAsNew(
    envelope: CommandEnvelope,
    step: EventLocator,
    options: Deadline,
  ): Promise<Outcome> {
    const outcome = await send(envelope, options())
    const owner = await ownerOfOutcome(reads, { outcome, envelope, step }, options())
    if (owner === 'own') return outcome
    if (owner === 'imported') return await send(renewed(envelope), options())
    const { code, message } = mayRepeatImported
    return { type: 'rejected', commandId: envelope.commandId, code, message }
  }

  async function settle(name: string, { entry }: RefusedCommand, options: Deadline): Promise<void> {
    const command = { type: 'Settle', data: { entry } }
    const envelope = { aggregate: refusedKey(name), command, commandId: createCommandId(), metadata: {} }
    await send(envelope, options())
  }

  /** A reason that was withheld once is withheld again, because an activity's command may come from an encrypted event. */
  const reasonOf = (
    { aggregate, message: before }: RefusedCommand,
    refusal: { readonly message: string },
  ): string =>
    hidesReason(needs.isPersonal, aggregate.type, subjectUseOf(refusal)) || before === reasonNotKept
      ? reasonNotKept
      : refusal.message

  /** Finds the step that an entry refers to, with the command that it sent or the event that it parked. */
  async function findStep(name: string, { entry, instance }: RefusedCommand, options: Deadline) {
    const [sequence = 0, ordinal = 0] = entry.split('/', 1).join().split('.').map(Number)
    const range = { fromSequence: sequence, limit: 1 }
    const [step] = await needs.loadEvents(instanceType(name), instance, {
      ...range,
      ...definedSignal(options()),
    })
    const opened =
      step !== undefined && isActivityProcess(name)
        ? reactions.openStep(step.data as ActivityStep)
        : undefined
    if (opened?.isErased === true)
      throw new GlynError(
        'KEY_UNAVAILABLE',
        `the command ${entry} was erased with the data of its event, or its key is not on this node; drop it if it was erased`,
      )
    const { sends, waits } = (opened ?? step?.data ?? {}) as Partial<Reacted>
    const sent = sends?.[ordinal]
    if (step === undefined || (sent === undefined && waits?.type !== 'event'))
      throw new GlynError('INTERNAL', `process ${name} has no step that decided ${entry}`)
    const keys = opened?.key === undefined ? {} : { keys: [opened.key] }
    return { step, sent: sent && { ...sent, ...keys }, parked: waits?.type === 'event' ? waits : undefined }
  }

  /** Returns undefined if the command is accepted. */
  async function retry(
    name: string,
    refused: RefusedCommand,
    options: Deadline,
  ): Promise<RefusedCommand | undefined> {
    const { entry, instance, attempt } = refused
    const { step, sent, parked } = await findStep(name, refused, options)
    const commandId = outputAgainId(entry, name, attempt)
    const envelopes =
      sent === undefined
        ? await collectRedeliveries({ process: name, instance, step: step.sequence }, parked, options)
        : [{ ...sent, commandId, metadata: step.metadata, keepsOutcome: true }]
    const time = new Date(clock.wallTime()).toISOString()
    let outcome: Outcome | undefined
    try {
      for (const envelope of envelopes) outcome = await sendAsNew(envelope, step, options)
    } catch (error) {
      // The command has no outcome yet, so it keeps its id and its position in the list.
      if (!hasCode(error, ...targetFaults)) throw error
      return { ...refused, code: error.code, message: reasonOf(refused, error), time }
    }
    if (outcome === undefined || outcome.type === 'accepted') {
      await settle(name, refused, options)
      return undefined
    }
    const { code } = outcome
    const again = { ...refused, code, message: reasonOf(refused, outcome), time, attempt: attempt + 1 }
    const command = { type: 'Refuse', data: again }
    const listed = { aggregate: refusedKey(name), command, commandId: refusedId(entry, name, attempt + 1) }
    await send({ ...listed, metadata: {} }, options())
    return again
  }

  /** Returns the commands that redeliver a parked event. A removed or forgotten event is skipped. */
  async function collectRedeliveries(
    waiting: ParkedInput,
    parked: EventLocator | undefined,
    options: Deadline,
  ): Promise<readonly CommandEnvelope[]> {
    if (parked === undefined) return [dropInputCommand(waiting)]
    const found = await readEvent(needs, parked, options())
    const { filter = {} } =
      reactions.reads().find(one => one.kind === 'process' && one.formerly === waiting.process) ?? {}
    const { renamed } = upcaster
    const isWanted = (row: StoredEvent): boolean =>
      row.type !== forgottenEventType && passesSinceRenamed(filter, row, renamed)
    return redeliveryCommands(waiting, found.filter(isWanted))
  }

  /** Dropping a parked event releases the events that wait behind it. */
  async function drop(name: string, refused: RefusedCommand, options: Deadline): Promise<undefined> {
    const { step, sent } = await findStep(name, refused, options)
    const waiting = { process: name, instance: refused.instance, step: step.sequence }
    if (sent === undefined) await send(dropInputCommand(waiting), options())
    await settle(name, refused, options)
  }

  /**
   * An uncorrelated event is parked in its partition. That partition's leader removes it from the list once it is
   * processed.
   */
  async function handleUncorrelated(
    name: string,
    refused: RefusedCommand,
    { action, options }: { readonly action: ParkedAction; readonly options: Deadline },
  ): Promise<undefined> {
    const { retryParked, dropParked } = needs.uncorrelated
    const chosen = { of: refused.entry }
    try {
      await (action === 'retry' ? retryParked : dropParked)(name, chosen, definedSignal(options()))
    } catch (error) {
      if (!hasCode(error, 'ENTITY_NOT_FOUND')) throw error
      await settle(name, refused, options)
      return
    }
    if (action === 'drop') await settle(name, refused, options)
  }

  return (action, name, refused, options) => {
    if (refused.instance === '') return handleUncorrelated(name, refused, { action, options })
    // The list of an activity holds only commands, and their step may be erased.
    if (action === 'drop' && isActivityProcess(name))
      return settle(name, refused, options).then(() => undefined)
    return action === 'retry' ? retry(name, refused, options) : drop(name, refused, options)
  }
}
