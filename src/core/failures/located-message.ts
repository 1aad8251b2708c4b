// Adds the file and line to the message of an error of user code, for logs and dead letters.
import { ownFileUrl } from '../entry-points.ts'
import { fullMessage } from '../errors.ts'
import { stackOf } from './thrown-value.ts'

/**
 * Returns the source location of an error in user code, such as ` (counter.ts:12)`, if the stack has one. For an error
 * inside a package, this is the call site.
 */
export function errorLocationOf(cause: unknown): string {
  const stack = stackOf(cause) ?? ''
  // A linked or checked-out package is not under node_modules.
  const ownFolder = ownFileUrl('').pathname
  const frame = stack
    .split('\n')
    .filter(line => !line.includes(ownFolder))
    .find(line => /^\s+at .*:\d+:\d+\)?$/.test(line) && !/node_modules|[( ]node:/.test(line))
  const location = /([^/\\( ]+?)(?:\?[^/\\?:]*)?:(\d+):\d+\)?$/.exec(frame ?? '')
  return location === null ? '' : ` (${location[1]}:${location[2]})`
}

/** Returns a text such as `card is undefined (charge.ts:12)`. If it is too long, the location survives. */
export function locatedMessage(error: unknown, charactersMax = Number.POSITIVE_INFINITY): string {
  const message = fullMessage(error)
  // An error that wraps another, such as that of an aggregate, may already name the better location.
  // biome-ignore lint/plugin: This only avoids a repetition in the sentence.
  const location = /\([^\s()]+\.[cm]?[jt]sx?:\d+\)$/.test(message) ? '' : errorLocationOf(error)
  return `${message.slice(0, charactersMax - location.length)}${location}`
}
