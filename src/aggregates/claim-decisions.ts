// The decisions about claims on the path of a command. `claims.ts` has the protocol and its proof.

import { claimed, claimedTwice, heldBy, newClaims } from '../core/claims.ts'
import type { CommandEnvelope } from '../core/command.ts'
import type { Decided } from '../core/decide.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import type { Outcome } from '../core/outcome.ts'
import type { CodeGuard } from '../time/code-guard.ts'
import type { AggregateActor } from './aggregate-actor.ts'
import type { AggregateActors } from './aggregate-actors.ts'
import { type AggregateBindings, type DecidedOrFailed, findBinding } from './aggregate-code.ts'
import type { Calls } from './calls.ts'
import { type ClaimAttempt, type Claims, holderOf } from './claims.ts'
import { stateCall } from './code-calls.ts'
import type { Leadership } from './leaderships.ts'
import { acceptedWithoutEvents, rejectedWith } from './outcomes.ts'

export interface ClaimDecisionsInit {
  readonly aggregates: AggregateBindings
  readonly calls: Calls
  readonly actors: AggregateActors
  readonly claims: Claims
  readonly codeGuard: CodeGuard
}

export function createClaimDecisions({ aggregates, calls, actors, claims, codeGuard }: ClaimDecisionsInit) {
  const nameHeld = (actor: AggregateActor) => () =>
    stateCall(actor, { input: 'claims', dataId: String(actor.proposedSequence) })

  /** Returns undefined if all claims that the events take are reserved. */
  function refuseTaken(
    leadership: Leadership,
    actor: AggregateActor,
    { command, commandId }: CommandEnvelope,
    stateAfter: unknown,
    claimAttempt: ClaimAttempt,
  ): DecidedOrFailed | undefined {
    try {
      const before = holderOf(actor)
      const { taken, twice } = codeGuard.call(
        () => stateCall(actor, { input: `claims after command ${command.type}`, dataId: commandId }),
        () => ({
          taken: newClaims(actor.definition, before, stateAfter),
          twice: claimedTwice(actor.definition, before, stateAfter),
        }),
      )
      const rejection =
        twice ?? claims.check(leadership, actor, { claims: taken, isHeld: false }, claimAttempt)
      return rejection === undefined ? undefined : { type: 'rejected', rejection }
    } catch (error) {
      if (hasCode(error, 'AGGREGATE_FAILED')) return { type: 'failed', error }
      throw error
    }
  }

  /** Decides the command that registers the claims which an aggregate already holds. */
  function claimHeld(leadership: Leadership, actor: AggregateActor, claimAttempt: ClaimAttempt): Decided {
    const { definition, key, proposedState: state } = actor
    if (definition.claims === undefined) {
      const text = `${key.type} has no claims. Add \`claims\` to its definition, and restart the nodes`
      throw new GlynError('UNKNOWN_COMMAND', text)
    }
    const held = {
      claims: codeGuard.call(nameHeld(actor), () => heldBy(definition, holderOf(actor))),
      isHeld: true,
    }
    const rejection = claims.check(leadership, actor, held, claimAttempt)
    return rejection === undefined ? { type: 'accepted', events: [], state } : { type: 'rejected', rejection }
  }

  /** Answers whether the aggregate holds a claim. A rejection means that it does. */
  async function answerHoldsRequest(partition: number, envelope: CommandEnvelope): Promise<Outcome> {
    const { aggregate, commandId, command } = envelope
    const { claim } = command.data as { readonly claim: string }
    return await calls.run(partition, leadership =>
      actors.use(leadership, aggregate, findBinding(aggregates, aggregate.type), async actor => {
        const isHeld = codeGuard.run(nameHeld(actor), () => claims.holds(leadership, actor, claim))
        const sequence = actor.proposedSequence
        const { index } = await leadership.journal.confirm(actor, commandId)
        if (isHeld) return rejectedWith(claimed(claim), commandId)
        const replicas = leadership.journal.replicasAt(index)
        return acceptedWithoutEvents(envelope, { sequence, position: { partition, index }, replicas })
      }),
    )
  }

  return { refuseTaken, claimHeld, answerHoldsRequest }
}
