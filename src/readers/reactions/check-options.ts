// Validates the options that queries, handlers and process managers share, such as filters and names.
import { describeValue } from '../../core/code/check-definition.ts'
import { GlynError } from '../../core/errors.ts'

export type { EventFilter } from '../../core/events/event-filter.ts'

type Kind = 'query' | 'handler' | 'activity' | 'process' | 'workflow'

/** Throws INVALID_ARGUMENT, which names the field. */
export function checkFilter(kind: Kind, filter: unknown): void {
  if (filter === undefined) return
  const complain = (field: string, found: unknown, allowed: string): never => {
    throw invalidField(kind, field, found, allowed)
  }
  if (typeof filter !== 'object' || filter === null)
    complain('filter', filter, '{ aggregateTypes?, eventTypes? }')
  for (const [field, names] of Object.entries(filter as object)) {
    if (field !== 'aggregateTypes' && field !== 'eventTypes')
      complain(`filter.${field}`, names, 'aggregateTypes, eventTypes')
    if (names !== undefined && !(Array.isArray(names) && names.every(name => typeof name === 'string')))
      complain(`filter.${field}`, names, 'a list of names')
  }
}

/** Names are restricted because they become part of command ids, stored keys and the file names of read models. */
const namePattern = /^[a-z0-9][a-z0-9_-]{0,63}$/

export function checkReaderName(kind: Kind | 'consumer', name: unknown): asserts name is string {
  if (typeof name === 'string' && namePattern.test(name)) return
  const allowed = 'lower-case letters, digits, - and _, starting with a letter or digit, at most 64'
  throw invalidField(kind, 'name', name, allowed)
}

/** Validates the original name of a renamed reader, under which its data stays stored. */
export function checkFormerly(kind: Kind, formerly: unknown, name: unknown): void {
  if (formerly === undefined) return
  if (typeof formerly === 'string' && namePattern.test(formerly) && formerly !== name) return
  throw invalidField(kind, 'formerly', formerly, 'its original name, which must differ from its current name')
}

/** Validates the list of missed event types to deliver. */
export function checkBackfill(kind: Kind, backfill: unknown): void {
  const isNames = Array.isArray(backfill) && backfill.every(name => typeof name === 'string')
  if (backfill === undefined || backfill === true || isNames) return
  throw invalidField(kind, 'backfill', backfill, 'true, or a list of event types')
}

export function checkStartFrom(kind: Kind, startFrom: unknown): void {
  if (startFrom === undefined || startFrom === 'now' || startFrom === 'beginning') return
  throw invalidField(kind, 'startFrom', startFrom, 'now, beginning')
}

/** With more attempts, a failure would go unreported for an hour. */
const attemptsMax = 100

/** `needs` names the missing option without which attempts are meaningless, or is null if it is set. */
export function checkAttempts(kind: Kind, attempts: unknown, needs: string | null): void {
  if (attempts === undefined) return
  const isCount =
    Number.isSafeInteger(attempts) && (attempts as number) > 0 && (attempts as number) <= attemptsMax
  if (!isCount) throw invalidField(kind, 'attempts', attempts, `a whole number from 1 to ${attemptsMax}`)
  if (needs !== null) throw invalidField(kind, 'attempts', attempts, `only with ${needs}`)
}

export function invalidField(kind: string, field: string, found: unknown, allowed: string): GlynError {
  return new GlynError(
    'INVALID_ARGUMENT',
    `${kind}: ${field} is ${describeValue(found)}; allowed: ${allowed}`,
  )
}
