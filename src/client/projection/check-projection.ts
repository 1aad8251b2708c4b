// Validates the options of `project`, and fills in their defaults.

import { checkPositive } from '../../api/input/check-arguments.ts'
import { type ProjectOptions, projectionPageEvents } from '../../api/readers/projections-api.ts'
import { checkOptionNames, type FieldNames } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import { checkEventFilter, type EventFilter, withNamedFilter } from '../../core/events/event-filter.ts'
import { showValue } from '../../core/text/format.ts'
import { checkReaderName } from '../../readers/reactions/check-options.ts'

type Input = ProjectOptions<unknown> & { readonly filter?: EventFilter }

export type Projection = Input & Required<Pick<Input, 'filter' | 'needsEnded' | 'max' | 'timeoutMs'>>

const optionNames: FieldNames<Input> = {
  name: true,
  filter: true,
  store: true,
  handle: true,
  needsEnded: true,
  order: true,
  until: true,
  max: true,
  timeoutMs: true,
  signal: true,
  onError: true,
}

const invalid = (field: string, value: unknown, allowed: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `project: ${field} is ${showValue(value, 80)}; allowed: ${allowed}`)

/** Throws INVALID_ARGUMENT or NON_POSITIVE_ARGUMENT. */
export function checkProjection(input: unknown): Projection {
  if (typeof input !== 'object' || input === null)
    throw invalid('the argument', input, 'an object { name, filter, store, handle }')
  checkOptionNames('project', input, optionNames)
  const options = withNamedFilter(input) as Input
  const { name, filter = {}, store, handle, needsEnded = true, until, onError } = options
  checkReaderName('consumer', name)
  checkProjectionFilter(filter)
  checkOrder(options.order)
  const missing = (['load', 'transaction', 'save'] as const).find(key => typeof store?.[key] !== 'function')
  if (missing !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `project: store has no function ${missing}. Pass a checkpoint store, such as postgresCheckpoints(pool).`,
    )
  if (typeof handle !== 'function') throw invalid('handle', handle, 'a function (events, transaction)')
  if (typeof needsEnded !== 'boolean') throw invalid('needsEnded', needsEnded, 'true or false')
  if (until !== undefined && until !== 'now') throw invalid('until', until, "'now', or nothing")
  if (onError !== undefined && typeof onError !== 'function') throw invalid('onError', onError, 'a function')
  const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? 30_000)
  return { ...options, filter, needsEnded, max: checkPageEvents(options.max), timeoutMs }
}

export function checkProjectionFilter(filter: EventFilter): void {
  const isObject = typeof filter === 'object' && filter !== null && !Array.isArray(filter)
  if (!isObject || Object.keys(filter).some(key => key !== 'aggregateTypes' && key !== 'eventTypes'))
    throw invalid('filter', filter, 'an object with aggregates or aggregateTypes, and eventTypes')
  checkEventFilter(filter)
}

export function checkOrder(order: unknown): void {
  if (order !== undefined && order !== 'partition') throw invalid('order', order, "'partition', or nothing")
}

export function checkPageEvents(max: number = projectionPageEvents.default): number {
  if (checkPositive('max', max) <= projectionPageEvents.max) return max
  throw invalid('max', max, `1 to ${projectionPageEvents.max}`)
}
