// Small helpers for the arguments of a client's calls. This file also runs in browsers.
import type { AnyAggregate } from '../core/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import type { AnyQuery } from '../readers/query/define-query.ts'

export const typeOf = (aggregate: AnyAggregate | string): string =>
  typeof aggregate === 'string' ? aggregate : aggregate.type

export const nameOf = (query: AnyQuery | string): string => (typeof query === 'string' ? query : query.name)

export const toPath = (...names: readonly string[]): string => names.map(encodeURIComponent).join('/')

/** A misspelt option, such as `afer`, must not be ignored silently. */
export function checkNames(call: string, options: object, allowed: string): void {
  const unknown = Object.keys(options).find(name => !allowed.split(', ').includes(name))
  if (unknown !== undefined)
    throw new GlynError('INVALID_ARGUMENT', `${unknown} is not an option of ${call}; allowed: ${allowed}`)
}
