// Validates the definition of a consumer and the options of a pull, and holds their defaults and limits.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NewConsumer } from '../../api/readers/consumers-api.ts'
import { GlynError } from '../../core/errors.ts'
import { checkEventFilter, type EventFilter } from '../../core/events/event-filter.ts'
import { parseToken } from '../../core/history/token.ts'
import { filterBeforeReset, isTime, isToken, type StoredConsumer } from '../../readers/consumer/consumer.ts'
import { checkMoment, momentText } from '../../time/moment.ts'

export const defaults = { max: 100, leaseMs: 30_000, maxAttempts: 10 } as const
const bounds = { max: 1000, leaseMs: 3_600_000, maxAttempts: 1_000_000 } as const

/** A validated definition, with its defaults filled in. */
export type WantedConsumer = Required<Omit<NewConsumer, 'order' | 'from'>> &
  Pick<NewConsumer, 'order'> & { readonly from: string }

export const allowedFrom = 'start, now, a position token, or a time such as 2026-12-24T18:00:00Z'

export const invalid = (field: string, found: unknown, allowed: string): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `consumer: ${field} is ${found === undefined ? 'missing' : JSON.stringify(found)}; allowed: ${allowed}`,
  )

export function checkNew(
  input: NewConsumer,
  { partitions, nowMs }: { readonly partitions: number; readonly nowMs: number },
): WantedConsumer {
  if (typeof input !== 'object' || input === null)
    throw invalid('the definition', input, 'an object { from?, filter?, order?, maxAttempts? }')
  const { from: given = 'now', filter = {}, order, maxAttempts = defaults.maxAttempts, ...others } = input
  const from = momentText(given)
  const [unknown] = Object.keys(others)
  if (unknown !== undefined)
    throw invalid(unknown, (others as Record<string, unknown>)[unknown], 'from, filter, order, maxAttempts')
  if (typeof from !== 'string' || from === '') throw invalid('from', from, allowedFrom)
  if (isTime(from)) {
    if (checkMoment('consumer: from', from, allowedFrom) > nowMs)
      throw invalid('from', from, `${allowedFrom}, but not in the future`)
  } else if (isToken(from)) checkToken(from, partitions)
  const { aggregateTypes: _, eventTypes: __, ...more } = Object(filter) as EventFilter
  if (typeof filter !== 'object' || filter === null || Array.isArray(filter) || Object.keys(more).length > 0)
    throw invalid('filter', filter, '{ aggregateTypes?, eventTypes? }')
  checkEventFilter(filter)
  if (order !== undefined && order !== 'cluster') throw invalid('order', order, 'cluster, or nothing')
  const inOrder = order === undefined ? {} : { order }
  return { from, filter, ...inOrder, maxAttempts: checkBound('maxAttempts', maxAttempts) }
}

function checkToken(from: string, partitions: number): void {
  try {
    const beyond = [...parseToken(from).keys()].find(partition => partition < 1 || partition > partitions)
    if (beyond === undefined) return
  } catch {
    // The error below lists all allowed forms.
  }
  throw invalid('from', from, allowedFrom)
}

export function checkBound(field: keyof typeof bounds, value: number): number {
  if (checkPositive(field, value) <= bounds[field]) return value
  throw invalid(field, value, `1 to ${bounds[field]}`)
}

const acceptsAll = ({ aggregateTypes, eventTypes }: EventFilter): boolean =>
  aggregateTypes === undefined && eventTypes === undefined

/** Throws INVALID_ARGUMENT for the consumer of a projection, whose position only the projection may change. */
export function refuseProjection({ name, projection }: StoredConsumer): void {
  if (projection === undefined) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `consumer ${name} belongs to a projection, whose checkpoint is in its own database. It cannot be pulled or reset. Use another name.`,
  )
}

/**
 * Describes how the definitions differ. Returns null if they agree. A worker repeats its definition at every start, so
 * what an operator has changed since is no difference, unless the worker would get other events than it asks for.
 */
export function differenceOf(known: StoredConsumer, wanted: WantedConsumer): string | null {
  const fields = ['from', 'filter', 'order', 'maxAttempts'] as const
  const sorted = (value: unknown): string =>
    JSON.stringify(value, (_, part: unknown) => (Array.isArray(part) ? [...part].sort() : part))
  const filterOf = ({ filter: { aggregateTypes, eventTypes } }: WantedConsumer) => ({
    aggregateTypes,
    eventTypes,
  })
  const textOf = (one: WantedConsumer, field: (typeof fields)[number]): string =>
    sorted(field === 'filter' ? filterOf(one) : (one[field] ?? null))
  const asStored = known as WantedConsumer
  const firstFilter = filterBeforeReset(known)
  const isChangedByOperator = {
    // A renamed consumer starts at the token of its predecessor.
    from: firstFilter !== undefined || (isToken(known.from) && !isToken(wanted.from)),
    filter: firstFilter !== undefined && acceptsAll(firstFilter) && acceptsAll(wanted.filter),
    order: false,
    maxAttempts: false,
  }
  const differing = fields.filter(
    field => !isChangedByOperator[field] && textOf(asStored, field) !== textOf(wanted, field),
  )
  if (differing.length === 0) return null
  return differing
    .map(field => `${field} ${textOf(asStored, field)} and not ${textOf(wanted, field)}`)
    .join(', ')
}
