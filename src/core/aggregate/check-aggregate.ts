// Validates an aggregate's definition at run time.

import { checkEventSchemas, checkSynchronous, describeValue } from '../code/check-definition.ts'
import { checkDefinitionFields, type FieldNames, refuseUnknownFields } from '../code/unknown-fields.ts'
import { GlynError, messageOf } from '../errors.ts'
import { checkChains, type EventRename } from '../events/upcast-chains.ts'
import { checkRetentions } from '../history/retention.ts'
import { freezeState } from '../state/frozen-state.ts'
import { copyState } from '../state/own-state.ts'
import { checkPersonal } from './check-personal.ts'
import type { AnyAggregate } from './definition.ts'
import { isSystemType, systemPrefix } from './system-types.ts'

const aggregateFields: FieldNames<AnyAggregate> = {
  type: true,
  emptyState: true,
  handle: true,
  apply: true,
  frozenState: true,
  snapshotEvery: true,
  grouped: true,
  commands: true,
  upcast: true,
  events: true,
  eventSchemas: true,
  '~types': true,
  subject: true,
  personal: true,
  forgotten: true,
  claims: true,
  claimsOnce: true,
  ends: true,
  carry: true,
}
const renameFields: FieldNames<EventRename> = { to: true, steps: true }

/** Throws INVALID_ARGUMENT unless `value` has the form of an aggregate. */
export function checkAggregate(value: unknown): asserts value is AnyAggregate {
  const refuse = (field: string, found: unknown, allowed: string): never => {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `aggregate: ${field} is ${describeValue(found)}; allowed: ${allowed}`,
    )
  }
  if (typeof value !== 'object' || value === null) return refuse('the definition', value, 'an object')
  const { type, handle, apply, snapshotEvery, grouped, commands, subject, forgotten, claims, claimsOnce } =
    value as Record<string, unknown>
  if (typeof type !== 'string' || !namePattern.test(type)) {
    refuse('type', type, 'letters, digits, _ . -, starting with a letter, at most 128')
  } else if (isSystemType(type)) {
    refuse('type', type, `a name that does not begin with ${systemPrefix}, which is reserved for glyn-node`)
  }
  checkDefinitionFields(`aggregate ${String(type)}`, value, aggregateFields)
  for (const [event, entry] of Object.entries((value as AnyAggregate).upcast ?? {}))
    if (typeof entry === 'object' && entry !== null && 'to' in entry)
      refuseUnknownFields(`a field of upcast.${event} of aggregate ${String(type)}`, entry, renameFields)
  if (!('emptyState' in value)) refuse('emptyState', undefined, 'the state before any event')
  checkSynchronous({ handle, apply, subject, forgotten, claims }, (field, found, allowed) =>
    refuse(`${String(type)}: ${field}`, found, allowed),
  )
  if (typeof handle !== 'function') refuse('handle', handle, 'a function (state, command, context) => events')
  if (typeof apply !== 'function') refuse('apply', apply, 'a function (state, event) => state')
  if (subject !== undefined && typeof subject !== 'function')
    refuse('subject', subject, 'a function (event, aggregateId) => subject or undefined')
  if (forgotten !== undefined && typeof forgotten !== 'function')
    refuse('forgotten', forgotten, 'a function (state, eventType) => state')
  if (claims !== undefined && typeof claims !== 'function')
    refuse('claims', claims, 'a function (state, aggregateId) => a list of strings')
  if (claimsOnce !== undefined && typeof claimsOnce !== 'boolean')
    refuse('claimsOnce', claimsOnce, 'true or false')
  if (claimsOnce === true && claims === undefined)
    refuse('claims', claims, 'a function (state, aggregateId) => a list of strings, because of `claimsOnce`')
  if (snapshotEvery !== undefined && !(Number.isInteger(snapshotEvery) && (snapshotEvery as number) > 0)) {
    throw new GlynError(
      'NON_POSITIVE_ARGUMENT',
      `aggregate ${String(type)}: snapshotEvery is ${describeValue(snapshotEvery)}; allowed: a positive integer`,
    )
  }
  const isGroupName =
    typeof grouped === 'string' && namePattern.test(grouped) && !/^(true|false)$/.test(grouped)
  if (grouped !== undefined && typeof grouped !== 'boolean' && !isGroupName)
    refuse(
      'grouped',
      grouped,
      'true or false without quotes, or the name of a group: letters, digits, _ . -, starting with a letter, at most 128',
    )
  if (commands !== undefined && (typeof commands !== 'object' || commands === null))
    refuse('commands', commands, 'an object of schemas by command type')
  for (const check of [checkFrozenState, checkEventSchemas, checkChains, checkRetentions, checkPersonal])
    check(value, (field, found, allowed) => refuse(`${String(type)}: ${field}`, found, allowed))
}

export function toAggregate(value: unknown): AnyAggregate {
  checkAggregate(value)
  return value
}

function checkFrozenState(
  definition: object,
  refuse: (field: string, found: unknown, allowed: string) => never,
): void {
  const { frozenState = false, emptyState } = definition as Record<string, unknown>
  if (typeof frozenState !== 'boolean') refuse('frozenState', frozenState, 'true or false')
  try {
    if (frozenState) freezeState(copyState(emptyState, true))
  } catch (error) {
    refuse('emptyState', emptyState, `JSON, because ${messageOf(error)}`)
  }
}

const namePattern = /^[A-Za-z][A-Za-z0-9_.-]{0,127}$/
