// Events that nobody here decided (an import, a program that uses the node as a store), on the leader of their partition: they are
// appended where the sequence fits that their author expected.
import { invariant } from '../core/assert.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import { type StoredEvent, toStoredEvents } from '../core/record.ts'
import { subjectsOf } from '../core/subjects-of.ts'
import { pastIdPrefix, type Removed, removedEventType } from '../core/system-types.ts'
import type { Append, AppendResult } from '../store/shared-store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import { nextTurn } from '../time/waiting.ts'
import { type AggregateActor, actorName, hasEnded, type Proposal } from './aggregate-actor.ts'
import type { AggregateActors } from './aggregate-actors.ts'
import {
  type AggregateBindings,
  allowingLoss,
  findBinding,
  findBindingOrOpaque,
  stateAfter,
} from './aggregate-code.ts'
import type { Calls } from './calls.ts'
import { Conflict, TryAgain } from './journal.ts'
import type { Leadership } from './leaderships.ts'
import { acceptedOnce, aggregateEnded, isRemovedOutcome } from './outcomes.ts'
import type { Proposals } from './proposals.ts'

/** `failed`: this one was not appended, or nobody knows; the others of the same call have answers of their own. */
export type AppendAnswer = AppendResult | { readonly type: 'failed'; readonly error: GlynError }

/** Some milliseconds. */
const aggregatesPerTurn = 20

interface Given {
  /** In the call. */
  readonly place: number
  readonly append: Append
}

export function createEventAppender(init: {
  readonly clock: Pick<Clock, 'soon'>
  readonly cipher: Pick<SubjectCipher, 'prepare'>
  readonly aggregates: AggregateBindings
  readonly calls: Calls
  readonly actors: AggregateActors
  readonly proposals: Proposals
  /** All members know aggregates whose first events count no more. */
  readonly mayRemove: () => boolean
}): (partition: number, appends: readonly Append[]) => Promise<readonly AppendAnswer[]> {
  const { clock, cipher, aggregates, calls, actors, proposals } = init
  /** In this turn. */
  let begun = 0

  /** An import has thousands at once, and each is loaded: others have their turn in between. Undefined: there is room now. */
  function whenRoom(): Promise<void> | undefined {
    if (begun >= aggregatesPerTurn) return nextTurn(clock).then(whenRoom)
    if (begun === 0)
      clock.soon(() => {
        begun = 0
      })
    begun += 1
    return undefined
  }

  /** Appends of one aggregate are proposed at once: what they need is there before. */
  async function prepareKeys(partition: number, group: readonly Given[]): Promise<void> {
    const [first] = group
    const definition =
      first === undefined ? undefined : aggregates.get(first.append.aggregate.type)?.definition
    if (first === undefined || definition?.subject === undefined) return
    const { aggregate } = first.append
    const subjects = group.flatMap(({ append }) => subjectsOf(definition, aggregate.id, append.events))
    const wanted = [...new Set(subjects)].filter(subject => subject !== undefined)
    if (wanted.length > 0) await cipher.prepare(partition, aggregate, wanted)
  }

  /** What is to be proposed is proposed at once, so that appends of one aggregate stay in their order. */
  function appendOne(leadership: Leadership, actor: AggregateActor, append: Append): Promise<AppendResult> {
    const { commandId, expectedSequence, timeMs, metadata, events } = append
    const same = proposals.find(leadership, actor, append)
    if (same?.kind === 'events') return answerOf(leadership, same, true)
    const first = leadership.journal.eventsOf(actor, commandId)
    if (first instanceof Promise) return first.then(duplicateOf)
    const [left] = first
    if (left !== undefined && isRemovedOutcome(first, commandId)) acceptedOnce(append, { left, replicas: 0 })
    if (left !== undefined) return Promise.resolve(duplicateOf(first))
    if (hasEnded(actor)) throw aggregateEnded(append.aggregate)
    const { proposedSequence } = actor
    if (expectedSequence !== sequenceBefore(actor, append)) return leadership.journal.judge(actor, append)
    if (events[0]?.type === removedEventType && !init.mayRemove()) {
      const text = `${append.aggregate.type}/${append.aggregate.id}: ${removedEventType} has to wait until all members run 0.4.0, and the level of the cluster has risen`
      throw new GlynError('UNAVAILABLE', text)
    }
    try {
      actor.proposedSequence = expectedSequence
      const proposal = proposals.propose(leadership, actor, {
        ...{ commandId, timeMs, metadata, events },
        stateAfter: stateAfter(actor.definition, actor.proposedState, events),
        title: `the append ${commandId}`,
        kind: 'events',
        keepsOutcome: false,
      })
      return answerOf(leadership, proposal, false)
    } catch (error) {
      actor.proposedSequence = proposedSequence
      throw error
    }
  }

  /** Takes what has no answer yet, one after the other. */
  async function appendGroup(
    leadership: Leadership,
    actor: AggregateActor,
    { group, answers }: { readonly group: readonly Given[]; readonly answers: AppendAnswer[] },
  ): Promise<void> {
    // What cannot be tried stands in the way of those behind it: they would be made on something else than their author meant.
    let obstacle: GlynError | undefined
    let again: Error | undefined
    await Promise.all(
      group
        .filter(({ place }) => answers[place] === undefined)
        .map(async ({ place, append }) => {
          if (again !== undefined) return
          if (obstacle !== undefined) {
            answers[place] = { type: 'failed', error: obstacle }
            return
          }
          try {
            answers[place] = await calls.part(() => appendOne(leadership, actor, append))
          } catch (error) {
            if (error instanceof Conflict || error instanceof TryAgain) again = error
            else if (!isGlynError(error)) throw error
            else {
              obstacle = error
              answers[place] = { type: 'failed', error }
            }
          }
        }),
    )
    if (again !== undefined) throw again
  }

  return async (partition, appends) => {
    const answers: AppendAnswer[] = []
    await Promise.all(
      byAggregate(appends).map(async group => {
        const [first] = group
        invariant(first !== undefined, 'a group has members')
        const { aggregate } = first.append
        const room = whenRoom()
        if (room !== undefined) await room
        try {
          await calls.run(partition, async leadership => {
            await prepareKeys(partition, group)
            // Another store may have had types that this one lacks. A record of one's own with such a type has a slip of the pen in it.
            const isPast = group.some(({ append }) => append.commandId.startsWith(pastIdPrefix))
            const binding = (isPast ? findBinding : findBindingOrOpaque)(aggregates, aggregate.type)
            await actors.use(leadership, aggregate, allowingLoss(binding), actor =>
              appendGroup(leadership, actor, { group, answers }),
            )
          })
        } catch (error) {
          if (!isGlynError(error)) throw error
          for (const { place } of group) answers[place] ??= { type: 'failed', error }
        }
      }),
    )
    return answers
  }
}

async function answerOf(
  { partition }: Leadership,
  { actor, answer, record }: Proposal,
  isReplayed: boolean,
): Promise<AppendResult> {
  const told = await answer
  switch (told.type) {
    case 'committed':
      return isReplayed
        ? duplicateOf(toStoredEvents(record, { partition, index: told.index }))
        : { type: 'appended', index: told.index }
    case 'duplicate':
      return told
    case 'conflict':
      // Without a sequence it was made on top of another one that was not written.
      if (told.sequence === undefined || isReplayed) throw new Conflict(actor)
      return { type: 'conflict', sequence: told.sequence }
    case 'unknown':
      throw told.error
  }
}

/**
 * The sequence that these events have to follow. An aggregate whose first events are gone begins elsewhere with the event that says so. Throws
 * INVALID_ARGUMENT for a deletion anywhere else: nobody removes events by appending some. An end, and closed books, may come after all events, or after
 * some: the others were removed while an export was made.
 */
function sequenceBefore({ proposedSequence }: AggregateActor, { aggregate, events }: Append): number {
  const place = events.findLastIndex(({ type }) => type === removedEventType)
  if (place === -1) return proposedSequence
  const { through = 0, reason } = (JSON.parse(events[place]?.data ?? '{}') ?? {}) as Partial<Removed>
  const isAnnounced = reason === (events.length === 1 ? 'ended' : 'carried')
  if (place === 0 && Number.isSafeInteger(through) && through > 0 && (proposedSequence === 0 || isAnnounced))
    return Math.max(proposedSequence, through)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${aggregate.type}/${aggregate.id}: ${removedEventType} is written by glyn-node; allowed: as the first event of an aggregate that has none here. To delete this one: glyn-node delete ${aggregate.type} ${aggregate.id}`,
  )
}

const duplicateOf = (events: readonly StoredEvent[]): AppendResult => ({ type: 'duplicate', events })

/** By aggregate, in the order given. */
function byAggregate(appends: readonly Append[]): readonly (readonly Given[])[] {
  const groups = new Map<string, Given[]>()
  for (const [place, append] of appends.entries()) {
    const name = actorName(append.aggregate)
    const group = groups.get(name)
    if (group === undefined) groups.set(name, [{ place, append }])
    else group.push({ place, append })
  }
  return [...groups.values()]
}
