// One decision over several aggregates of a group: whoever is asked may look at the others, and have them decide commands of their own.
// What they say together counts or nothing of it does.
import type { AnyAggregate, Rejection } from './aggregate.ts'
import { type AggregateGroup, type AggregateKey, type CommandContext, toJsonCommand } from './command.ts'
import { checkCarried, type Decided, decide } from './decide.ts'
import { GlynError } from './errors.ts'
import { limits } from './limits.ts'
import { checkAggregateKey } from './names.ts'
import { groupOf } from './partition-of.ts'
import type { RecordedEvent } from './record.ts'
import { onCopies, type StateAccess } from './state-access.ts'

/** An aggregate as it is before the command. */
export interface Member {
  readonly definition: AnyAggregate
  readonly state: unknown
  /** Of its last event. */
  readonly sequence: number
}

export type DecidedInGroup =
  | Decided
  /** It cannot be decided without this one: load it, and decide anew. */
  | { readonly type: 'missing'; readonly aggregate: AggregateKey }

/** For types that are not grouped. */
export const noGroup: AggregateGroup = {
  state: () => refuse('`group` is for types that are declared with `grouped: true`'),
  execute: () => refuse('`group` is for types that are declared with `grouped: true`'),
}

/**
 * As `decide`, with a group in the context. `find`: another aggregate, and its definition if `handle` has named it by that; undefined while it
 * is not loaded. `contextOf`: for whoever of them decides. Throws the same, and AGGREGATE_FAILED for what cannot be done in a group.
 */
export function decideInGroup(
  asked: Member & { readonly id: string },
  command: Parameters<typeof decide>[2],
  {
    find,
    contextOf,
    access = onCopies,
  }: {
    readonly find: (aggregate: AggregateKey, definition: AnyAggregate | undefined) => Member | undefined
    readonly contextOf: (
      place: { readonly id: string; readonly sequence: number },
      group: AggregateGroup,
    ) => CommandContext
    /** The code is called once: what others decide for it counts. */
    readonly access?: StateAccess
  },
): DecidedInGroup {
  const { definition, id } = asked
  const others = new Map<
    string,
    Member & { readonly aggregate: AggregateKey; readonly events: readonly RecordedEvent[] }
  >()
  let missing: AggregateKey | undefined
  let rejection: Rejection | undefined

  function take(target: Parameters<AggregateGroup['state']>[0], otherId: string) {
    const aggregate = { type: typeof target === 'string' ? target : target.type, id: otherId }
    checkAggregateKey(aggregate)
    const name = `${aggregate.type}/${otherId}`
    if (groupOf(otherId) !== groupOf(id))
      refuse(
        `${name} is in another group than ${definition.type}/${id}; allowed: the id ${groupOf(id)}, and those that begin with ${groupOf(id)}/`,
      )
    const known = others.get(name)
    if (known !== undefined) return known
    if (others.size >= limits.aggregatesPerCommandMax)
      refuse(
        `one command may use ${limits.aggregatesPerCommandMax} other aggregates, and ${name} is one more`,
      )
    const found = find(aggregate, typeof target === 'string' ? undefined : (target as AnyAggregate))
    if (found === undefined) {
      missing = aggregate
      return refuse(`${name} is not loaded yet`)
    }
    const other = { ...found, aggregate, events: [] }
    others.set(name, other)
    return other
  }

  const isAsked = (target: Parameters<AggregateGroup['state']>[0], otherId: string): boolean =>
    otherId === id && definition.type === (typeof target === 'string' ? target : target.type)

  const looking: AggregateGroup = {
    state: (target, otherId) =>
      access.look(
        isAsked(target, otherId) ? asked.state : take(target, otherId).state,
        '',
        own => own,
      ) as never,
    execute: () => refuse('an aggregate that is asked by another one changes only itself'),
  }
  const group: AggregateGroup = {
    ...looking,
    execute(target, otherId, given) {
      if (isAsked(target, otherId))
        refuse(`${definition.type}/${id} is the one that decides; allowed: others of its group`)
      const other = take(target, otherId)
      const { type, data } = given as { readonly type: string; readonly data?: unknown }
      const sequence = other.sequence + other.events.length
      const context = contextOf({ id: otherId, sequence }, looking)
      const decided = decide(other.definition, other.state, toJsonCommand({ type, data }), context, access)
      if (decided.type === 'rejected') {
        rejection = decided.rejection
        refuse(`${other.aggregate.type}/${otherId} rejects ${type}`)
      } else {
        const { aggregate } = other
        const events = [...other.events, ...decided.events]
        others.set(`${aggregate.type}/${otherId}`, { ...other, events, state: decided.state })
      }
    },
  }

  let decided: Decided | undefined
  let failure: unknown
  try {
    const context = contextOf({ id, sequence: asked.sequence }, group)
    decided = decide(definition, asked.state, command, context, access)
  } catch (error) {
    failure = error
  }
  // Also where `handle` has caught what was thrown to end it.
  if (missing !== undefined) return { type: 'missing', aggregate: missing }
  if (rejection !== undefined) return { type: 'rejected', rejection }
  if (decided === undefined) throw failure
  if (decided.type === 'rejected') return decided
  const changed = [...others.values()].filter(({ events }) => events.length > 0)
  if (changed.length > 0 && decided.events.length === 0) {
    const names = changed.map(({ aggregate }) => `${aggregate.type}/${aggregate.id}`).join(', ')
    refuse(
      `${definition.type}: handle(${command.type}) changes ${names} and yields no event of its own; allowed: with one, which keeps the id of the command`,
    )
  }
  // One of them may have been asked several times.
  for (const other of changed) checkCarried(other.definition, other.events, other.state)
  return { ...decided, others: changed }
}

function refuse(text: string): never {
  throw new GlynError('AGGREGATE_FAILED', text)
}
