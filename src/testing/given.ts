// Given/when/then tests of an aggregate, without a node.

import { AssertionError } from 'node:assert'
import { isDeepStrictEqual } from 'node:util'
import type { User } from '../core/access/user.ts'
import type { AnyAggregate, Decision, Rejection } from '../core/aggregate/aggregate.ts'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { CodeOf, CommandOf, EitherFormOf, EventOf, StateOf } from '../core/aggregate/aggregate-types.ts'
import { checkAggregate } from '../core/aggregate/check-aggregate.ts'
import { claimed, heldBy, isAmong, wantedBy } from '../core/aggregate/claims.ts'
import {
  type AggregateKey,
  type Command,
  type CommandContext,
  type Metadata,
  toJsonCommand,
  type WithOptionalData,
} from '../core/aggregate/command.ts'
import { applyNew, type Decided, decide } from '../core/aggregate/decide.ts'
import { decideInGroup, type Member, noGroup } from '../core/aggregate/decide-in-group.ts'
import { chainOf, type GroupCall, showCall } from '../core/aggregate/group-calls.ts'
import { isGrouped } from '../core/aggregate/grouping.ts'
import { requirePersonal } from '../core/aggregate/personal.ts'
import { findPersonalInId, unsafeCode } from '../core/aggregate/personal-in-id.ts'
import { checkErasable } from '../core/aggregate/subjects-of.ts'
import { invariant } from '../core/assert.ts'
import { type ReplayedEvent, replacedGlobals, replayedUses } from '../core/code/replayed.ts'
import { checkOptionNames, type FieldNames } from '../core/code/unknown-fields.ts'
import { type ErrorCode, GlynError, isGlynError } from '../core/errors.ts'
import type { DomainEvent } from '../core/events/event.ts'
import { type ErasedMark, eventFields } from '../core/events/event.ts'
import type { RecordedEvent } from '../core/events/record.ts'
import { withDefaults } from '../core/events/stored-type/with-defaults.ts'
import { currentVersion } from '../core/events/upcast.ts'
import { carriedIn } from '../core/history/retention.ts'
import { NotJson, toJson } from '../core/json/json.ts'
import { checkDetails } from '../core/json/non-json-values.ts'
import { limits } from '../core/limits.ts'
import { deepFreeze } from '../core/state/deep-freeze.ts'
import { checkAllCalls } from '../core/state/frozen-calls.ts'
import { copyState } from '../core/state/own-state.ts'
import { accessTo, onCopies, type StateAccess } from '../core/state/state-access.ts'
import { type Moment, momentText } from '../time/moment.ts'
import { findCarriedData } from './carried-data.ts'
import { compare, type From, throughJson } from './compare.ts'
import { warnOfNonJson, warnOfState } from './non-json-warnings.ts'
import { contentOf, hasChanged } from './state-content.ts'
import { commandFields, warnOfCode, warnOnce } from './test-warnings.ts'

/**
 * An event that an earlier version of the aggregate wrote, possibly under a former name. It is upcast before it is
 * applied.
 */
export interface FormerEvent<Type extends string = string> {
  readonly type: Type
  readonly version: number
  readonly data: unknown
}

/** A past event in its stored form. `version` defaults to the current version. */
export type GivenEvent<Definition extends AnyAggregate> = (EitherFormOf<Definition> | FormerEvent) &
  ErasedMark

/** The command context that `handle` receives. Omitted fields get defaults. */
export interface GivenContext {
  /** The aggregate's id. Defaults to `a`. */
  readonly id?: string
  /** An ISO 8601 string or a date. Defaults to the start of 2026. */
  readonly time?: Moment
  readonly commandId?: string
  readonly metadata?: Metadata
  /** The signed-in user who sends the command, such as `givenUser(users, claims).user`. Defaults to none. */
  readonly user?: { readonly subject: string } & Partial<User>
  /** The member of the group that sends the command with `group.execute` or `group.try`. Defaults to none. */
  readonly caller?: AggregateKey
  /**
   * Unique values that other aggregates hold, besides those added with `and`. A command that claims one is rejected
   * with the code `claimed`. Defaults to none.
   */
  readonly taken?: readonly string[]
}

/** An aggregate under test, with its past events applied. */
export interface Given<Definition extends AnyAggregate> {
  /**
   * Runs the command as a node does: validates it against its schema, calls `handle`, and applies the resulting events.
   * `data` defaults to `{}`.
   */
  when(
    command: CommandOf<Definition> | WithOptionalData<CommandOf<Definition>>,
    context?: GivenContext,
  ): When<Definition>
  /** Asserts the state, compared as JSON. Throws an AssertionError with the difference. */
  thenState(expected: StateOf<Definition>): this
  /**
   * Adds another aggregate of the same group with its past events: `given(course).and(seat, 'course-7/seat-12',
   * […]).when(command, { id: 'course-7' })`. An aggregate that is not added has no events.
   */
  and<Other extends AnyAggregate>(aggregate: Other, id: string, events?: readonly GivenEvent<Other>[]): this
}

/**
 * The outcome of a command. Each assertion throws an AssertionError with the difference, or returns the updated
 * aggregate.
 */
export interface When<Definition extends AnyAggregate> {
  /** Asserts one event, a list of events in order (`[]` for none), or a rejection made with `reject`. */
  then(expected: Expected<Definition>): Given<Definition>
  /**
   * Asserts the events that the command produced in another aggregate of the group. Returns this outcome for further
   * assertions.
   */
  thenIn<Other extends AnyAggregate>(
    aggregate: Other,
    id: string,
    expected: EitherFormOf<Other> | readonly EitherFormOf<Other>[],
  ): this
  /**
   * Asserts the commands that were sent within the group, in order, with two spaces for each level of nesting:
   * `['booking/b1 Book (tried): taken', '  room/oak Take: taken']`. A rejected command ends with its code. Returns this
   * outcome for further assertions.
   */
  thenCalls(expected: readonly string[]): this
  /** Asserts a rejection with this code and any message. */
  thenRejected(code: CodeOf<Definition>): Given<Definition>
  /**
   * Asserts that the command failed because of an error in the caller or the aggregate, such as `INVALID_COMMAND` or
   * `UNKNOWN_COMMAND`.
   */
  thenFails(code: ErrorCode): Given<Definition>
  /** Asserts the state after the command, compared as JSON. A rejection leaves the state unchanged. */
  thenState(expected: StateOf<Definition>): Given<Definition>
}

/** The expected outcome of a command: events or a rejection. */
export type Expected<Definition extends AnyAggregate> = Decision<
  EitherFormOf<Definition> | FormerEvent<EventOf<Definition>['type']>,
  CodeOf<Definition>
>

/**
 * Starts a test of an aggregate with these past events. As on a node, data passes through JSON, old versions are
 * upcast, and states are frozen. Code that mutates the state, or keeps state of its own, fails. Throws INVALID_ARGUMENT if
 * `aggregate` is not an aggregate, and AGGREGATE_FAILED if `apply` or an upcast throws.
 */
export function given<Definition extends AnyAggregate>(
  aggregate: Definition,
  events: readonly GivenEvent<Definition>[] = [],
): Given<Definition> {
  const member = memberAfter(aggregate, events)
  const past = events.map(({ type, version = currentVersion(aggregate, type), data }: DomainEvent) => ({
    type,
    version,
    data: JSON.stringify(dataOf(aggregate, { type, version, data }) ?? null),
  }))
  return createGiven(aggregate, { ...member, past, others: new Map() })
}

export function memberAfter(
  definition: AnyAggregate,
  events: readonly (DomainEvent & ErasedMark & { readonly time?: string })[],
  aggregateId = givenId,
): Member {
  checkAggregate(definition)
  requirePersonal(definition)
  checkAllCalls(definition)
  // A test may also pass envelopes that it has read from a node.
  checkOptionNames(
    'given',
    events.filter(event => !('position' in event)),
    { ...eventFields, isErased: true },
  )
  let state = copyState(definition.emptyState, true)
  for (const [index, event] of events.entries()) {
    const { type, version = currentVersion(definition, type), data, time = givenTime } = event
    const origin = { aggregateType: definition.type, aggregateId, sequence: index + 1, time }
    state = applyGiven(
      definition,
      state,
      {
        ...(event.isErased && { isErased: true }),
        type,
        version,
        data: dataOf(definition, { type, version, data }),
      },
      origin,
    )
  }
  deepFreeze(state)
  warnOfState(definition, state)
  return { definition, state, sequence: events.length }
}

/** The default time in tests. */
export const givenTime = '2026-01-01T00:00:00.000Z'
const givenId = 'a'

function contextOf(sequence: number, given: GivenContext): Omit<CommandContext, 'group'> {
  const { id = givenId, commandId = `command-${sequence + 1}`, metadata = {}, time = givenTime } = given
  const date = new Date(String(momentText(time)))
  if (Number.isNaN(date.getTime()))
    throw new GlynError('INVALID_ARGUMENT', `time is ${JSON.stringify(time)}; allowed: a date, or ISO 8601`)
  const sender = given.user && {
    user: { issuer: 'glyn-node:test', claims: {}, ...structuredClone(given.user) },
  }
  return deepFreeze({
    id,
    sequence,
    time: date.toISOString(),
    commandId,
    metadata: { ...metadata },
    ...sender,
    ...(given.caller && { caller: { ...given.caller } }),
  })
}

const contextFields: FieldNames<GivenContext> = {
  id: true,
  time: true,
  commandId: true,
  metadata: true,
  user: true,
  caller: true,
  taken: true,
}

type CommandResult = Decided | { readonly type: 'failed'; readonly error: GlynError }

/** The current state of the test scenario. */
interface Scenario extends Member {
  readonly past: readonly RecordedEvent[]
  /** The other aggregates of the group, by type and id. */
  readonly others: ReadonlyMap<string, Member>
}

function createGiven<Definition extends AnyAggregate>(
  aggregate: Definition,
  scenario: Scenario,
): Given<Definition> {
  const { state, sequence } = scenario
  const self: Given<Definition> = {
    and(other, id, events = []) {
      const member = memberAfter(other, events as readonly DomainEvent[], id)
      const others = new Map(scenario.others).set(`${other.type}/${id}`, member)
      return createGiven(aggregate, { ...scenario, others }) as typeof self
    },
    when(command, given = {}) {
      checkOptionNames('when', command, commandFields)
      checkOptionNames('when', given, contextFields)
      const calls: GroupCall[] = []
      const result = runCommand(scenario, {
        calls,
        command: command as Command,
        context: contextOf(sequence, given),
        taken: given.taken ?? [],
      })
      return createWhen(aggregate, { before: scenario, command: command as Command, happened: result, calls })
    },
    thenState(expected) {
      compare(state, expected, { what: 'the state', from: self.thenState })
      return self
    },
  }
  return self
}

function createWhen<Definition extends AnyAggregate>(
  aggregate: Definition,
  turn: {
    readonly before: Scenario
    readonly command: Command
    readonly happened: CommandResult
    readonly calls: readonly GroupCall[]
  },
): When<Definition> {
  const { before, command, happened: result } = turn
  const after = result.type === 'accepted' ? deepFreeze(result.state) : before.state
  warnOfState(aggregate, after)
  const changes = result.type === 'accepted' ? (result.others ?? []) : []
  const others = new Map(before.others)
  for (const { aggregate: key, definition, events, state } of changes) {
    const name = aggregateName(key)
    warnOfState(definition, state)
    const sequence = sequenceAfter(definition, others.get(name)?.sequence ?? 0, events)
    others.set(name, { definition, state: deepFreeze(state), sequence })
  }
  const on = createGiven(aggregate, {
    definition: aggregate,
    state: after,
    past: result.type === 'accepted' ? [...before.past, ...result.events] : before.past,
    sequence: sequenceAfter(aggregate, before.sequence, result.type === 'accepted' ? result.events : []),
    others,
  })
  const when: When<Definition> = {
    // biome-ignore lint/suspicious/noThenProperty: this is the `then` of given/when/then, and it throws if awaited.
    then(expected) {
      if (typeof expected === 'function') {
        throw new TypeError(
          'given(…).when(…) is not a promise, so do not await it; assert the outcome with .then(events)',
        )
      }
      if (typeof expected !== 'object' || expected === null)
        throw new TypeError('then() needs an event, a list of events or a rejection; for no events, pass []')
      const options = { what: `the outcome of ${command.type}`, from: when.then }
      if (isRejection(expected)) compare(shown(result), rejectionOf(expected), options)
      else
        compare(
          shown(result),
          [expected].flat().map(event => eventOf(aggregate, event)),
          options,
        )
      return on
    },
    thenIn(other, id, expected) {
      const change = changes.find(({ aggregate: key }) => key.type === other.type && key.id === id)
      const found = result.type === 'failed' ? shown(result) : (change?.events ?? []).map(shownEvent)
      compare(
        found,
        [expected].flat().map(event => eventOf(other, event as DomainEvent)),
        { what: `the outcome of ${command.type} in ${other.type}/${id}`, from: when.thenIn },
      )
      return when
    },
    thenCalls(expected) {
      if (result.type === 'failed') fail(result.error, when.thenCalls)
      compare(turn.calls.map(shownCall), expected, {
        what: `the calls of ${command.type}`,
        from: when.thenCalls,
      })
      return when
    },
    thenRejected(code) {
      const found = result.type === 'rejected' ? result.rejection.code : shown(result)
      compare(found, code, { what: `the rejection of ${command.type}`, from: when.thenRejected })
      return on
    },
    thenFails(code) {
      const found = result.type === 'failed' ? result.error.code : shown(result)
      compare(found, code, { what: `the failure of ${command.type}`, from: when.thenFails })
      return on
    },
    thenState(expected) {
      if (result.type === 'failed') fail(result.error, when.thenState)
      compare(after, expected, { what: `the state after ${command.type}`, from: when.thenState })
      return on
    },
  }
  return when
}

/** A node appends an extra event of its own when the state is carried forward. */
const sequenceAfter = (definition: AnyAggregate, before: number, events: readonly RecordedEvent[]): number =>
  before + events.length + (before > 0 && carriedIn(definition, events) !== undefined ? 1 : 0)

function runCommand(
  scenario: Scenario,
  {
    command,
    context,
    taken,
    calls,
  }: {
    /** Receives the inner commands of the first run. */
    readonly calls: GroupCall[]
    readonly command: Command
    readonly context: Omit<CommandContext, 'group'>
    readonly taken: readonly string[]
  },
): CommandResult {
  const { definition, state, sequence } = scenario
  const { id } = context
  function checked(decided: Extract<Decided, { type: 'rejected' }>): Decided {
    checkDetails(definition, command, decided.rejection)
    const owner = `aggregate ${definition.type}, rejection ${decided.rejection.code}`
    const consequence = 'which callers on other nodes do not receive as one'
    warnOfNonJson(definition, decided.rejection.details, { owner, name: 'details', consequence })
    return decided
  }
  /** As on a node, the command is decided again for each claim that it cannot get, because an attempt may have wanted it. */
  const once = (access: StateAccess, calls?: GroupCall[], refused: readonly string[] = []): CommandResult => {
    try {
      const json = toJsonCommand(command)
      if (!isGrouped(definition)) {
        const decided = decide(definition, state, json, deepFreeze({ ...context, group: noGroup }), access)
        return decided.type === 'rejected'
          ? checked(decided)
          : unlessClaimed(scenario, context, decided, taken)
      }
      const decided = decideInGroup({ definition, state, sequence, id }, json, {
        find: (key, other) => findOther(scenario, key, other),
        contextOf: (position, group) => ({ ...context, ...position, group }),
        access,
        calls,
        obstacles: { isTaken: claim => isAmong(refused, claim) },
      })
      invariant(decided.type !== 'missing', 'all that is not given has no events')
      if (decided.type === 'rejected') return checked(decided)
      const result = unlessClaimed(scenario, context, decided, taken)
      if (result.type === 'accepted') return result
      const { claim } = result.rejection.details as { readonly claim: string }
      if (isAmong(refused, claim)) return result
      calls?.splice(0)
      return once(access, calls, [...refused, claim])
    } catch (error) {
      if (isGlynError(error)) return { type: 'failed', error }
      throw error
    }
  }
  const content = contentOf(state)
  const callsBefore = replayedUses.calls
  const first = replacedGlobals.during(() => once(accessTo(deepFreeze), calls))
  // A node stores what `handle` returns, so the real clock and random values are correct there.
  const mayDiffer = replayedUses.calls > callsBefore
  if (hasChanged(state, content))
    warnOfCode(definition, `${command.type} mutates a class instance in the state. Return a new one instead`)
  if (first.type === 'accepted')
    for (const text of findCarriedData(definition, id, scenario.past, first.events))
      warnOfCode(definition, text)
  const second = once(onCopies)
  if (first.type === 'failed' && second.type !== 'failed')
    return { type: 'failed', error: changesState(first.error) }
  if (!mayDiffer && !isDeepStrictEqual(withoutStrings(second), withoutStrings(first)))
    compare(shown(second), shown(first), {
      what: `handle is not pure: the second outcome of ${command.type} with the same state`,
      from: runCommand,
    })
  return refuseOversized(definition, command, first)
}

/** Rejects a command whose new claims conflict with each other, with `taken`, or with the other aggregates of the test. Throws if `personal` does not cover its events. */
function unlessClaimed(
  { definition, state, sequence, others }: Scenario,
  { id, time }: Pick<CommandContext, 'id' | 'time'>,
  decided: Extract<Decided, { type: 'accepted' }>,
  taken: readonly string[],
): Decided {
  const own = { aggregate: { type: definition.type, id }, definition, state: decided.state }
  const changes = [
    { ...own, events: decided.events, before: { id, state, sequence } },
    ...(decided.others ?? []).map(change => {
      const empty = { state: change.definition.emptyState, sequence: 0 }
      const before = others.get(aggregateName(change.aggregate)) ?? empty
      return { ...change, before: { ...before, id: change.aggregate.id } }
    }),
  ]
  for (const { definition: changed, events, before } of changes) {
    checkErasable(changed, before.id, events, { ...before, timeMs: Date.parse(time) })
    const text = findPersonalInId(changed, before.id, events)
    if (text !== undefined) warnOnce(changed, `aggregate ${changed.type}: ${text}`, unsafeCode)
  }
  const wanted = wantedBy(changes)
  if ('rejected' in wanted) return { type: 'rejected', rejection: wanted }
  if (wanted.length === 0) return decided
  const held = [...others].flatMap(([name, other]) =>
    name === aggregateName(own.aggregate)
      ? []
      : heldBy(other.definition, { ...other, id: name.slice(other.definition.type.length + 1) }),
  )
  const refused = wanted.map(({ claim }) => claim).filter(claim => isAmong([...taken, ...held], claim))
  const [first] = refused.sort()
  return first === undefined ? decided : { type: 'rejected', rejection: claimed(first) }
}

/** A node also counts the names and the metadata, so it refuses slightly smaller commands too. */
function refuseOversized({ type }: AnyAggregate, command: Command, result: CommandResult): CommandResult {
  if (result.type !== 'accepted') return result
  const bytes = [result, ...(result.others ?? [])]
    .flatMap(({ events }) => events)
    .reduce((sum, { data }) => sum + Buffer.byteLength(data), 0)
  if (bytes <= limits.entryBytesMax) return result
  const text = `${type}: ${command.type} yields ${bytes} bytes; allowed: ${limits.entryBytesMax}`
  return { type: 'failed', error: new GlynError('MESSAGE_TOO_LARGE', text) }
}

/** Throws AGGREGATE_FAILED if neither the test nor the aggregate's code has supplied the type's definition. */
function findOther(
  { others, definition }: Scenario,
  { type, id }: AggregateKey,
  named?: AnyAggregate,
): Member {
  const given = others.get(aggregateName({ type, id }))
  if (given !== undefined) return given
  const known = [definition, ...[...others.values()].map(other => other.definition)]
  const other = named ?? known.find(one => one.type === type)
  if (other !== undefined) return memberAfter(other, [])
  const text = `${aggregateName({ type, id })} is unknown in this test; add it with given(…).and(${type}, '${id}'), passing the definition of ${type}`
  throw new GlynError('AGGREGATE_FAILED', text)
}

/**
 * Returns the state after the event. Throws AGGREGATE_FAILED, including for code that works only by mutating the state.
 */
function applyGiven(
  aggregate: AnyAggregate,
  state: unknown,
  event: Required<DomainEvent>,
  origin: ReplayedEvent,
): unknown {
  try {
    return applyNew(aggregate, deepFreeze(state), event, origin)
  } catch (error) {
    if (!isGlynError(error)) throw error
    try {
      applyNew(aggregate, copyState(state, true), event, origin)
    } catch {
      throw error
    }
    throw changesState(error)
  }
}

/** Explains an error that occurred with a frozen state but not with a mutable copy. */
const changesState = (error: GlynError): GlynError =>
  new GlynError(
    'AGGREGATE_FAILED',
    `${error.message}. The code mutates the state; return a new state instead`,
    { cause: error.cause },
  )

/** Extracts the parts of an outcome that assertions compare. */
function shown(result: CommandResult): unknown {
  switch (result.type) {
    case 'accepted':
      return result.events.map(shownEvent)
    case 'rejected':
      return rejectionOf(result.rejection)
    case 'failed':
      return { failed: result.error.code, message: result.error.message }
  }
}

/** Libraries make ids from a pool of random bytes, which they fill only now and then. So any string may be random. */
const withoutStrings = (result: CommandResult): unknown =>
  result.type === 'accepted'
    ? result.events.map(({ type, data }) => [type, data.replace(/"(?:[^"\\]|\\.)*"/g, '""')])
    : result.type

const shownCall = (call: GroupCall): string =>
  `${'  '.repeat(chainOf(call).length - 2)}${showCall(call)}${call.rejection ? `: ${call.rejection.code}` : ''}`

const shownEvent = ({ type, version, data }: RecordedEvent): unknown => ({
  type,
  version,
  data: JSON.parse(data) as unknown,
})

const rejectionOf = ({ code, message, details }: Rejection): unknown => ({
  rejected: code,
  message,
  ...(details === undefined ? {} : { details: throughJson(details) }),
})

const eventOf = (
  aggregate: AnyAggregate,
  { type, version = currentVersion(aggregate, type), data }: DomainEvent,
): unknown => ({ type, version, data: dataOf(aggregate, { type, version, data }) })

/** Returns the data in its stored form. Throws INVALID_ARGUMENT for values that JSON would alter. */
function dataOf(aggregate: AnyAggregate, { type, version, data }: Required<DomainEvent>): unknown {
  try {
    return withDefaults(aggregate, { type, version, data: toJson(data === undefined ? {} : data, 'data') })
  } catch (cause) {
    if (!(cause instanceof NotJson)) throw cause
    throw new GlynError('INVALID_ARGUMENT', `event ${type}: ${cause.message}`, { cause })
  }
}

const isRejection = (expected: object): expected is Rejection =>
  'rejected' in expected && expected.rejected === true

function fail(error: GlynError, from: From): never {
  throw new AssertionError({
    message: `the command failed: ${error.code}: ${error.message}`,
    actual: error.code,
    operator: 'fail',
    stackStartFn: from,
  })
}
