// The answer to a command that was decided, now or before. It waits until all that it speaks of is committed; where the command led to
// no events and its outcome must stay, that is proposed first.
import type { Clock } from '../core/clock.ts'
import type { CommandEnvelope } from '../core/command.ts'
import type { Decided } from '../core/decide.ts'
import type { Outcome } from '../core/outcome.ts'
import { type StoredEvent, toStoredEvents } from '../core/record.ts'
import { isSystemType } from '../core/system-types.ts'
import { type AggregateActor, hasEnded, type Proposal, type ProposalAnswer } from './aggregate-actor.ts'
import type { DecidedOrFailed } from './aggregate-code.ts'
import { Conflict, type Journal } from './journal.ts'
import type { Leadership } from './leaderships.ts'
import {
  acceptedOnce,
  acceptedWith,
  acceptedWithoutEvents,
  fromKept,
  isRemovedOutcome,
  keptOutcomeKey,
  keptOutcomeType,
  refuseLostAnswer,
  rejectedWith,
  restoreOf,
  takenKept,
  toKeep,
  toKeepOfRetry,
} from './outcomes.ts'
import type { Proposals } from './proposals.ts'
import { openRejection, sealRejection } from './sealed-rejections.ts'

/** What a command has looked at in its group, by name. It stays in memory until there is an answer. */
export type Others = Map<string, AggregateActor>

export interface CommandAnswersInit {
  readonly clock: Clock
  readonly journal: Pick<Journal, 'keepsRetries' | 'cipher'>
  /** All members read rejections that are encrypted. */
  readonly sealsRejections: () => boolean
  readonly proposals: Proposals
}

interface CommandAnswers {
  /** When the proposal is committed. `isReplayed`: an earlier attempt has made it. */
  answerOf(
    leadership: Leadership,
    proposal: Proposal,
    envelope: CommandEnvelope,
    isReplayed: boolean,
  ): Promise<Outcome>
  /** The outcome that these events were the first time. */
  replayed(leadership: Leadership, events: readonly StoredEvent[], envelope: CommandEnvelope): Outcome
  /** There may be nothing to store, but the answer speaks of a state: it must be the state of a leader, and a committed one. */
  withoutEvents(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    decision: { readonly decided: DecidedOrFailed; readonly others: Others },
  ): Promise<Outcome>
}

export function createCommandAnswers({
  clock,
  journal,
  sealsRejections,
  proposals,
}: CommandAnswersInit): CommandAnswers {
  async function withoutEvents(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    { decided, others }: { readonly decided: DecidedOrFailed; readonly others: Others },
  ): Promise<Outcome> {
    const { commandId } = envelope
    const sequence = actor.proposedSequence
    actor.lastDecided = commandId
    const keeping = decided.type === 'failed' ? undefined : keep(leadership, actor, envelope, decided)
    if (keeping !== undefined) {
      const kept = await answerOf(leadership, keeping, envelope, false)
      // Of a retry only what is small is kept.
      const isShortened = keeping.kind === 'kept retry' && decided.type === 'rejected'
      return isShortened ? rejectedWith(decided.rejection, commandId) : kept
    }
    const { index, events } = await leadership.journal.confirm(latestOf(actor, others), commandId)
    if (events.length > 0) return replayed(leadership, events, envelope)
    if (decided.type === 'failed') throw decided.error
    if (decided.type === 'rejected') return rejectedWith(decided.rejection, commandId)
    const replicas = leadership.journal.replicasAt(index)
    return acceptedWithoutEvents(envelope, {
      sequence,
      position: { partition: leadership.partition, index },
      replicas,
    })
  }

  /**
   * What must be the outcome for ever: of a command that keeps its outcome, and of a retry, because an earlier attempt may still arrive,
   * here or at the next leader. In the journal it comes after all that the decision was based on.
   */
  function keep(
    leadership: Leadership,
    actor: AggregateActor,
    { commandId, command, metadata, keepsOutcome = false, retry }: CommandEnvelope,
    decided: Decided,
  ): Proposal | undefined {
    if (!keepsOutcome && (retry !== true || !journal.keepsRetries || isSystemType(actor.key.type)))
      return undefined
    // It refuses whatever comes, for ever.
    if (hasEnded(actor)) return undefined
    const facts = { sequence: actor.proposedSequence, hasSubject: actor.definition.subject !== undefined }
    const { events } = keepsOutcome
      ? toKeep(facts.hasSubject ? sealed(decided, actor, commandId) : decided, facts.sequence)
      : toKeepOfRetry(decided, facts)
    return proposals.propose(leadership, actor, {
      commandId,
      timeMs: clock.wallTime(),
      metadata: JSON.stringify(restoreOf(metadata)),
      events,
      stateAfter: undefined,
      title: command.type,
      kind: keepsOutcome ? 'kept outcome' : 'kept retry',
      keepsOutcome,
    })
  }

  function sealed(decided: Decided, actor: AggregateActor, commandId: string): Decided {
    if (decided.type === 'accepted' || !sealsRejections()) return decided
    const { rejection } = decided
    return { type: 'rejected', rejection: sealRejection(journal.cipher, actor, { rejection, commandId }) }
  }

  function answerOf(
    leadership: Leadership,
    { actor, answer, record }: Proposal,
    envelope: CommandEnvelope,
    isReplayed: boolean,
  ): Promise<Outcome> {
    return answer.then(told => {
      if (told.type !== 'committed') return notWritten(leadership, actor, told, envelope)
      const { index, replicas, keys } = told
      const rows = withKeys(toStoredEvents(record, { partition: leadership.partition, index }), keys)
      return toOutcome(rows, envelope, { replicas, isReplayed })
    })
  }

  async function notWritten(
    leadership: Leadership,
    actor: AggregateActor,
    told: Exclude<ProposalAnswer, { type: 'committed' }>,
    envelope: CommandEnvelope,
  ): Promise<Outcome> {
    if (told.type === 'unknown') throw told.error
    const events = told.type === 'duplicate' ? told.events : await keptByOthers(leadership, envelope)
    if (events.length === 0) throw new Conflict(actor)
    return replayed(leadership, events, envelope)
  }

  /** Where others write too, one of them may have decided this command. */
  async function keptByOthers(
    { journal }: Leadership,
    { aggregate, commandId, keepsOutcome }: CommandEnvelope,
  ): Promise<readonly StoredEvent[]> {
    if (keepsOutcome !== true) return []
    const kept = await journal.readCommand(keptOutcomeKey(commandId), commandId)
    return kept[0]?.type === takenKept.type ? await journal.readCommand(aggregate, commandId) : kept
  }

  function toOutcome(
    events: readonly StoredEvent[],
    envelope: CommandEnvelope,
    facts: { readonly replicas: number; readonly isReplayed: boolean },
  ): Outcome {
    const accepted = acceptedWith(events, facts)
    if (accepted.aggregate.type !== keptOutcomeType) return accepted
    return fromKept(accepted, envelope, kept => openRejection(journal.cipher, kept, envelope))
  }

  function replayed(
    { journal }: Leadership,
    events: readonly StoredEvent[],
    envelope: CommandEnvelope,
  ): Outcome {
    const [left] = events
    if (left !== undefined && isRemovedOutcome(events, envelope.commandId))
      return acceptedOnce(envelope, { left, replicas: journal.replicasAt(left.index) })
    const lost = refuseLostAnswer(events, envelope)
    if (lost !== undefined) return rejectedWith(lost, envelope.commandId)
    const replicas = journal.replicasAt(events.at(-1)?.index ?? 0)
    return toOutcome(events, envelope, { replicas, isReplayed: true })
  }

  return { answerOf, replayed, withoutEvents }
}

/** The one whose last proposal is committed last: with it, all that the decision was based on. */
function latestOf(actor: AggregateActor, others: Others): AggregateActor {
  let latest = actor
  for (const other of others.values())
    if ((other.lastProposal?.index ?? 0) > (latest.lastProposal?.index ?? 0)) latest = other
  return latest
}

/** As a later reader gets them. */
const withKeys = (
  rows: readonly StoredEvent[],
  keys: readonly (string | undefined)[],
): readonly StoredEvent[] =>
  keys.length === 0
    ? rows
    : rows.map((row, place) => {
        const key = keys[place]
        return key === undefined ? row : { ...row, key }
      })
