// Claims are values that only one aggregate in the cluster may hold. Each claim has a register, a system aggregate that
// names the last aggregate to reserve it. Only that aggregate's own events say whether it holds the claim. A contender
// asks the aggregate's leader, and takes over the register if the answer is no. Releasing a claim is therefore free,
// and a crash needs no cleanup.
//
// There are never two holders, because:
// - A register changes hands only from the entry that was checked (`after`).
// - A leader answers for its aggregate only while it has a quorum, and only after the commands that reserved the claim
//   have finished. A deposed leader cannot commit what it believes it has reserved.
//
// Commands reserve claims in sorted order and wait only for registered claims, so they cannot deadlock.
import { type AnyAggregate, type Rejection, reject } from '../core/aggregate.ts'
import { invariant } from '../core/assert.ts'
import { claimed, type Holder, heldBy, isAmong, spellingsOf } from '../core/claims.ts'
import type { AggregateKey, Command, CommandEnvelope } from '../core/command.ts'
import { hasCode } from '../core/errors.ts'
import type { DomainEvent } from '../core/event.ts'
import type { Outcome } from '../core/outcome.ts'
import { ownIdPrefix, systemPrefix } from '../core/system-types.ts'
import { type AggregateActor, actorName, hasEnded } from './aggregate-actor.ts'
import { TryAgain } from './journal.ts'
import type { Leadership } from './leaderships.ts'

type Reserve = Command<'Reserve', { readonly by: AggregateKey; readonly after: number }>

/** The register of one claim. Its state is the last aggregate that reserved the claim. */
export const claimAggregate: AnyAggregate = {
  type: `${systemPrefix}claim`,
  emptyState: null,
  snapshotEvery: 100,
  handle: (last: AggregateKey | null, { data: { by, after } }: Reserve, context) =>
    context?.sequence === after
      ? { type: 'Reserved', data: by }
      : reject('reserved', 'another aggregate was faster', { last, sequence: context?.sequence }),
  apply: (_last: AggregateKey | null, { data }: DomainEvent<'Reserved', AggregateKey>) => data,
}

/** Asks an aggregate whether it holds a claim. Nothing is ever stored under this id. */
export const holdsId = `${ownIdPrefix}holds`

export interface ClaimsInit {
  /**
   * Returns the register's id, which hides the claim because it may be personal data. Throws if claims are unavailable.
   */
  readonly registerOf: (claim: string) => Promise<string>
  /**
   * Resolves once all claims of the type's aggregates are reserved according to the current code. Throws UNAVAILABLE.
   * If omitted, they are assumed to be.
   */
  readonly ready?: (type: string) => Promise<void>
  /** Sends a command to the aggregate's leader. */
  readonly send: (command: CommandEnvelope) => Promise<Outcome>
}

/** The claims that a command must reserve before it is answered. */
export interface WantedClaims {
  readonly claims: readonly string[]
  /**
   * True if the aggregate already holds the claims, perhaps from before its type declared any. All conflicts are then
   * reported, not only the first.
   */
  readonly isHeld: boolean
}

/** The reservations of a pending command. */
export interface ClaimAttempt {
  reserved?: WantedClaims & {
    /** Under a new leadership the command must reserve again, because this one may be unable to commit. */
    readonly leadership: Leadership
    readonly taken: { readonly claim: string; readonly aggregate: AggregateKey }[]
    readonly marks: (() => void)[]
  }
}

export interface Claims {
  /**
   * Returns undefined if all claims are reserved, or else the rejection. Throws {@link TryAgain} to reserve them first.
   */
  check(
    leadership: Leadership,
    actor: AggregateActor,
    wanted: WantedClaims,
    claimAttempt: ClaimAttempt,
  ): Rejection | undefined
  /** Must be called when the command has finished. */
  end(claimAttempt: ClaimAttempt): void
  /**
   * Whether the aggregate holds the claim, including proposals. Throws {@link TryAgain} while a command may be about to
   * take it.
   */
  holds(leadership: Leadership, actor: AggregateActor, claim: string): boolean
}

/** Counts the pending commands that have entered their aggregate in a claim's register. */
interface Mark {
  count: number
  readonly gone: Promise<void>
  readonly resolve: () => void
}

/** `init` is undefined where a deposed leader can still write, as on a shared store. */
export function createClaims(init: ClaimsInit | undefined, wallTime: () => number): Claims {
  /** The inner map is keyed by aggregate and claim. */
  const marks = new WeakMap<Leadership, Map<string, Mark>>()
  let attempts = 0

  const nameOf = (aggregate: AggregateKey, claim: string): string => `${actorName(aggregate)}\u0000${claim}`

  /** Returns a function that removes the mark. */
  function mark(leadership: Leadership, name: string): () => void {
    const all = marks.get(leadership) ?? new Map<string, Mark>()
    marks.set(leadership, all)
    let found = all.get(name)
    if (found === undefined) {
      const { promise, resolve } = Promise.withResolvers<void>()
      found = { count: 0, gone: promise, resolve }
      all.set(name, found)
    }
    const own = found
    own.count += 1
    return () => {
      own.count -= 1
      if (own.count > 0) return
      all.delete(name)
      own.resolve()
    }
  }

  /** Enters the aggregate in the register. If another aggregate holds the claim, returns that one instead. */
  async function reserve(
    { registerOf, send }: ClaimsInit,
    key: AggregateKey,
    claim: string,
    {
      leadership,
      isHeld,
      marks: own,
      commandId,
    }: NonNullable<ClaimAttempt['reserved']> & { readonly commandId: string },
  ): Promise<AggregateKey | undefined> {
    const register = { type: claimAggregate.type, id: await registerOf(claim) }
    for (let after = 0; ; ) {
      own.push(mark(leadership, nameOf(key, claim)))
      const command = { type: 'Reserve', data: { by: key, after } }
      const outcome = await send({ aggregate: register, command, commandId, metadata: {} })
      if (outcome.type === 'accepted') return undefined
      own.pop()?.()
      const { last, sequence } = outcome.details as { readonly last: AggregateKey; readonly sequence: number }
      const isOwn = actorName(last) === actorName(key)
      if (isOwn && isHeld) return undefined
      if (!isOwn && (await isHeldBy(send, last, claim))) return last
      after = sequence
    }
  }

  async function reserveAll(
    sending: ClaimsInit,
    key: AggregateKey,
    reserved: NonNullable<ClaimAttempt['reserved']>,
  ): Promise<void> {
    const { leadership, claims, isHeld, taken } = reserved
    if (!isHeld) await sending.ready?.(key.type)
    attempts += 1
    // The id is unique to this attempt, even in a restored cluster where terms restart, so no earlier outcome is
    // replayed.
    const attempt = `${leadership.partition}.${leadership.term}.${attempts}.${wallTime()}`
    const commandId = `${ownIdPrefix}claim/${attempt}`
    const spellings = claims.flatMap(claim => spellingsOf(claim).map(spelling => ({ claim, spelling })))
    for (const { claim, spelling } of spellings.sort((a, b) => (a.spelling < b.spelling ? -1 : 1))) {
      const aggregate = await reserve(sending, key, spelling, { ...reserved, commandId })
      if (aggregate === undefined || taken.some(one => one.claim === claim)) continue
      taken.push({ claim, aggregate })
      if (!isHeld) return
    }
  }

  return {
    check(leadership, { key }, wanted, claimAttempt) {
      const { claims, isHeld } = wanted
      if (claims.length === 0) return undefined
      const { reserved } = claimAttempt
      if (reserved?.leadership === leadership && claims.every(claim => reserved.claims.includes(claim))) {
        const { taken } = reserved
        const [first] = taken
        if (first === undefined) return undefined
        if (isHeld) return { ...claimed(first.claim), details: { claim: first.claim, taken } }
        if (claims.includes(first.claim)) return claimed(first.claim)
      }
      invariant(init !== undefined, `${key.type} has claims where a deposed leader can still write`)
      endAttempt(claimAttempt)
      const next = { ...wanted, leadership, taken: [], marks: [] }
      claimAttempt.reserved = next
      throw new TryAgain(`${key.type} ${key.id}: its unique values are not reserved yet`, () =>
        reserveAll(init, key, next),
      )
    },
    end: endAttempt,
    holds(leadership, actor, claim) {
      const { key, definition } = actor
      if (isAmong(heldBy(definition, holderOf(actor)), claim)) return true
      const busy = marks.get(leadership)?.get(nameOf(key, claim))
      if (busy === undefined) return false
      throw new TryAgain(
        `${key.type} ${key.id}: another command that claims the same value is in progress`,
        () => busy.gone,
      )
    },
  }
}

/** Describes the aggregate as a claim holder, including its proposals. */
export const holderOf = (actor: AggregateActor): Holder => ({
  id: actor.key.id,
  state: actor.proposedState,
  // An ended aggregate holds no claims, like one without events.
  sequence: hasEnded(actor) ? 0 : actor.proposedSequence,
})

function endAttempt({ reserved }: ClaimAttempt): void {
  if (reserved !== undefined) for (const unmark of reserved.marks.splice(0)) unmark()
}

async function isHeldBy(send: ClaimsInit['send'], aggregate: AggregateKey, claim: string): Promise<boolean> {
  try {
    const command = { type: 'Holds', data: { claim } }
    const { type } = await send({ aggregate, command, commandId: holdsId, metadata: {} })
    return type === 'rejected'
  } catch (error) {
    // Its code can no longer answer, so the aggregate keeps the claim.
    if (hasCode(error, 'UNKNOWN_AGGREGATE_TYPE', 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return true
    throw error
  }
}
