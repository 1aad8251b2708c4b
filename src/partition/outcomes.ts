// The answers to commands, made from what rests in the journal.
//
// The outcome of a command that led to no events may be kept, too: in an entry of its own, beside the aggregate that was asked. It is
// proposed after everything that the decision was based on, so that it is committed only with all of that.
import { createHash } from 'node:crypto'
import { type AnyAggregate, type Rejection, reject } from '../core/aggregate.ts'
import { invariant } from '../core/assert.ts'
import type { AggregateKey, CommandEnvelope, Metadata } from '../core/command.ts'
import type { Decided } from '../core/decide.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import {
  type Accepted,
  type Outcome,
  type Rejected,
  type RejectedAt,
  reasonNotKept,
} from '../core/outcome.ts'
import type { Position } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import {
  answeredBeforeRestore,
  ownIdPrefix,
  pastIdPrefix,
  removedEventType,
  restoreName,
  systemPrefix,
} from '../core/system-types.ts'
import { tokenOf } from '../core/token.ts'
import { toEventEnvelope } from '../store/event-envelope.ts'
import type { Append } from '../store/shared-store.ts'
import type { KeptRejection } from './sealed-rejections.ts'

/** `rows` are all events of the command, at least one. The data are read from their JSON, and belong to the caller. */
export function acceptedWith(
  rows: readonly StoredEvent[],
  facts: { readonly replicas: number; readonly isReplayed: boolean },
): Accepted {
  const last = rows.at(-1)
  invariant(last !== undefined, 'an entry of a command holds at least one event')
  const position = { partition: last.partition, index: last.index }
  // That the books are closed is none of the events that `handle` has yielded.
  const own = rows.length > 1 && rows[0]?.type === removedEventType ? rows.slice(1) : rows
  return {
    type: 'accepted',
    commandId: last.commandId,
    aggregate: { type: last.aggregateType, id: last.aggregateId },
    events: own.map(toEventEnvelope),
    sequence: last.sequence,
    position,
    token: tokenOf(position),
    replicas: facts.replicas,
    replayed: facts.isReplayed,
  }
}

/** A command that had nothing to say. Nothing is stored, so a retry is decided afresh. */
export function acceptedWithoutEvents(
  command: Pick<CommandEnvelope, 'aggregate' | 'commandId'>,
  facts: { readonly sequence: number; readonly position: Position; readonly replicas: number },
): Accepted {
  const { aggregate, commandId } = command
  const { sequence, position, replicas } = facts
  const token = tokenOf(position)
  return {
    type: 'accepted',
    commandId,
    aggregate,
    events: [],
    sequence,
    position,
    token,
    replicas,
    replayed: false,
  }
}

export function rejectedWith({ code, message, details }: Rejection, commandId: string): Rejected {
  const rejected = { type: 'rejected' as const, commandId, code, message }
  return details === undefined ? rejected : { ...rejected, details }
}

export const keptOutcomeType = `${systemPrefix}outcome`

/**
 * Of a command of a process: one for each, with one event, or none yet; its id is the id of the command. Of retries: one beside
 * each aggregate, {@link retriesKey}, with an event for each command.
 */
export const keptOutcomeAggregate: AnyAggregate = {
  type: keptOutcomeType,
  emptyState: null,
  handle: () => [],
  apply: () => null,
}

export const keptOutcomeKey = (commandId: string): AggregateKey => ({ type: keptOutcomeType, id: commandId })

export const retriesPrefix = 'of:'

/**
 * Where it is kept what became of retries to this aggregate that led to no events. Never the id of a command of a process:
 * those begin with `ownIdPrefix`.
 */
export function retriesKey({ type, id }: AggregateKey): AggregateKey {
  // The length keeps apart what a slash in a name would mix up.
  const readable = `${retriesPrefix}${type.length}:${type}/${id}`
  const fits =
    readable.length * 3 <= limits.nameBytesMax || Buffer.byteLength(readable) <= limits.nameBytesMax
  return {
    type: keptOutcomeType,
    id: fits ? readable : `${retriesPrefix}sha256-${createHash('sha256').update(readable).digest('hex')}`,
  }
}

/** A command that is wrong whatever the state is: for whoever keeps outcomes that is a rejection too. */
export const refusalOf = (error: unknown): Rejection | undefined =>
  hasCode(
    error,
    'UNKNOWN_COMMAND',
    'INVALID_COMMAND',
    'MESSAGE_TOO_LARGE',
    'SUBJECT_FORGOTTEN',
    'AGGREGATE_ENDED',
  )
    ? reject(error.code, error.message, error.details)
    : undefined

export const conflictCode = 'SEQUENCE_CONFLICT'

/**
 * The decision of a command that expects the aggregate to be at another sequence; undefined where it is as expected. Until it is answered
 * it is a rejection like others: it waits for what it is based on, and that of a retry is kept.
 */
export function refuseOtherSequence(
  sequence: number,
  { aggregate: { type, id }, expectedSequence }: Pick<CommandEnvelope, 'aggregate' | 'expectedSequence'>,
): Extract<Decided, { type: 'rejected' }> | undefined {
  if (expectedSequence === undefined || expectedSequence === sequence) return undefined
  const text = `${type}/${id} is at sequence ${sequence}, and the command expects ${expectedSequence}; load it again, and decide anew`
  return { type: 'rejected', rejection: reject(conflictCode, text, { sequence, expectedSequence }) }
}

export const aggregateEnded = ({ type, id }: AggregateKey): GlynError =>
  new GlynError(
    'AGGREGATE_ENDED',
    `${type}/${id} has ended or was deleted, and takes no more commands; allowed: a new id`,
  )

/** What a command has led to is gone: the store gives what is left in its place. */
export const isRemovedOutcome = (
  [event]: readonly Pick<StoredEvent, 'type' | 'commandId'>[],
  commandId: string,
): boolean => event?.type === removedEventType && event.commandId !== commandId

/**
 * To the sender of a command that was accepted once, and whose events are gone. What nodes send by themselves has had its effect: a process
 * that heard of a failure would take back what was done. Throws OUTCOME_REMOVED for all others.
 */
export function acceptedOnce(
  command: Pick<CommandEnvelope, 'aggregate' | 'commandId'>,
  facts: { readonly left: StoredEvent; readonly replicas: number },
): Accepted {
  const { aggregate, commandId } = command
  const { sequence, partition, index } = facts.left
  if (commandId.startsWith(ownIdPrefix) && !commandId.startsWith(pastIdPrefix)) {
    const { replicas } = facts
    return {
      ...acceptedWithoutEvents(command, { sequence, position: { partition, index }, replicas }),
      replayed: true,
    }
  }
  const text = `${commandId} was accepted by ${aggregate.type}/${aggregate.id} before, and its events are removed: nothing has happened now`
  throw new GlynError('OUTCOME_REMOVED', text)
}

export const hasCondition = ({ expectedSequence, unless }: CommandEnvelope): boolean =>
  expectedSequence !== undefined || unless !== undefined

/** The outcome as callers get it. Throws SEQUENCE_CONFLICT where the condition of the command did not hold. */
export function orConflict(outcome: Outcome, envelope: CommandEnvelope): Outcome {
  if (!hasCondition(envelope) || outcome.type === 'accepted' || outcome.code !== conflictCode) return outcome
  throw new GlynError(conflictCode, outcome.message, { details: outcome.details })
}

/** What is to be kept of a decision without events. */
export function toKeep(decided: Decided, sequence: number): Extract<Decided, { type: 'accepted' }> {
  const { type, data } =
    decided.type === 'rejected'
      ? { type: 'Rejected', data: decided.rejection }
      : { type: 'Nothing', data: { sequence } }
  return { type: 'accepted', events: [{ type, version: 1, data: JSON.stringify(data) }], state: null }
}

/** What is kept of the metadata of a command. */
export const restoreOf = (metadata: Metadata): Metadata => {
  const restore = metadata[restoreName]
  return restore === undefined ? {} : { [restoreName]: restore }
}

/**
 * The rejection of a command of a process that was decided behind a restore, and whose id has led to these events already: those of another
 * one, decided in the history that is lost. Undefined for all others.
 */
export function refuseLostAnswer(
  [event]: readonly StoredEvent[],
  { metadata, keepsOutcome }: Pick<CommandEnvelope, 'metadata' | 'keepsOutcome'>,
): Rejection | undefined {
  const restore = metadata[restoreName]
  if (keepsOutcome !== true || restore === undefined || event === undefined) return undefined
  if ((JSON.parse(event.metadata) as Metadata)[restoreName] === restore) return undefined
  const name = event.aggregateType === keptOutcomeType ? 'a refusal' : `${event.type}`
  const time = new Date(event.timeMs).toISOString()
  return reject(
    answeredBeforeRestore,
    `a command with this id led to ${name} at ${time}, before the cluster was restored: it may have been the same one, or another. Look at the aggregate, then retry or drop it`,
  )
}

/** Characters of the message, and of the details, of a rejection that is kept for ever. */
const keptLengthMax = 16 * 1024

/**
 * What is to be kept of a retry: as {@link toKeep}, but of a rejection only what is small, and may rest in plain text: nobody
 * encrypts it, and nobody forgets it.
 */
export function toKeepOfRetry(
  decided: Decided,
  facts: { readonly sequence: number; readonly hasSubject: boolean },
): Extract<Decided, { type: 'accepted' }> {
  if (decided.type === 'accepted') return toKeep(decided, facts.sequence)
  const { code, message, details } = decided.rejection
  const rejection = facts.hasSubject
    ? reject(code, `rejected before; ${reasonNotKept}`)
    : reject(code, message.slice(0, keptLengthMax), isSmallJson(details) ? details : undefined)
  return toKeep({ type: 'rejected', rejection }, facts.sequence)
}

function isSmallJson(details: unknown): boolean {
  try {
    return (JSON.stringify(details) ?? '').length <= keptLengthMax
  } catch {
    // The answer cannot carry them either, and says so.
    return false
  }
}

/**
 * On a shared store two that both believe to lead could keep a rejection and write events for one id. So the events of a
 * command that keeps its outcome are written together with this one: whoever comes second is refused by the store.
 */
export const takenKept = { type: 'Accepted', version: 1, data: '{}' } as const

/** Its place on a shared store, which refuses whoever comes second. */
export const keptAppend = ({
  partition,
  commandId,
  timeMs,
  events,
}: Pick<Append, 'partition' | 'commandId' | 'timeMs' | 'events'>): Append => ({
  partition,
  aggregate: keptOutcomeKey(commandId),
  expectedSequence: 0,
  commandId,
  timeMs,
  metadata: '{}',
  events,
})

/** The answer that was kept. */
export function fromKept(
  kept: Outcome,
  envelope: CommandEnvelope,
  open: (rejection: KeptRejection) => Rejection,
): Outcome {
  invariant(kept.type === 'accepted', 'what is kept of an outcome is never refused')
  const event = kept.events[0]
  invariant(event !== undefined, 'what is kept of an outcome is one event')
  const { position, replicas, replayed } = kept
  if (event.type === 'Rejected') {
    const rejected = rejectedWith(open(event.data as KeptRejection), envelope.commandId)
    const at: RejectedAt = { ...rejected, position }
    return envelope.keepsOutcome === true ? at : rejected
  }
  const { sequence } = event.data as { readonly sequence: number }
  return { ...acceptedWithoutEvents(envelope, { sequence, position, replicas }), replayed }
}
