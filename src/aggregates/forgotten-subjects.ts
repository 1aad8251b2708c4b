// A reaction may send a command about a subject that was forgotten meanwhile. Refusing it would strand its workflow, for
// example halfway through a transfer. Such events are therefore stored in their erased form only.
import { hash } from 'node:crypto'
import type { CommandEnvelope } from '../core/aggregate/command.ts'
import { restOf, type TokenOf } from '../core/aggregate/personal.ts'
import { type BeforeEvents, subjectsOf } from '../core/aggregate/subjects-of.ts'
import { isSentByNodes } from '../core/aggregate/system-types.ts'
import { invariant } from '../core/assert.ts'
import type { RecordedEvent } from '../core/events/record.ts'
import { formatErased } from '../core/events/sealed-data.ts'
import { carriedIn } from '../core/history/retention.ts'
import type { CodeGuard } from '../time/code-guard.ts'
import { type AggregateActor, actorName } from './aggregate-actor.ts'
import { type DecidedOrFailed, stateAfter } from './aggregate-code.ts'
import { stateCall } from './code-calls.ts'
import type { CommandAnswersInit, GroupMembers } from './command-answers.ts'
import { withCarryRemoval } from './system-decisions.ts'

type Accepted = Extract<DecidedOrFailed, { readonly type: 'accepted' }>

interface Deciding {
  readonly actor: AggregateActor
  readonly others: GroupMembers
  readonly envelope: CommandEnvelope
  readonly timeMs: number
}

export function createForgottenSubjects(
  init: Pick<CommandAnswersInit, 'journal'> & { readonly codeGuard: CodeGuard },
) {
  const areForgotten = (
    { definition, key }: AggregateActor,
    events: readonly RecordedEvent[],
    before: BeforeEvents,
  ): boolean[] =>
    subjectsOf(definition, key.id, events, before).map(
      subject => subject !== undefined && init.journal.cipher.isForgotten(subject),
    )

  /** Returns the erased events and the state that follows from them, or undefined if no subject is forgotten. */
  function eraseIn(actor: AggregateActor, events: readonly RecordedEvent[], { envelope, timeMs }: Deciding) {
    const { definition, key, proposedState, proposedSequence } = actor
    const first = proposedSequence + 1 + withCarryRemoval(actor, events).length - events.length
    const isForgotten = areForgotten(actor, events, { state: proposedState, sequence: first - 1, timeMs })
    if (!isForgotten.includes(true) || !mayErase(actor, events, isForgotten, envelope)) return undefined
    const tokenOf = keylessTokens(`${actor.name} ${envelope.commandId}`)
    const erased = events.map((event, offset): RecordedEvent => {
      if (isForgotten[offset] !== true) return event
      const origin = { aggregateType: key.type, aggregateId: key.id, sequence: first + offset, timeMs }
      const { rest, restAs } = restOf(definition, event, { origin, tokenOf })
      return { ...event, ...restAs, data: formatErased({ rest }) }
    })
    const append = { aggregate: key, expectedSequence: first - 1, timeMs, events: erased }
    return { events: erased, state: stateAfter(definition, proposedState, append) }
  }

  function erase(actor: AggregateActor | undefined, events: readonly RecordedEvent[], deciding: Deciding) {
    invariant(actor !== undefined, 'a member that the command changes is held in memory')
    if (actor.definition.personal === undefined) return undefined
    const { command, commandId } = deciding.envelope
    if (!isSentByNodes(commandId) && carriedIn(actor.definition, events) === undefined) return undefined
    return init.codeGuard.call(
      () => stateCall(actor, { input: `personal after ${command.type}`, dataId: commandId }),
      () => eraseIn(actor, events, deciding),
    )
  }

  function eraseForgotten(decided: Accepted, deciding: Deciding): Accepted {
    const { actor, others, envelope } = deciding
    const mayCarry = actor.definition.carry !== undefined || decided.others !== undefined
    if (!mayCarry && !isSentByNodes(envelope.commandId)) return decided
    const changes = decided.others?.map(change => ({
      ...change,
      ...erase(others.get(actorName(change.aggregate)), change.events, deciding),
    }))
    return { ...decided, ...erase(actor, decided.events, deciding), ...(changes && { others: changes }) }
  }

  /** Whether storing the events would fail with SUBJECT_FORGOTTEN. It calls the aggregate's code. */
  function isRefused(
    actor: AggregateActor,
    events: readonly RecordedEvent[],
    envelope: CommandEnvelope,
    before: BeforeEvents,
  ): boolean {
    const { subject, personal } = actor.definition
    if (subject === undefined || (personal !== undefined && isSentByNodes(envelope.commandId))) return false
    const isForgotten = areForgotten(actor, events, before)
    return isForgotten.includes(true) && !mayErase(actor, events, isForgotten, envelope)
  }

  return { eraseForgotten, isRefused }
}

/**
 * A client must learn of SUBJECT_FORGOTTEN, unless its command only carries the person forward beside other events.
 * Otherwise one erasure would keep a shared aggregate from ever closing its books.
 */
function mayErase(
  { definition: { personal, carry } }: AggregateActor,
  events: readonly RecordedEvent[],
  isForgotten: readonly boolean[],
  { commandId }: CommandEnvelope,
): boolean {
  if (personal === undefined) return false
  if (isSentByNodes(commandId)) return true
  const onlyCarries = events.every(({ type }, at) => !isForgotten[at] || carry?.events.includes(type))
  return onlyCarries && isForgotten.includes(false)
}

/**
 * Without a key, a hash of the value could be guessed, so a token only numbers the distinct values of one command. It must
 * not be random, because a command is decided again after its claims were reserved.
 */
function keylessTokens(command: string): TokenOf {
  const numbers = new Map<string, number>()
  return json => {
    if (!numbers.has(json)) numbers.set(json, numbers.size)
    return hash('sha256', `${numbers.get(json)} ${command}`).slice(0, 32)
  }
}
