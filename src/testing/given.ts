// Given events, when a command, then events or a rejection: an aggregate is tested by what it says, without a node.

import { AssertionError } from 'node:assert'
import { type AnyAggregate, checkAggregate, type Rejection } from '../core/aggregate.ts'
import type { CodeOf, CommandOf, EventOf, StateOf } from '../core/aggregate-types.ts'
import { invariant } from '../core/assert.ts'
import { claimed, claimedTwice, isAmong, newClaims } from '../core/claims.ts'
import {
  type AggregateKey,
  type Command,
  type CommandContext,
  type Metadata,
  toJsonCommand,
} from '../core/command.ts'
import { applyNew, type Decided, decide } from '../core/decide.ts'
import { decideInGroup, type Member, noGroup } from '../core/decide-in-group.ts'
import { deepFreeze } from '../core/deep-freeze.ts'
import { type ErrorCode, GlynError, isGlynError } from '../core/errors.ts'
import type { DomainEvent } from '../core/event.ts'
import { NotJson, toJson } from '../core/json.ts'
import { copyState } from '../core/own-state.ts'
import type { RecordedEvent } from '../core/record.ts'
import { carriedIn } from '../core/retention.ts'
import { accessTo, onCopies, type StateAccess } from '../core/state-access.ts'
import { currentVersion } from '../core/upcast.ts'
import { compare, type From, throughJson } from './compare.ts'

/** An event as a former version of the aggregate wrote it, maybe under a former name; it is upcast before it is applied. */
export interface FormerEvent<Type extends string = string> {
  readonly type: Type
  readonly version: number
  readonly data: unknown
}

/** What has happened, as it is stored: without `version` it is of the newest one. */
export type GivenEvent<Definition extends AnyAggregate> = EventOf<Definition> | FormerEvent

/** What `handle` knows of the command beside its data; what is left out is filled in. */
export interface GivenContext {
  /** Of the aggregate: `a` when left out. */
  readonly id?: string
  /** ISO 8601, or a date. The beginning of 2026 when left out. */
  readonly time?: string | Date
  readonly commandId?: string
  readonly metadata?: Metadata
  /** What other aggregates hold: a command that would take any of it is rejected with the code `claimed`. Nothing when left out. */
  readonly taken?: readonly string[]
}

/** An aggregate with its past. */
export interface Given<Definition extends AnyAggregate> {
  /** Decides the command as a node does: its schema first, then `handle`, then `apply` of what it yields. */
  when(command: CommandOf<Definition>, context?: GivenContext): When<Definition>
  /** The state is this, as JSON. Throws AssertionError with the difference. */
  thenState(expected: StateOf<Definition>): this
  /**
   * Another aggregate of its group, with its past: `given(course).and(seat, 'course-7/seat-12', […]).when(command, { id: 'course-7' })`. One
   * that is not given has no events.
   */
  and<Other extends AnyAggregate>(aggregate: Other, id: string, events?: readonly GivenEvent<Other>[]): this
}

/** What came of a command. Each check throws AssertionError with the difference, and returns the aggregate as it is now. */
export interface When<Definition extends AnyAggregate> {
  /** These events, one or a list (`[]`: none), in order; or this rejection, made with `reject`. */
  then(expected: Expected<Definition>): Given<Definition>
  /** The same command led to these events in another aggregate of the group. Returns what came of the command, for the next check. */
  thenIn<Other extends AnyAggregate>(
    aggregate: Other,
    id: string,
    expected: EventOf<Other> | readonly EventOf<Other>[],
  ): this
  /** A rejection with this code, whatever its message says. */
  thenRejected(code: CodeOf<Definition>): Given<Definition>
  /** The command failed as a mistake of the caller or of the aggregate's code: `INVALID_COMMAND`, `UNKNOWN_COMMAND`, … */
  thenFails(code: ErrorCode): Given<Definition>
  /** The state after the command is this, as JSON; after a rejection that is the state before. */
  thenState(expected: StateOf<Definition>): Given<Definition>
}

/** What may follow from a command. */
export type Expected<Definition extends AnyAggregate> =
  | EventOf<Definition>
  | readonly EventOf<Definition>[]
  | Rejection<CodeOf<Definition>>

/**
 * An aggregate that has seen these events. Data go through JSON, former versions are upcast, and states are frozen, all as
 * in a node: code that changes a state in place, or that decides one way and then another, fails here. Throws
 * INVALID_ARGUMENT for what is no aggregate, AGGREGATE_FAILED when `apply` or an upcast throws.
 */
export function given<Definition extends AnyAggregate>(
  aggregate: Definition,
  events: readonly GivenEvent<Definition>[] = [],
): Given<Definition> {
  return createGiven(aggregate, { ...memberAfter(aggregate, events), others: new Map() })
}

function memberAfter(definition: AnyAggregate, events: readonly DomainEvent[]): Member {
  checkAggregate(definition)
  let state = copyState(definition.emptyState, true)
  for (const event of events) {
    const { type, version = currentVersion(definition, type), data } = event
    state = applyGiven(definition, state, { type, version, data: dataOf({ type, data }) })
  }
  deepFreeze(state)
  return { definition, state, sequence: events.length }
}

/** When nobody says it. */
export const givenTime = '2026-01-01T00:00:00.000Z'

function contextOf(sequence: number, given: GivenContext): Omit<CommandContext, 'group'> {
  const { id = 'a', commandId = `command-${sequence + 1}`, metadata = {}, time = givenTime } = given
  const date = new Date(time)
  if (Number.isNaN(date.getTime()))
    throw new GlynError('INVALID_ARGUMENT', `time is ${JSON.stringify(time)}; allowed: a date, or ISO 8601`)
  return deepFreeze({ id, sequence, time: date.toISOString(), commandId, metadata: { ...metadata } })
}

type Happened = Decided | { readonly type: 'failed'; readonly error: GlynError }

/** After all that has happened. */
interface Present extends Member {
  /** Of its group, by type and id. */
  readonly others: ReadonlyMap<string, Member>
}

function createGiven<Definition extends AnyAggregate>(
  aggregate: Definition,
  present: Present,
): Given<Definition> {
  const { state, sequence } = present
  const self: Given<Definition> = {
    and(other, id, events = []) {
      const member = memberAfter(other, events as readonly DomainEvent[])
      const others = new Map(present.others).set(`${other.type}/${id}`, member)
      return createGiven(aggregate, { ...present, others }) as typeof self
    },
    when(command, given = {}) {
      const happened = happen(present, {
        command: command as Command,
        context: contextOf(sequence, given),
        taken: given.taken ?? [],
      })
      return createWhen(aggregate, { before: present, command: command as Command, happened })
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
  turn: { readonly before: Present; readonly command: Command; readonly happened: Happened },
): When<Definition> {
  const { before, command, happened } = turn
  const after = happened.type === 'accepted' ? deepFreeze(happened.state) : before.state
  const changes = happened.type === 'accepted' ? (happened.others ?? []) : []
  const others = new Map(before.others)
  for (const { aggregate: key, definition, events, state } of changes) {
    const name = `${key.type}/${key.id}`
    const sequence = sequenceAfter(definition, others.get(name)?.sequence ?? 0, events)
    others.set(name, { definition, state: deepFreeze(state), sequence })
  }
  const on = createGiven(aggregate, {
    definition: aggregate,
    state: after,
    sequence: sequenceAfter(aggregate, before.sequence, happened.type === 'accepted' ? happened.events : []),
    others,
  })
  const when: When<Definition> = {
    // biome-ignore lint/suspicious/noThenProperty: given, when, then; who awaits it is told that it is no promise.
    then(expected) {
      if (typeof expected === 'function') {
        throw new TypeError(
          'given(…).when(…) is no promise and is not awaited; say what follows: .then(events)',
        )
      }
      const options = { what: `what follows from ${command.type}`, from: when.then }
      if (isRejection(expected)) compare(shown(happened), rejectionOf(expected), options)
      else
        compare(
          shown(happened),
          [expected].flat().map(event => eventOf(aggregate, event)),
          options,
        )
      return on
    },
    thenIn(other, id, expected) {
      const change = changes.find(({ aggregate: key }) => key.type === other.type && key.id === id)
      const found = happened.type === 'failed' ? shown(happened) : (change?.events ?? []).map(shownEvent)
      compare(
        found,
        [expected].flat().map(event => eventOf(other, event as DomainEvent)),
        { what: `what follows from ${command.type} in ${other.type}/${id}`, from: when.thenIn },
      )
      return when
    },
    thenRejected(code) {
      const found = happened.type === 'rejected' ? happened.rejection.code : shown(happened)
      compare(found, code, { what: `the rejection of ${command.type}`, from: when.thenRejected })
      return on
    },
    thenFails(code) {
      const found = happened.type === 'failed' ? happened.error.code : shown(happened)
      compare(found, code, { what: `the failure of ${command.type}`, from: when.thenFails })
      return on
    },
    thenState(expected) {
      if (happened.type === 'failed') fail(happened.error, when.thenState)
      compare(after, expected, { what: `the state after ${command.type}`, from: when.thenState })
      return on
    },
  }
  return when
}

/** A node says with an event of its own that the books are closed. */
const sequenceAfter = (definition: AnyAggregate, before: number, events: readonly RecordedEvent[]): number =>
  before + events.length + (before > 0 && carriedIn(definition, events) !== undefined ? 1 : 0)

function happen(
  present: Present,
  {
    command,
    context,
    taken,
  }: {
    readonly command: Command
    readonly context: Omit<CommandContext, 'group'>
    readonly taken: readonly string[]
  },
): Happened {
  const { definition, state, sequence } = present
  const { id } = context
  const once = (access: StateAccess): Happened => {
    try {
      const json = toJsonCommand(command)
      if (definition.grouped !== true) {
        const decided = decide(definition, state, json, deepFreeze({ ...context, group: noGroup }), access)
        if (decided.type === 'rejected') return decided
        const before = { id, state, sequence }
        const refused = newClaims(definition, before, decided.state).find(claim => isAmong(taken, claim))
        const rejection =
          claimedTwice(definition, before, decided.state) ??
          (refused === undefined ? refused : claimed(refused))
        return rejection === undefined ? decided : { type: 'rejected', rejection }
      }
      const decided = decideInGroup({ definition, state, sequence, id }, json, {
        find: (key, other) => findOther(present, key, other),
        contextOf: (place, group) => ({ ...context, ...place, group }),
        access,
      })
      invariant(decided.type !== 'missing', 'all that is not given has no events')
      return decided
    } catch (error) {
      if (isGlynError(error)) return { type: 'failed', error }
      throw error
    }
  }
  const first = once(accessTo(deepFreeze))
  const second = once(onCopies)
  if (first.type === 'failed' && second.type !== 'failed')
    return { type: 'failed', error: changesState(first.error) }
  compare(shown(second), shown(first), {
    what: `handle is not pure: the same state and the same ${command.type}, asked again,`,
    from: happen,
  })
  return first
}

/** Throws AGGREGATE_FAILED for a type whose definition neither the test nor the code has named. */
function findOther(
  { others, definition }: Present,
  { type, id }: AggregateKey,
  named?: AnyAggregate,
): Member {
  const given = others.get(`${type}/${id}`)
  if (given !== undefined) return given
  const known = [definition, ...[...others.values()].map(other => other.definition)]
  const other = named ?? known.find(one => one.type === type)
  if (other !== undefined) return memberAfter(other, [])
  const text = `${type}/${id} is not known here; say given(…).and(${type}, '${id}'), with the definition of ${type}`
  throw new GlynError('AGGREGATE_FAILED', text)
}

/** The state after the event. Throws AGGREGATE_FAILED, also for code that only gets on where it may change what it is given. */
function applyGiven(aggregate: AnyAggregate, state: unknown, event: Required<DomainEvent>): unknown {
  try {
    return applyNew(aggregate, deepFreeze(state), event)
  } catch (error) {
    if (!isGlynError(error)) throw error
    try {
      applyNew(aggregate, copyState(state, true), event)
    } catch {
      throw error
    }
    throw changesState(error)
  }
}

/** `error`: from a frozen state, where the same code has no difficulty with one of its own. */
const changesState = (error: GlynError): GlynError =>
  new GlynError(
    'AGGREGATE_FAILED',
    `${error.message}. It changes the state that it is given; allowed: to return another one`,
    { cause: error.cause },
  )

/** The parts of what happened that a test is about. */
function shown(happened: Happened): unknown {
  switch (happened.type) {
    case 'accepted':
      return happened.events.map(shownEvent)
    case 'rejected':
      return rejectionOf(happened.rejection)
    case 'failed':
      return { failed: happened.error.code, message: happened.error.message }
  }
}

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
): unknown => ({ type, version, data: dataOf({ type, data }) })

/** As they are stored. Throws INVALID_ARGUMENT for what JSON would change. */
function dataOf({ type, data }: DomainEvent): unknown {
  try {
    return toJson(data ?? {}, 'data')
  } catch (cause) {
    if (!(cause instanceof NotJson)) throw cause
    throw new GlynError('INVALID_ARGUMENT', `event ${type}: ${cause.message}`, { cause })
  }
}

const isRejection = (expected: object): expected is Rejection =>
  'rejected' in expected && expected.rejected === true

function fail(error: GlynError, from: From): never {
  throw new AssertionError({
    message: `it failed: ${error.code}: ${error.message}`,
    actual: error.code,
    operator: 'fail',
    stackStartFn: from,
  })
}
