// Validates the options that handlers and activities share.
import {
  checkAttempts,
  checkBackfill,
  checkFilter,
  checkFormerly,
  checkReaderName,
  checkStartFrom,
  invalidField,
} from '../reactions/check-options.ts'
import { checkCallLimits } from './call-limits.ts'

export const sharedFields = {
  name: true,
  formerly: true,
  version: true,
  filter: true,
  handlesRemoved: true,
  handle: true,
  onError: true,
  attempts: true,
  startFrom: true,
  backfill: true,
  timeoutMs: true,
  concurrency: true,
  rateLimit: true,
} as const

/** Throws INVALID_ARGUMENT, which names the field. */
export function checkHandlerOptions(
  kind: 'handler' | 'activity',
  fields: Readonly<Record<string, unknown>>,
): void {
  const { name, formerly, version, filter, handle, handlesRemoved } = fields
  const { onError, attempts, startFrom, backfill, timeoutMs } = fields
  checkReaderName(kind, name)
  if (version !== undefined && !(Number.isSafeInteger(version) && (version as number) > 0))
    throw invalidField(kind, 'version', version, 'a positive whole number')
  checkFormerly(kind, formerly, name)
  checkFilter(kind, filter)
  if (handlesRemoved !== undefined && typeof handlesRemoved !== 'boolean')
    throw invalidField(kind, 'handlesRemoved', handlesRemoved, 'true or false')
  checkStartFrom(kind, startFrom)
  checkBackfill(kind, backfill)
  if (typeof handle !== 'function') throw invalidField(kind, 'handle', handle, 'a function (event, context)')
  if (onError !== undefined && !['retry', 'park', 'skip', 'stop'].includes(onError as string))
    throw invalidField(kind, 'onError', onError, 'retry, park, skip, stop')
  const needs = kind === 'handler' ? "onError: 'park' or 'skip'" : "onGiveUp or onError: 'park'"
  const givesUp = kind === 'activity' && fields['onGiveUp'] !== undefined
  checkAttempts(kind, attempts, givesUp || onError === 'park' || onError === 'skip' ? null : needs)
  if (timeoutMs !== undefined && !(Number.isSafeInteger(timeoutMs) && (timeoutMs as number) > 0))
    throw invalidField(kind, 'timeoutMs', timeoutMs, 'a positive whole number')
  checkCallLimits(kind, fields)
}
