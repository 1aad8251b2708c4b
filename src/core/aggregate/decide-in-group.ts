// Decides a command that spans several aggregates of a group. The addressed aggregate may read the others and run
// commands on them, and so may they. The combined result is atomic.

import { GlynError, hasCode, messageOf } from '../errors.ts'
import type { RecordedEvent } from '../events/record.ts'
import { leastJsonBytes } from '../json/json-size.ts'
import { checkEventCount, limits } from '../limits.ts'
import { groupOf } from '../partitions/partition-of.ts'
import { accessFor, onCopies, type StateAccess } from '../state/state-access.ts'
import type { AnyAggregate, Rejection } from './aggregate.ts'
import { aggregateName } from './aggregate-name.ts'
import { createAttemptCheck, type Obstacles } from './attempt-check.ts'
import {
  type AggregateGroup,
  type AggregateKey,
  type Command,
  type CommandContext,
  toJsonCommand,
} from './command.ts'
import { checkCarried, type Decided, decide } from './decide.ts'
import { chainOf, type GroupCall, showChain } from './group-calls.ts'
import { groupingOf, showGrouping } from './grouping.ts'
import { checkName } from './names.ts'
import { answersOfGroup, type GroupAnswers } from './repeated-group.ts'

/** An aggregate as it is before the command. */
export interface Member {
  readonly definition: AnyAggregate
  readonly state: unknown
  /** The sequence of its last event. */
  readonly sequence: number
}

export type DecidedInGroup =
  | Decided
  /** The caller must load this aggregate and decide the command again. */
  | { readonly type: 'missing'; readonly aggregate: AggregateKey }

/** A member with the changes that the command has made so far. */
interface Used extends Member {
  readonly aggregate: AggregateKey
  state: unknown
  readonly events: RecordedEvent[]
}

/**
 * What the members were like before an inner command changed them, itself or through the commands that it has sent. It has
 * one entry per member, so that the states between many commands to one member do not stay in memory.
 */
type Undo = Map<Used, { readonly state: unknown; readonly eventCount: number }>

/** `characters` is a lower bound of the stored bytes, which are counted when the command is encoded. */
interface Size {
  readonly events: number
  readonly characters: number
}

type Target = Parameters<AggregateGroup['state']>[0]

const refuseUngrouped = (): never => refuse('`group` requires an aggregate that is declared with `grouped`')

/** The group for types that are not grouped. Every call throws. */
export const noGroup: AggregateGroup = {
  state: refuseUngrouped,
  execute: refuseUngrouped,
  try: refuseUngrouped,
}

/**
 * Like `decide`, with a group in the context. `find` returns another aggregate, or undefined if it is not loaded. It
 * receives the definition if `handle` passed one. `contextOf` builds the context of each deciding aggregate. Throws the
 * errors of `decide`, INVALID_ARGUMENT for an id that the command cannot use, MESSAGE_TOO_LARGE beyond the limits of a
 * command, and AGGREGATE_FAILED for any other operation that a group does not allow.
 */
export function decideInGroup(
  addressed: Member & { readonly id: string },
  command: Command,
  {
    find,
    onNamed,
    calls = [],
    obstacles,
    contextOf,
    access = onCopies,
  }: {
    readonly find: (aggregate: AggregateKey, definition: AnyAggregate | undefined) => Member | undefined
    /** Called with the type of each other aggregate that the command names, even if its id is wrong. */
    readonly onNamed?: ((type: string) => void) | undefined
    /** An empty list, which receives the inner commands in the order in which they begin. */
    readonly calls?: GroupCall[] | undefined
    /** They reject the commands within a `group.try`. The caller must still check the whole result. */
    readonly obstacles?: Obstacles | undefined
    readonly contextOf: (
      member: { readonly id: string; readonly sequence: number },
      group: AggregateGroup,
    ) => CommandContext
    /** Must call the code only once, because the commands that it runs on other aggregates have effects. */
    readonly access?: StateAccess
  },
): DecidedInGroup {
  const { definition, id } = addressed
  const what = `${definition.type}: ${command.type}`
  const root = toUsed({ type: definition.type, id }, addressed)
  const others = new Map<string, Used>()
  const checkAttempt = createAttemptCheck(obstacles)
  /** Belongs to the innermost running command. The outermost needs none, because its rejection discards everything. */
  let undo: Undo | undefined
  let size: Size = { events: 0, characters: 0 }
  let rejectionBytes = 0
  let missing: AggregateKey | undefined
  /** The last error that is the fault of the command's sender. It keeps its code on the way through each `handle`. */
  let sendersError: GlynError | undefined

  function refuseSender(code: 'INVALID_ARGUMENT' | 'MESSAGE_TOO_LARGE', why: string): never {
    sendersError = new GlynError(code, `${what} ${why}`)
    throw sendersError
  }

  /** Ids usually come from the command's data, so a wrong one is the sender's error. */
  const refuseId = (why: string): never => refuseSender('INVALID_ARGUMENT', `names a wrong member: ${why}`)

  function take(target: Target, otherId: string): Used {
    const aggregate = { type: typeof target === 'string' ? target : target.type, id: otherId }
    if (otherId === id && aggregate.type === definition.type) return root
    checkName('aggregate type', aggregate.type)
    onNamed?.(aggregate.type)
    try {
      checkName(`the id of the ${aggregate.type}`, otherId)
    } catch (error) {
      refuseId(messageOf(error))
    }
    const name = aggregateName(aggregate)
    const known = others.get(name)
    if (known !== undefined) return known
    if (groupingOf(definition) === true && groupOf(otherId) !== groupOf(id))
      refuseId(
        `${name} is not in the group of ${definition.type}/${id}; allowed: the id ${groupOf(id)}, and those that begin with ${groupOf(id)}/`,
      )
    if (others.size >= limits.aggregatesPerCommandMax)
      refuseSender(
        'MESSAGE_TOO_LARGE',
        `uses too many other aggregates, the last of which is ${name}; allowed: ${limits.aggregatesPerCommandMax}`,
      )
    // This decision is discarded once a member is missing.
    const found =
      missing === undefined
        ? find(aggregate, typeof target === 'string' ? undefined : (target as AnyAggregate))
        : undefined
    if (found === undefined) {
      missing ??= aggregate
      return refuse(`${name} is not loaded yet`)
    }
    checkSameGrouping(definition, found.definition)
    const other = toUsed(aggregate, found)
    others.set(name, other)
    return other
  }

  /** Returns the group for one call of `handle`. */
  function groupFor(caller: GroupCall): AggregateGroup & { readonly [answersOfGroup]: GroupAnswers } {
    const answers: GroupAnswers = []
    return {
      [answersOfGroup]: answers,
      state(target, otherId) {
        const at = answers.push(undefined) - 1
        const { definition: other, state } = take(target, otherId)
        const read = (): unknown => accessFor(other, access).read(state, own => own)
        answers[at] = read
        return read() as never
      },
      execute(target, otherId, sent) {
        const at = answers.push(undefined) - 1
        const call = send(take(target, otherId), sent as Command, caller, false)
        if (call.rejection !== undefined) {
          caller.rejection ??= call.rejection
          refuse(`${aggregateName(call.aggregate)} rejects ${call.command}`)
        }
        answers[at] = noAnswer
      },
      try(target, otherId, sent) {
        const at = answers.push(undefined) - 1
        const { rejection } = send(take(target, otherId), sent as Command, caller, true)
        if (rejection !== undefined) countRejection(rejection)
        answers[at] = () => structuredClone(rejection)
        return rejection
      },
    }
  }

  /** Runs an inner command. Unless it is accepted, nothing remains of it and of the commands that it has sent. */
  function send(member: Used, { type, data }: Command, caller: GroupCall, isTried: boolean): GroupCall {
    const call: GroupCall = {
      aggregate: member.aggregate,
      command: type,
      caller,
      isTried,
      rejection: undefined,
    }
    checkCall(call, caller)
    calls.push(call)
    const before = { undo, size }
    const own: Undo = new Map()
    undo = own
    let isAccepted = false
    try {
      const decided = run(member, toJsonCommand({ type, data }), call)
      if (decided.type === 'accepted' && chainOf(call).some(one => one.isTried))
        call.rejection = checkAttempt(member, decided)
      if (decided.type === 'accepted' && call.rejection === undefined) {
        own.set(member, { state: member.state, eventCount: member.events.length })
        grow(decided.events)
        member.state = decided.state
        member.events.push(...decided.events)
        isAccepted = true
      }
    } catch (error) {
      if (hasCode(error, 'MESSAGE_TOO_LARGE')) sendersError = error
      throw error
    } finally {
      undo = before.undo
      if (!isAccepted) size = before.size
      for (const [changed, was] of own)
        if (!isAccepted) {
          changed.state = was.state
          changed.events.length = was.eventCount
        } else if (undo?.has(changed) === false) undo.set(changed, was)
    }
    return call
  }

  function checkCall(call: GroupCall, caller: GroupCall): void {
    const running = chainOf(caller)
    if (running.some(({ aggregate }) => aggregate === call.aggregate))
      refuseId(
        `${aggregateName(call.aggregate)} is still handling its own command in ${showChain(call)}; allowed: other aggregates of its group`,
      )
    if (running.length > limits.commandDepthMax)
      refuseSender(
        'INVALID_ARGUMENT',
        `nests its commands too deeply in ${showChain(call)}; allowed: ${limits.commandDepthMax} levels`,
      )
    if (calls.length >= limits.innerCommandsMax)
      refuseSender(
        'MESSAGE_TOO_LARGE',
        `sends too many commands in its group; allowed: ${limits.innerCommandsMax}`,
      )
  }

  function grow(events: readonly RecordedEvent[]): void {
    const characters = events.reduce((sum, { data }) => sum + data.length, size.characters)
    size = { events: size.events + events.length, characters }
    if (size.events > limits.groupEventsMax)
      refuseSender(
        'MESSAGE_TOO_LARGE',
        `yields ${size.events} events in its group; allowed: ${limits.groupEventsMax}`,
      )
    if (characters > limits.entryBytesMax && others.size > 0)
      refuseSender('MESSAGE_TOO_LARGE', `yields ${characters} bytes; allowed: ${limits.entryBytesMax}`)
  }

  function countRejection({ message, details }: Rejection): void {
    rejectionBytes += leastJsonBytes([message, details], limits.triedRejectionBytesMax)
    if (rejectionBytes > limits.triedRejectionBytesMax)
      refuseSender(
        'MESSAGE_TOO_LARGE',
        `tries commands whose rejections have ${rejectionBytes} bytes together; allowed: ${limits.triedRejectionBytesMax}`,
      )
  }

  /** Calls `handle`. The rejection of a command that it has executed stands, even if it has caught the exception. */
  function run(member: Used, sent: Command, call: GroupCall): Decided {
    const position = { id: member.aggregate.id, sequence: member.sequence + member.events.length }
    const own = contextOf(position, groupFor(call))
    const context = call.caller === undefined ? own : { ...own, caller: { ...call.caller.aggregate } }
    try {
      const decided = decide(member.definition, member.state, sent, context, access)
      if (decided.type === 'rejected') call.rejection ??= decided.rejection
      return call.rejection === undefined ? decided : rejected(call.rejection)
    } catch (error) {
      if (call.rejection !== undefined) return rejected(call.rejection)
      // `handle` may catch the sender's error, and reject the command or fail for another reason.
      throw sendersError !== undefined && isCausedBy(error, sendersError) ? sendersError : error
    }
  }

  let decided: Decided | undefined
  let failure: unknown
  try {
    const { aggregate } = root
    const call = { aggregate, command: command.type, caller: undefined, isTried: false, rejection: undefined }
    decided = run(root, command, call)
  } catch (error) {
    failure = error
  }
  // This also applies if `handle` caught the exception that was meant to abort it.
  if (missing !== undefined) return { type: 'missing', aggregate: missing }
  if (decided === undefined) throw failure
  if (decided.type === 'rejected') return decided
  grow(decided.events)
  const changed = [...others.values()].filter(({ events }) => events.length > 0)
  if (changed.length > 0 && decided.events.length === 0) {
    const names = changed.slice(0, namedMax).map(({ aggregate }) => aggregateName(aggregate))
    const more = changed.length > namedMax ? ` and ${changed.length - namedMax} more` : ''
    refuse(
      `${definition.type}: handle(${command.type}) changes ${names.join(', ')}${more} but returns no event of its own; return at least one, because it records the command id`,
    )
  }
  // An aggregate may have received several commands, so check their events together.
  for (const other of changed) {
    const { sequence } = other
    checkEventCount(what, other.events.length, other.aggregate)
    checkCarried(
      other.definition,
      other.events,
      other.state,
      contextOf({ id: other.aggregate.id, sequence }, noGroup),
    )
  }
  return { ...decided, others: changed }
}

const namedMax = 5
const noAnswer = (): undefined => undefined
const rejected = (rejection: Rejection): Decided => ({ type: 'rejected', rejection })

const toUsed = (aggregate: AggregateKey, { definition, state, sequence }: Member): Used => ({
  aggregate,
  definition,
  state,
  sequence,
  events: [],
})

/** Throws AGGREGATE_FAILED unless aggregates of the two types can share a group. */
export function checkSameGrouping(addressed: AnyAggregate, other: AnyAggregate): void {
  const [wanted, found] = [groupingOf(addressed), groupingOf(other)]
  if (found === wanted) return
  const is = found === false ? 'not grouped' : `declared with ${showGrouping(found)}`
  refuse(
    `${other.type} is ${is}; allowed: types that are declared with ${showGrouping(wanted)}, like ${addressed.type}`,
  )
}

const isCausedBy = (error: unknown, cause: Error, depthMax = 8): boolean =>
  error === cause || (depthMax > 0 && error instanceof Error && isCausedBy(error.cause, cause, depthMax - 1))

function refuse(text: string): never {
  throw new GlynError('AGGREGATE_FAILED', text)
}
