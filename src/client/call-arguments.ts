// Small helpers for the arguments of a client's calls. This file also runs in browsers.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { toText } from '../core/aggregate/names.ts'
import { GlynError } from '../core/errors.ts'
import type { AnyQuery } from '../readers/query/define-query.ts'

/** Invalid values pass through, so that the call's own validation reports them. */
export const typeOf = (aggregate: AnyAggregate | string): string =>
  typeof aggregate === 'string' ? aggregate : aggregate?.type

export const nameOf = (query: AnyQuery | string): string => (typeof query === 'string' ? query : query?.name)

/** Every name in a URL passes through here. */
export const toSegment = (field: string, value: unknown): string => encodeURIComponent(toText(field, value))

/** Returns one segment of a path for each field. */
export const toPath = (fields: Readonly<Record<string, unknown>>): string =>
  Object.entries(fields)
    .map(([field, value]) => toSegment(field, value))
    .join('/')

/** Returns the value of a URL's parameter. The ordinary string of a `Date` lacks its milliseconds. */
export const toParameter = (value: unknown): string => String(value instanceof Date ? value.toJSON() : value)

/** A misspelt option, such as `afer`, must not be ignored silently. */
export function checkNames(call: string, options: object, allowed: string): void {
  const unknown = Object.entries(options ?? {}).find(
    ([name, value]) => value !== undefined && name[0] !== '_' && !allowed.split(', ').includes(name),
  )?.[0]
  if (unknown !== undefined)
    throw new GlynError('INVALID_ARGUMENT', `${unknown} is not an option of ${call}; allowed: ${allowed}`)
}
