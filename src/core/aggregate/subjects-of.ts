// Determines the data subject of each event with the aggregate's `subject` function.

import { isPromise } from '../code/check-definition.ts'
import { GlynError } from '../errors.ts'
import type { DomainEvent } from '../events/event.ts'
import { fitEvent } from '../events/fit-event.ts'
import type { RecordedEvent } from '../events/record.ts'
import { openErased, parseErased } from '../events/sealed-data.ts'
import { toApplied, upcastEvent } from '../events/upcast.ts'
import { locatedMessage } from '../failures/located-message.ts'
import { carriedIn } from '../history/retention.ts'
import { accessFor } from '../state/state-access.ts'
import type { AnyAggregate } from './aggregate.ts'
import { applyNew } from './decide.ts'
import { checkName } from './names.ts'
import { filledPersonalFields, restOf } from './personal.ts'
import { isOwnEvent, removedEventType } from './system-types.ts'

/** An aggregate before new events, and the time of those events. */
export interface BeforeEvents {
  readonly state: unknown
  readonly sequence: number
  readonly timeMs: number
}

const withoutState = new WeakMap<object, boolean>()

/**
 * False only if `subject` certainly ignores its third argument, which saves applying each event again. `length` alone
 * would not do, because it omits rest parameters and defaults.
 */
export function subjectTakesState({ subject }: AnyAggregate): boolean {
  if (subject === undefined) return false
  return !withoutState.getOrInsertComputed(subject, () => {
    const source = String(subject)
    const hasPlainParameters = /^[\w$\s]*(\([\w$\s,:{}]*\)|=>)/.test(source)
    return subject.length < 3 && hasPlainParameters && !/arguments|native code/.test(source)
  })
}

/**
 * Returns one subject per event, or undefined for data that is stored unencrypted. Without `before`, the events are the
 * aggregate's first. Throws AGGREGATE_FAILED.
 */
export function subjectsOf(
  aggregate: AnyAggregate,
  aggregateId: string,
  events: readonly RecordedEvent[],
  before?: BeforeEvents,
): readonly (string | undefined)[] {
  if (!subjectTakesState(aggregate)) return events.map(event => subjectOf(aggregate, aggregateId, event))
  const empty = { sequence: 0, timeMs: 0, ...before, state: aggregate.emptyState }
  const subjects = subjectsFrom(aggregate, aggregateId, events, before ?? empty)
  const carried = carriedIn(aggregate, events)
  if (carried === undefined || before === undefined) return subjects
  // The earlier events will be removed, and an import must still find the same subjects.
  if (subjectsFrom(aggregate, aggregateId, events, empty).every((one, at) => one === subjects[at]))
    return subjects
  throw new GlynError(
    'AGGREGATE_FAILED',
    `${aggregate.type}: ${carried.type} is in carry.events, so the subjects of its command must not depend on earlier events. Put the subject's id into the event, and let \`subject\` read it there`,
  )
}

function subjectsFrom(
  aggregate: AnyAggregate,
  aggregateId: string,
  events: readonly RecordedEvent[],
  { state: first, sequence, timeMs }: BeforeEvents,
): readonly (string | undefined)[] {
  const access = accessFor(aggregate)
  let state = first
  return events.map((event, offset) => {
    const subject = access.read(state, own => subjectOf(aggregate, aggregateId, event, own))
    if (offset === events.length - 1 || event.type === removedEventType) return subject
    const origin = { aggregateType: aggregate.type, aggregateId, sequence: sequence + offset + 1, timeMs }
    const applied = toApplied(openErased(event))
    state = access.change(state, own => applyNew(aggregate, own, applied, origin))
    return subject
  })
}

/** Returns the subject of one event, given the state before it. Throws AGGREGATE_FAILED. */
export function subjectOf(
  aggregate: AnyAggregate,
  aggregateId: string,
  { type, version, data }: RecordedEvent,
  state?: unknown,
): string | undefined {
  if (isOwnEvent(type) || parseErased(data) !== undefined) return undefined
  try {
    // Upcast first, because an imported event may have an old version that `subject` does not know.
    const event = { type, version, data: JSON.parse(data) as unknown }
    const parts = fitEvent(aggregate, event)
    const found = new Set((parts.length === 0 ? [event] : parts).flatMap(part => subjectOfPart(part)))
    if (found.size < 2) return [...found][0]
    throw new Error(
      `its parts are about ${[...found].join(' and ')}; allowed: one subject, because they are encrypted with one key`,
    )
  } catch (cause) {
    const why = locatedMessage(cause)
    throw new GlynError('AGGREGATE_FAILED', `${aggregate.type}: subject(${type}): ${why}`, { cause })
  }

  function subjectOfPart(event: Required<DomainEvent>): string | readonly [] {
    const subject: unknown = aggregate.subject?.(event, aggregateId, state)
    if (subject === undefined) {
      const fields = filledPersonalFields(aggregate, event)
      if (fields.length === 0) return []
      throw new Error(
        `it returned undefined, so the personal ${fields.join(', ')} of ${event.type} could never be erased. Return a subject for this event`,
      )
    }
    if (isPromise(subject))
      throw new Error('it returned a promise; allowed: a string, returned synchronously')
    checkName('it', subject)
    return subject
  }
}

/**
 * Throws the AGGREGATE_FAILED that storing these events would throw because of `subject` or `personal`. It needs no key.
 * If `subject` takes the state and `before` is unknown, only the rules of events with personal values are checked.
 */
export function checkErasable(
  aggregate: AnyAggregate,
  aggregateId: string,
  events: readonly RecordedEvent[],
  before?: BeforeEvents,
): void {
  if (aggregate.personal === undefined) return
  const isEncrypted =
    before === undefined && subjectTakesState(aggregate)
      ? events.map(event => hasPersonalValues(aggregate, event))
      : subjectsOf(aggregate, aggregateId, events, before).map(subject => subject !== undefined)
  const origin = { aggregateType: aggregate.type, aggregateId, sequence: 1, timeMs: 0 }
  for (const [offset, event] of events.entries())
    if (isEncrypted[offset]) restOf(aggregate, event, { origin, tokenOf: () => sampleToken })
}

const hasPersonalValues = (aggregate: AnyAggregate, event: RecordedEvent): boolean =>
  parseErased(event.data) === undefined &&
  upcastEvent(aggregate, toApplied(event)).some(part => filledPersonalFields(aggregate, part).length > 0)

const sampleToken = '0123456789abcdef'.repeat(2)
