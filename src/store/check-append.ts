// Validates appends for every shared store adapter. It refuses names and strings that would not survive a round trip.

import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import { checkName } from '../core/aggregate/names.ts'
import { GlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import { showValue } from '../core/text/format.ts'
import type { Append, AppendResult } from './shared-store.ts'

/**
 * Validates appends for a store that is bound to `partitions` partitions. Throws INVALID_ARGUMENT, naming the append,
 * the field and the allowed values.
 */
export function checkAppends(appends: readonly Append[], partitions: number): void {
  for (const [number, append] of appends.entries()) checkAppend(append, { number, partitions })
}

interface AppendContext {
  readonly number: number
  readonly partitions: number
}

function checkAppend(append: Append, { number, partitions }: AppendContext): void {
  const at = `append ${number}`
  checkName(`${at}: aggregate.type`, append.aggregate.type)
  checkName(`${at}: aggregate.id`, append.aggregate.id)
  checkName(`${at}: commandId`, append.commandId)
  checkInteger(`${at}: partition`, append.partition, { min: 1, max: partitions })
  checkInteger(`${at}: expectedSequence`, append.expectedSequence, { min: 0 })
  checkInteger(`${at}: timeMs`, append.timeMs, { min: Number.MIN_SAFE_INTEGER })
  checkText(`${at}: metadata`, append.metadata)
  if (append.events.length === 0 || append.events.length > limits.eventsPerCommandMax) {
    refuse(`${at}: events`, append.events.length, `1 to ${limits.eventsPerCommandMax} of them`)
  }
  for (const [offset, event] of append.events.entries()) {
    checkName(`${at}: events[${offset}].type`, event.type)
    checkInteger(`${at}: events[${offset}].version`, event.version, { min: 0, max: 0x7fff_ffff })
    checkText(`${at}: events[${offset}].data`, event.data)
  }
}

function checkInteger(field: string, value: number, range: { readonly min: number; readonly max?: number }) {
  const max = range.max ?? Number.MAX_SAFE_INTEGER
  if (Number.isSafeInteger(value) && value >= range.min && value <= max) return
  refuse(field, value, `a whole number from ${range.min} to ${max}`)
}

/** JSON never needs a raw NUL or a lone surrogate, because it can escape both. */
function checkText(field: string, value: string): void {
  if (typeof value === 'string' && !value.includes('\u0000') && value.isWellFormed()) return
  refuse(field, value, 'JSON text in which NUL characters and lone surrogates are escaped')
}

function refuse(field: string, value: unknown, allowed: string): never {
  const shown = showValue(value, 80)
  throw new GlynError('INVALID_ARGUMENT', `${field} is ${shown}; allowed: ${allowed}`)
}

/**
 * Returns the error for an atomic call in which an append was refused. `number` is the append's zero-based index in the
 * call.
 */
export function rolledBack(
  location: string,
  refused: { readonly number: number; readonly append: Append; readonly result: AppendResult },
): GlynError {
  const { number, append, result } = refused
  const { type, id } = append.aggregate
  const reason =
    result.type === 'conflict'
      ? `it expects ${aggregateName({ type, id })} at sequence ${append.expectedSequence}, which would be at ${result.sequence}`
      : `command ${append.commandId} of ${aggregateName({ type, id })} has taken effect already`
  return new GlynError(
    'TRANSACTION_ROLLED_BACK',
    `store ${location}: nothing was written, because append ${number} is refused: ${reason}`,
    { details: { append: number, aggregate: append.aggregate, commandId: append.commandId, result } },
  )
}
