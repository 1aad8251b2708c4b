// Executes commands on their partition's leader. Each command is decided on top of all earlier proposals, and answered
// once those and its own events are committed. A command id that already has an outcome gets that outcome again.

import { aggregateName } from '../core/aggregate-name.ts'
import { invariant } from '../core/assert.ts'
import { claimCommand, claimed, claimedTwice, heldBy, newClaims } from '../core/claims.ts'
import type { AggregateKey, CommandEnvelope } from '../core/command.ts'
import type { Decided, OtherChange } from '../core/decide.ts'
import type { Member } from '../core/decide-in-group.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { acceptLossCommand } from '../core/lost-events.ts'
import { checkAggregateKey, checkName } from '../core/names.ts'
import type { Outcome } from '../core/outcome.ts'
import type { Positions } from '../core/position.ts'
import type { RecordedEvent } from '../core/record.ts'
import { carriedIn, removedEvent } from '../core/retention.ts'
import {
  type Forgotten,
  forgetIdPrefix,
  isSystemType,
  ownIdPrefix,
  removeIdPrefix,
} from '../core/system-types.ts'
import type { PairCounts, Timings } from '../core/timings.ts'
import { parseToken } from '../core/token.ts'
import { type AggregateActor, actorName, hasEnded, type Proposal } from './aggregate-actor.ts'
import type { AggregateActors } from './aggregate-actors.ts'
import {
  type AggregateBindings,
  type DecidedOrFailed,
  decideOrFail,
  findBinding,
  findBindingOrOpaque,
} from './aggregate-code.ts'
import type { Calls } from './calls.ts'
import { type ClaimAttempt, type Claims, holderOf, holdsId } from './claims.ts'
import { type CommandAnswersInit, createCommandAnswers, type GroupMembers } from './command-answers.ts'
import { createGroupCondition } from './group-condition.ts'
import { NotNext, TryAgain } from './journal.ts'
import type { Leadership } from './leaderships.ts'
import {
  acceptedWithoutEvents,
  aggregateEnded,
  handedBack,
  hasCondition,
  isHandedBack,
  orConflict,
  refusalOf,
  refuseOtherSequence,
  rejectedWith,
  retriesKey,
} from './outcomes.ts'
import type { OtherEvents } from './proposals.ts'
import type { Refusals } from './refusals.ts'
import {
  acceptLoss,
  type RemoveCommandData,
  recordForgotten,
  refuseEnded,
  removeEvents,
} from './system-decisions.ts'

type AcceptedDecision = Extract<DecidedOrFailed, { readonly type: 'accepted' }>

interface DecisionContext {
  readonly taking: ClaimAttempt
  readonly others: GroupMembers
  readonly timeMs: number
}

/** Shared by all commands of ungrouped types. */
const noOthers: GroupMembers = new Map()

interface CommandExecutorInit extends CommandAnswersInit {
  readonly log: Log
  /** Whether all members support aggregates whose first events were removed. */
  readonly mayRemove: () => boolean
  readonly aggregates: AggregateBindings
  readonly calls: Calls
  readonly actors: AggregateActors
  readonly claims: Claims
  readonly refusals: Refusals
  readonly timings: Timings
  readonly traffic: TrafficCounts
  /** Resolves once the type is recorded as grouped. */
  readonly recordGrouped: (type: string) => Promise<void> | undefined
  /** See `AggregateHostInit`. */
  readonly whenAllReached?: ((positions: Positions) => Promise<void> | undefined) | undefined
}

export function createCommandExecutor(
  init: CommandExecutorInit,
): (partition: number, command: CommandEnvelope) => Promise<Outcome> {
  const { clock, aggregates, calls, actors, proposals, claims, refusals, recordGrouped, timings } = init
  const { answerOf, replayed, withoutEvents } = createCommandAnswers(init)
  const refuseChangedGroup = createGroupCondition({ aggregates, clock, log: init.log })

  async function executeOn(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    claimAttempt: ClaimAttempt,
    others = noOthers,
  ): Promise<Outcome> {
    const { commandId, behind } = envelope
    actor.skipsCache = envelope.skipsCache === true
    if (behind !== undefined && actor.lastDecided !== behind) throw new NotNext()
    const same = proposals.find(leadership, actor, envelope)
    if (same !== undefined) {
      actor.lastDecided = commandId
      return await answerOf(leadership, same, envelope, true)
    }
    const found = leadership.journal.eventsOf(actor, commandId)
    const first = found instanceof Promise ? await found : found
    // A new command is decided synchronously from here on, or throws.
    actor.lastDecided = first.length > 0 ? commandId : undefined
    if (first.length > 0) return replayed(leadership, first, envelope)
    const kept = leadership.journal.keptOutcomeOf(actor, envelope)
    if (kept.length > 0) return replayed(leadership, kept, envelope)
    // Every wait ends here, because the decision and its proposal are synchronous.
    if (envelope.permittedUntilMs !== undefined && clock.now() > envelope.permittedUntilMs) throw handedBack()
    const timeMs = clock.wallTime()
    const decided = decideNow(leadership, actor, envelope, { taking: claimAttempt, others, timeMs })
    if (decided.type === 'missing')
      return await executeWith(leadership, actor, envelope, {
        taking: claimAttempt,
        others,
        key: decided.aggregate,
      })
    if (decided.type !== 'accepted' || decided.events.length === 0)
      return await withoutEvents(leadership, actor, envelope, { decided, others })
    const proposal = propose(leadership, actor, envelope, { decided, taking: claimAttempt, others, timeMs })
    if ('type' in proposal)
      return await withoutEvents(leadership, actor, envelope, { decided: proposal, others })
    actor.lastDecided = commandId
    return await answerOf(leadership, proposal, envelope, false)
  }

  function decideNow(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    { taking: claimAttempt, others, timeMs }: DecisionContext,
  ): ReturnType<typeof decideOrFail> {
    const { commandId, command } = envelope
    if (commandId.startsWith(forgetIdPrefix)) return recordForgotten(actor, command.data as Forgotten)
    const isRemoval = commandId.startsWith(removeIdPrefix)
    if (hasEnded(actor) && !isRemoval && command.type !== claimCommand) return refuseEnded(actor, envelope)
    const refused =
      refuseOtherSequence(actor.proposedSequence, envelope) ?? refuseChangedGroup(leadership, actor, envelope)
    if (refused !== undefined) return refused
    if (isRemoval) return removeEvents(actor, command.data as RemoveCommandData)
    if (command.type === acceptLossCommand) return acceptLoss(actor)
    if (command.type === claimCommand) return claimHeld(leadership, actor, claimAttempt)
    return decideOrFail(actor.definition, actor.proposedState, envelope, {
      sequence: actor.proposedSequence,
      timeMs,
      find: others === noOthers ? undefined : key => findOther(leadership, others, key),
    })
  }

  /** Returns the proposal, or the reason why the events cannot be proposed. */
  function propose(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    {
      decided,
      taking: claimAttempt,
      others,
      timeMs,
    }: DecisionContext & { readonly decided: AcceptedDecision },
  ): Proposal | DecidedOrFailed {
    // An ended aggregate holds no claims, whatever `claims` returns for the empty state.
    if (actor.definition.claims !== undefined && !envelope.commandId.startsWith(removeIdPrefix)) {
      const refused = refuseTaken(leadership, actor, decided.state, claimAttempt)
      if (refused !== undefined) return refused
    }
    const { commandId, command, metadata } = envelope
    try {
      return proposals.propose(
        leadership,
        actor,
        {
          commandId,
          timeMs,
          metadata: JSON.stringify(metadata),
          events: withCarryRemoval(actor, decided.events),
          stateAfter: decided.state,
          title: command.type,
          kind: 'events',
          keepsOutcome: envelope.keepsOutcome === true,
        },
        decided.others && changesOf(leadership, envelope, decided.others, others),
      )
    } catch (error) {
      // Events that together exceed the entry size are rejected like a single oversized event.
      const rejection = envelope.keepsOutcome === true ? refusalOf(error) : undefined
      if (rejection !== undefined) return { type: 'rejected', rejection }
      // The other aggregate's end may only be proposed so far, so the reply must wait for its commit.
      if (hasCode(error, 'AGGREGATE_ENDED')) return { type: 'failed', error }
      throw error
    }
  }

  /**
   * If the events carry the state forward, prepends a removal of the earlier events. While the cluster does not support
   * that, it is left to a later carry event.
   */
  function withCarryRemoval(
    { definition, proposedSequence: through }: AggregateActor,
    events: readonly RecordedEvent[],
  ): readonly RecordedEvent[] {
    if (carriedIn(definition, events) === undefined || through === 0 || !init.mayRemove()) return events
    return [removedEvent({ through, reason: 'carried' }), ...events]
  }

  async function executeInGroup(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    claimAttempt: ClaimAttempt,
  ): Promise<Outcome> {
    const others: GroupMembers = new Map()
    try {
      return await executeOn(leadership, actor, envelope, claimAttempt, others)
    } finally {
      for (const other of others.values()) actors.release(leadership, other)
    }
  }

  /** Returns another group member, or undefined if it is not in memory. Throws if its type is unknown or ungrouped. */
  function findOther(leadership: Leadership, others: GroupMembers, key: AggregateKey): Member | undefined {
    const name = actorName(key)
    let actor = others.get(name)
    if (actor === undefined) {
      if (findBinding(aggregates, key.type).definition.grouped !== true) {
        const text = `${key.type} is not grouped; allowed: types that are declared with \`grouped: true\``
        throw new GlynError('AGGREGATE_FAILED', text)
      }
      actor = recordGrouped(key.type) === undefined ? actors.hold(leadership, key) : undefined
      if (actor === undefined) return undefined
      others.set(name, actor)
    }
    return memberOf(actor)
  }

  /** Loads one more group member and restarts the command. */
  async function executeWith(
    leadership: Leadership,
    actor: AggregateActor,
    envelope: CommandEnvelope,
    {
      taking: claimAttempt,
      others,
      key,
    }: { readonly taking: ClaimAttempt; readonly others: GroupMembers; readonly key: AggregateKey },
  ): Promise<Outcome> {
    await recordGrouped(key.type)
    return await actors.use(leadership, key, findBinding(aggregates, key.type), () => {
      const stale = [actor, ...others.values()].find(({ isStale }) => isStale)
      if (stale === undefined) return executeOn(leadership, actor, envelope, claimAttempt, others)
      const { type, id } = stale.key
      throw new TryAgain(`${type} ${id} changed while the other aggregates of the command were loading`, () =>
        Promise.resolve(),
      )
    })
  }

  /**
   * Prepares the events of other group members. A command id has one outcome per aggregate, so it must be unused in
   * each.
   */
  function changesOf(
    leadership: Leadership,
    envelope: CommandEnvelope,
    changes: readonly OtherChange[],
    others: GroupMembers,
  ): readonly OtherEvents[] {
    return changes.map(({ aggregate, events, state }) => {
      const actor = others.get(actorName(aggregate))
      invariant(actor !== undefined, 'what was decided on is in memory')
      if (hasEnded(actor)) throw aggregateEnded(aggregate)
      const { journal } = leadership
      const before = journal.eventsOf(actor, envelope.commandId)
      invariant(!(before instanceof Promise), 'only a shared store is asked for what others wrote')
      const isUsed =
        before.length > 0 ||
        proposals.find(leadership, actor, { commandId: envelope.commandId }) !== undefined ||
        journal.keptOutcomeOf(actor, { commandId: envelope.commandId }).length > 0
      if (!isUsed) return { actor, events: withCarryRemoval(actor, events), stateAfter: state }
      const name = aggregateName(aggregate)
      const text = `the command id ${envelope.commandId} was already sent to ${name}, which this command also changes. Use a new command id`
      throw new GlynError('INVALID_ARGUMENT', text)
    })
  }

  /** Returns undefined if all claims that the events take are reserved. */
  function refuseTaken(
    leadership: Leadership,
    actor: AggregateActor,
    stateAfter: unknown,
    claimAttempt: ClaimAttempt,
  ): DecidedOrFailed | undefined {
    try {
      const before = holderOf(actor)
      const taken = newClaims(actor.definition, before, stateAfter)
      const rejection =
        claimedTwice(actor.definition, before, stateAfter) ??
        claims.check(leadership, actor, { claims: taken, isHeld: false }, claimAttempt)
      return rejection === undefined ? undefined : { type: 'rejected', rejection }
    } catch (error) {
      if (hasCode(error, 'AGGREGATE_FAILED')) return { type: 'failed', error }
      throw error
    }
  }

  /** Decides a {@link claimCommand}. */
  function claimHeld(leadership: Leadership, actor: AggregateActor, claimAttempt: ClaimAttempt): Decided {
    const { definition, key, proposedState: state } = actor
    if (definition.claims === undefined) {
      const text = `${key.type} has no claims. Add \`claims\` to its definition, and restart the nodes`
      throw new GlynError('UNKNOWN_COMMAND', text)
    }
    const held = { claims: heldBy(definition, holderOf(actor)), isHeld: true }
    const rejection = claims.check(leadership, actor, held, claimAttempt)
    return rejection === undefined ? { type: 'accepted', events: [], state } : { type: 'rejected', rejection }
  }

  /** Answers whether the aggregate holds a claim. A rejection means that it does. */
  async function answerHoldsRequest(partition: number, envelope: CommandEnvelope): Promise<Outcome> {
    const { aggregate, commandId, command } = envelope
    const { claim } = command.data as { readonly claim: string }
    return await calls.run(partition, leadership =>
      actors.use(leadership, aggregate, findBinding(aggregates, aggregate.type), async actor => {
        const isHeld = claims.holds(leadership, actor, claim)
        const sequence = actor.proposedSequence
        const { index } = await leadership.journal.confirm(actor, commandId)
        if (isHeld) return rejectedWith(claimed(claim), commandId)
        const replicas = leadership.journal.replicasAt(index)
        return acceptedWithoutEvents(envelope, { sequence, position: { partition, index }, replicas })
      }),
    )
  }

  /**
   * Waits for the global order to reach `after`, or returns undefined if there is no need. The command's own partition
   * is ordered by its log.
   */
  function whenInOrder(partition: number, { after }: CommandEnvelope): Promise<void> | undefined {
    if (after === undefined) return undefined
    const positions = new Map([...parseToken(after)].filter(([other]) => other !== partition))
    const reached = init.whenAllReached?.(positions)
    return reached && calls.part(() => reached)
  }

  async function execute(partition: number, envelope: CommandEnvelope): Promise<Outcome> {
    const { aggregate, commandId } = envelope
    checkAggregateKey(aggregate)
    checkName('command id', commandId)
    if (commandId === holdsId) return await answerHoldsRequest(partition, envelope)
    // Erasure and removal do not need the code, so they also work for a type whose file is gone.
    const needsNoCode =
      commandId.startsWith(forgetIdPrefix) ||
      commandId.startsWith(removeIdPrefix) ||
      envelope.command.type === acceptLossCommand
    const find = needsNoCode ? findBindingOrOpaque : findBinding
    find(aggregates, aggregate.type)
    const claimAttempt: ClaimAttempt = {}
    const startedMs = clock.now()
    const time = (end: 'done' | 'rejected' | 'failed'): void => {
      if (isSystemType(aggregate.type)) return
      timings.add(`${aggregate.type} ${envelope.command.type}`, clock.now() - startedMs, end)
    }
    try {
      const inOrder = whenInOrder(partition, envelope)
      if (inOrder !== undefined) await inOrder
      const outcome = await calls.run(partition, leadership =>
        // The code may be reloaded between attempts.
        actors.use(leadership, aggregate, find(aggregates, aggregate.type), actor =>
          actor.definition.grouped === true
            ? executeInGroup(leadership, actor, envelope, claimAttempt)
            : executeOn(leadership, actor, envelope, claimAttempt),
        ),
      )
      if (outcome.type === 'rejected') refusals.note(envelope, outcome)
      time(outcome.type === 'rejected' ? 'rejected' : 'done')
      countTraffic(init.traffic, envelope, outcome)
      return outcome
    } catch (error) {
      if (error instanceof NotNext || isHandedBack(error)) throw error
      refusals.note(envelope, { error })
      time('failed')
      // An accepted command keeps its outcome, even if its aggregate is now quarantined or the command would have to
      // wait.
      if (!hasCode(error, 'AGGREGATE_QUARANTINED', 'QUERY_LAGGING')) throw error
      return await calls.run(partition, async leadership => {
        for (const key of [aggregate, retriesKey(aggregate)]) {
          const events = await leadership.journal.readCommand(key, commandId)
          if (events.length > 0) return replayed(leadership, events, envelope)
        }
        throw error
      })
    } finally {
      claims.end(claimAttempt)
    }
  }

  return (partition, envelope) => {
    const answer = execute(partition, envelope)
    return hasCondition(envelope) ? answer.then(outcome => orConflict(outcome, envelope)) : answer
  }
}

const memberOf = ({ definition, proposedState, proposedSequence }: AggregateActor): Member => ({
  definition,
  state: proposedState,
  sequence: proposedSequence,
})

/** Message counts for the view of an application's flow. */
export interface TrafficCounts {
  readonly event: PairCounts
  readonly sent: PairCounts
}

const processCommandPrefix = `${ownIdPrefix}out/`

function countTraffic(
  { event: events, sent }: TrafficCounts,
  { aggregate: { type }, commandId }: CommandEnvelope,
  outcome: Outcome,
): void {
  if (outcome.type === 'rejected' || outcome.replayed || isSystemType(type)) return
  for (const event of outcome.events) events.add(type, event.type)
  if (!commandId.startsWith(processCommandPrefix)) return
  const process = commandId.slice(
    processCommandPrefix.length,
    commandId.indexOf('/', processCommandPrefix.length),
  )
  sent.add(process, type)
}
