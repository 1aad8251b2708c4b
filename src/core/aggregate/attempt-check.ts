// Rejects the commands within a `group.try` that could not be stored. Found later, they would refuse the whole command, and
// one member with a taken value or an erased subject would block every rule that tries it.
import type { RecordedEvent } from '../events/record.ts'
import type { AnyAggregate, Rejection } from './aggregate.ts'
import { claimed, claimedTwice, type Holder, heldBy, isAmong, newClaims } from './claims.ts'
import type { AggregateKey } from './command.ts'

/** What is known beyond the states of the members. */
export interface Obstacles {
  /** Whether to assume that an aggregate other than `by` holds the claim. */
  isTaken(claim: string, by: AggregateKey): boolean
  /** Returns the reason why the member cannot store these events, if there is one. */
  refusalOf?(aggregate: AggregateKey, events: readonly RecordedEvent[], before: Holder): Rejection | undefined
}

/** A member, whose state and events follow the decision as it proceeds or is undone. */
interface Changing {
  readonly aggregate: AggregateKey
  readonly definition: AnyAggregate
  readonly state: unknown
  readonly sequence: number
  readonly events: readonly RecordedEvent[]
}

type AttemptCheck = (
  member: Changing,
  accepted: { readonly events: readonly RecordedEvent[]; readonly state: unknown },
) => Rejection | undefined

/** Returns the check for one decision. Call it before the member takes the accepted change. Throws AGGREGATE_FAILED. */
export function createAttemptCheck(obstacles: Obstacles | undefined): AttemptCheck {
  /** The last member that an attempt has given each claim. That attempt may have been undone since. */
  const takers = new Map<string, Changing>()

  function isTaken(claim: string, by: AggregateKey): boolean {
    const taker = takers.get(claim.normalize())
    if (taker !== undefined && isAmong(heldBy(taker.definition, holderOf(taker)), claim)) return true
    return obstacles?.isTaken(claim, by) === true
  }

  return (member, { events, state }) => {
    if (events.length === 0) return undefined
    const { aggregate, definition } = member
    const before = holderOf(member)
    const refusal =
      obstacles?.refusalOf?.(aggregate, events, before) ?? claimedTwice(definition, before, state)
    if (refusal !== undefined) return refusal
    const wanted = newClaims(definition, before, state)
    const taken = wanted.find(claim => isTaken(claim, aggregate))
    if (taken !== undefined) return claimed(taken)
    for (const claim of wanted) takers.set(claim.normalize(), member)
    return undefined
  }
}

const holderOf = ({ aggregate, state, sequence, events }: Changing): Holder => ({
  id: aggregate.id,
  state,
  sequence: sequence + events.length,
})
