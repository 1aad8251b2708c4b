// Claims are values that only one aggregate in the cluster may hold. Each claim has a register, a system aggregate that
// names the last aggregate to reserve it. Only that aggregate's own events say whether it holds the claim. A contender
// asks the aggregate's leader, and takes over the register if the answer is no. Releasing a claim is therefore free,
// and a crash needs no cleanup.
//
// A command may change several members of a group. It reserves each new claim in the name of the member that takes it,
// and is then decided again. From the moment it sends a reservation until it has finished, it keeps a mark on that
// member and claim. A group has one leader, so every question to the member meets the mark, whichever aggregate the
// command was addressed to.
//
// An aggregate that holds a claim is always the one that its register names, so there are never two holders:
// 1. A command is proposed only if it has reserved each new claim for the same member, under the same leadership.
// 2. A register changes hands only from the entry that was checked (`after`), and only if the aggregate of that entry
//    has answered no.
// 3. A leader answers no only without a mark, with a quorum, and once the aggregate's proposals are committed. Its
//    entries commit with their whole command, and a deposed leader cannot commit what it believes it has reserved.
//    After a no, the aggregate can therefore take the claim only with a new reservation, which competes under 2.
// 4. No command moves a claim between members (`wantedBy`). The register would have to name the new member before the
//    old one has let go, and if the command were then lost, a third aggregate could take the claim.
//
// Aggregates can also come to share a value without a command, through a change of their code or an append. The pass or the
// append adds each of them to the register (`claim-holders.ts`), and 2 applies to every aggregate that the entry names.
//
// Commands cannot deadlock, because a command waits for another only at a mark, and:
// 1. It reserves the claims of all its members in one sorted order, and removes its marks before it starts over. So
//    while it waits at a claim, it has marks only on smaller ones, and the owner of a mark waits only at a greater one.
// 2. It wants each claim for one member only (`wantedBy`), so it never waits for its own mark.
// 3. It waits for the reservation passes of all its types before it sets a mark, because a pass waits at marks too.
// 4. It pins no actor while it waits, and a question bypasses the command queue, so its own members can be asked.
// An append keeps its marks until its whole batch is ready. It therefore waits neither at a mark nor for a pass.
import { type AnyAggregate, type Rejection, reject } from '../core/aggregate/aggregate.ts'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import {
  claimed,
  type Holder,
  heldBy,
  isAmong,
  spellingsOf,
  type WantedClaim,
} from '../core/aggregate/claims.ts'
import type { AggregateKey, Command, CommandEnvelope } from '../core/aggregate/command.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import { ownIdPrefix, systemPrefix } from '../core/aggregate/system-types.ts'
import { invariant } from '../core/assert.ts'
import { hasCode } from '../core/errors.ts'
import type { DomainEvent } from '../core/events/event.ts'
import type { ClaimChanges } from '../store/append.ts'
import { type AggregateActor, actorName, hasEnded } from './aggregate-actor.ts'
import { holdersIn, indexIn, isFull, type RegisterEntry, remainingHolders } from './claim-holders.ts'
import { TryAgain } from './journal.ts'
import type { Leadership } from './leaderships.ts'
import type { TriedClaims } from './tried-claims.ts'

type Reserve = Command<'Reserve', { readonly by: RegisterEntry; readonly after: number }>

/** The number of registers that one command reads concurrently. */
const lookUpsMax = 32

/** The details of a rejected `Reserve`. */
interface Current {
  readonly last: RegisterEntry
  readonly sequence: number
}

/** The register of one claim. Its state names the last aggregate that reserved the claim. */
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
  /** Records that an aggregate shares values with these others. Never rejects. */
  readonly reportDuplicates?: (aggregate: AggregateKey, others: readonly AggregateKey[]) => Promise<void>
  /** Sends a command to the aggregate's leader. */
  readonly send: (command: CommandEnvelope) => Promise<Outcome>
}

/** The claims that a command must reserve before it is answered. */
export interface WantedClaims {
  readonly claims: readonly WantedClaim[]
  /**
   * True if the aggregate already holds the claims, perhaps from before its type declared any. All conflicts are then
   * reported, not only the first.
   */
  readonly isHeld: boolean
  /** True if no pass of a node collects the conflicts, because a client has sent the command. */
  readonly isReported?: boolean
  /** Set together with `isHeld` if an append is about to bring the claims. A mark of another aggregate then counts as a yes. */
  readonly isAppended?: boolean
  /** True if the command has used `group.try`. It may then do without a taken claim, so all conflicts are found at once. */
  readonly hasAttempts?: boolean
}

interface Taken extends WantedClaim {
  readonly holder: AggregateKey
}

/** The reservations of a pending command. */
export interface ClaimAttempt {
  /** Set once a decision with `group.try` could not get a claim. */
  tried?: TriedClaims
  reserved?: WantedClaims & {
    /** Under a new leadership the command must reserve again, because this one may be unable to commit. */
    readonly leadership: Leadership
    readonly taken: Taken[]
    readonly marks: (() => void)[]
  }
}

export interface Claims {
  /**
   * Returns undefined if all claims are reserved, or else the rejection. Throws {@link TryAgain} to reserve them first.
   */
  check(leadership: Leadership, wanted: WantedClaims, claimAttempt: ClaimAttempt): Rejection | undefined
  /** Compares two lists of an aggregate's claims, and finds the holders of the new ones. It reserves nothing. */
  preview(
    leadership: Leadership,
    by: AggregateKey,
    before: readonly string[],
    after: readonly string[],
  ): Promise<ClaimChanges>
  /** Finds out which of the claims that `tried` lists are taken. It ends the reservations of the attempt. */
  lookUp(leadership: Leadership, tried: TriedClaims, claimAttempt: ClaimAttempt): Promise<void>
  /** Must be called when the command has finished. */
  end(claimAttempt: ClaimAttempt): void
  /** Records the conflicts that the attempt has found. */
  report(claimAttempt: ClaimAttempt): Promise<void>
  /**
   * Whether the aggregate holds the claim, including proposals. Throws {@link TryAgain} while a command may be about to
   * take it.
   */
  holds(leadership: Leadership, actor: AggregateActor, question: HoldsQuestion): boolean
}

export interface HoldsQuestion {
  readonly claim: string
  /** Answers yes at a mark, instead of waiting. */
  readonly isAppended?: boolean | undefined
}

/** Counts the pending commands that have entered one aggregate in a claim's register. */
interface Mark {
  count: number
  readonly gone: Promise<void>
  readonly resolve: () => void
}

const nameOf = ({ by, claim }: WantedClaim): string => `${actorName(by)}\u0000${claim}`

/** A repeated decision may want the same claim for another member, so the members are compared too. */
function includesAll(all: readonly WantedClaim[], some: readonly WantedClaim[]): boolean {
  const names = new Set(all.map(nameOf))
  return some.every(one => names.has(nameOf(one)))
}

export function createClaims(init: ClaimsInit | undefined, wallTime: () => number): Claims {
  /** The inner map is keyed by aggregate and claim. */
  const marks = new WeakMap<Leadership, Map<string, Mark>>()
  /** For each claim, the last append that is queued at its register. */
  const turns = new Map<string, Promise<unknown>>()
  let attempts = 0

  /** Hundreds of appends in a batch may bring the same value. If they raced, all but one would lose each round. */
  async function inTurn<Result>(claim: string, action: () => Promise<Result>): Promise<Result> {
    const own = turns.get(claim)?.then(action, action) ?? action()
    turns.set(claim, own)
    try {
      return await own
    } finally {
      if (turns.get(claim) === own) turns.delete(claim)
    }
  }

  /** Returns a function that removes the mark. */
  function mark(leadership: Leadership, name: string): () => void {
    const all = marks.getOrInsertComputed(leadership, () => new Map())
    const found = all.getOrInsertComputed(name, () => {
      const { promise, resolve } = Promise.withResolvers<void>()
      return { count: 0, gone: promise, resolve }
    })
    const own = found
    own.count += 1
    return () => {
      own.count -= 1
      if (own.count > 0) return
      all.delete(name)
      own.resolve()
    }
  }

  /**
   * Enters the aggregate in the register, and returns another aggregate that holds the claim, if there is one. In that case,
   * only an aggregate that holds the claim already is entered.
   */
  async function reserve(
    { registerOf, send }: ClaimsInit,
    { by, claim }: WantedClaim,
    {
      leadership,
      isHeld,
      isAppended,
      marks: own,
      commandId,
    }: NonNullable<ClaimAttempt['reserved']> & { readonly commandId: string },
  ): Promise<AggregateKey | undefined> {
    const register = await registerOf(claim)
    const { write, ...ask } = registerCalls(send, by, { claim, isAppended }, commandId)
    let entry: RegisterEntry = by
    let holder: AggregateKey | undefined
    for (let after = 0; ;) {
      own.push(mark(leadership, nameOf({ by, claim })))
      const current = await write(register, entry, after)
      if (current === undefined) return holder
      own.pop()?.()
      const { last, sequence } = current
      // An append always writes, because a contender may have had a no from this aggregate.
      const index = isHeld && isAppended !== true ? indexIn(last, by) : -1
      if (index >= 0) {
        // Only the later of two holders reports their conflict, so that a pass counts it once.
        for (const earlier of holdersIn(last).slice(0, index)) if (await ask.holds(earlier)) return earlier
        return undefined
      }
      const rest = await remainingHolders(last, ask)
      holder = rest && { type: rest.type, id: rest.id }
      after = sequence
      if (rest === undefined) entry = by
      else if (!isHeld) return holder
      else if (!isFull(rest)) entry = { ...rest, others: [...(rest.others ?? []), by] }
      else {
        // The id determines the content, so it does not matter which of several contenders writes it.
        const overflow = `${register}.${sequence}`
        await write(overflow, last, 0)
        entry = { type: rest.type, id: rest.id, others: [by], overflow }
      }
    }
  }

  /** The id is unique, even in a restored cluster where terms restart, so no earlier outcome is replayed. */
  function nextCommandId({ partition, term }: Leadership): string {
    attempts += 1
    return `${ownIdPrefix}claim/${partition}.${term}.${attempts}.${wallTime()}`
  }

  async function reserveAll(
    sending: ClaimsInit,
    reserved: NonNullable<ClaimAttempt['reserved']>,
  ): Promise<void> {
    const { leadership, claims, isHeld, taken } = reserved
    const types = new Set(claims.map(({ by }) => by.type))
    if (!isHeld) await Promise.all([...types].map(type => sending.ready?.(type)))
    const commandId = nextCommandId(leadership)
    const spellings = claims.flatMap(one => spellingsOf(one.claim).map(spelling => ({ ...one, spelling })))
    for (const { by, claim, spelling } of spellings.sort((a, b) => (a.spelling < b.spelling ? -1 : 1))) {
      const enter = () => reserve(sending, { by, claim: spelling }, { ...reserved, commandId })
      const holder = await (reserved.isAppended === true ? inTurn(spelling, enter) : enter())
      if (holder === undefined || taken.some(one => one.claim === claim)) continue
      taken.push({ by, claim, holder })
      if (!isHeld && reserved.hasAttempts !== true) return
    }
    if (reserved.isReported === true) await report({ reserved })
  }

  /** Reads the claim's register, and asks the aggregates that it names, except `by`. */
  async function findHolder(leadership: Leadership, by: AggregateKey, question: HoldsQuestion) {
    invariant(init !== undefined, `${by.type} has claims where a deposed leader can still write`)
    // Every spelling is reserved, so one is enough.
    const register = await init.registerOf(question.claim.normalize())
    const ask = registerCalls(init.send, by, question, nextCommandId(leadership))
    const entry = await ask.entryOf(register)
    return { register, holder: entry === null ? undefined : await remainingHolders(entry, ask) }
  }

  async function report({ reserved }: ClaimAttempt): Promise<void> {
    const { taken = [] } = reserved ?? {}
    const holders = taken.map(({ holder }) => holder)
    if (taken[0] !== undefined) await init?.reportDuplicates?.(taken[0].by, holders)
  }

  return {
    check(leadership, wanted, claimAttempt) {
      const { claims, isHeld } = wanted
      const key = claims[0]?.by
      if (key === undefined) return undefined
      const { reserved } = claimAttempt
      if (reserved?.leadership === leadership && includesAll(reserved.claims, claims)) {
        const [first] = reserved.taken
        if (first === undefined) return undefined
        if (isHeld) {
          const taken = reserved.taken.map(({ claim, holder }) => ({ claim, aggregate: holder }))
          return { ...claimed(first.claim), details: { claim: first.claim, taken } }
        }
        if (includesAll(claims, [first])) return claimed(first.claim)
      }
      invariant(init !== undefined, `${key.type} has claims where a deposed leader can still write`)
      endAttempt(claimAttempt)
      const next = { ...wanted, leadership, taken: [], marks: [] }
      claimAttempt.reserved = next
      throw new TryAgain(`${key.type} ${key.id}: its unique values are not reserved yet`, () =>
        reserveAll(init, next),
      )
    },
    async preview(leadership, by, before, after) {
      invariant(init !== undefined, `${by.type} has claims where a deposed leader can still write`)
      const { registerOf } = init
      const added = after.filter(claim => !isAmong(before, claim))
      if (added.length > 0) await init.ready?.(by.type)
      async function withHolder(claim: string): Promise<ClaimChanges['added'][number]> {
        const { register: value, holder } = await findHolder(leadership, by, { claim, isAppended: true })
        return holder ? { value, holder: aggregateName(holder) } : { value }
      }
      const released = before.flatMap(claim => (isAmong(after, claim) ? [] : registerOf(claim.normalize())))
      return { released: await Promise.all(released), added: await Promise.all(added.map(withHolder)) }
    },
    async lookUp(leadership, tried, claimAttempt) {
      // The questions wait at marks in any order, so the command must have none of its own.
      endAttempt(claimAttempt)
      delete claimAttempt.reserved
      async function learn({ by, claim }: WantedClaim): Promise<void> {
        const { holder } = await findHolder(leadership, by, { claim })
        if (holder === undefined) tried.addFree(claim)
        else tried.addTaken(claim)
      }
      const wanted = tried.toLookUp()
      for (let at = 0; at < wanted.length; at += lookUpsMax)
        await Promise.all(wanted.slice(at, at + lookUpsMax).map(learn))
    },
    end: endAttempt,
    report,
    holds(leadership, actor, { claim, isAppended }) {
      const { key, definition } = actor
      if (isAmong(heldBy(definition, holderOf(actor)), claim)) return true
      const busy = marks.get(leadership)?.get(nameOf({ by: key, claim }))
      if (busy === undefined) return false
      if (isAppended === true) return true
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

/** The calls with which an aggregate reads and writes the registers of one claim. */
function registerCalls(
  send: ClaimsInit['send'],
  by: AggregateKey,
  question: HoldsQuestion,
  commandId: string,
) {
  /** Returns undefined if the entry was written. */
  async function write(
    id: string,
    entry: RegisterEntry,
    after: number,
    writeId = commandId,
  ): Promise<Current | undefined> {
    const command = { type: 'Reserve', data: { by: entry, after } }
    const outcome = await send({
      aggregate: { type: claimAggregate.type, id },
      command,
      commandId: writeId,
      metadata: {},
    })
    return outcome.type === 'accepted' ? undefined : (outcome.details as Current)
  }
  return {
    write,
    holds: async (other: AggregateKey) =>
      actorName(other) !== actorName(by) && (await isHeldBy(send, other, question)),
    // No register has this sequence, so the command only reads.
    entryOf: async (id: string) => (await write(id, by, -1, `${commandId}/read`))?.last ?? null,
  }
}

async function isHeldBy(
  send: ClaimsInit['send'],
  aggregate: AggregateKey,
  question: HoldsQuestion,
): Promise<boolean> {
  try {
    const command = { type: 'Holds', data: question }
    const { type } = await send({ aggregate, command, commandId: holdsId, metadata: {} })
    return type === 'rejected'
  } catch (error) {
    // Its code can no longer answer, so the aggregate keeps the claim.
    if (hasCode(error, 'UNKNOWN_AGGREGATE_TYPE', 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return true
    throw error
  }
}
