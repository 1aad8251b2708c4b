// Adds the file and line to the message of an error of user code, for logs and dead letters.
import { ownFileUrl } from '../entry-points.ts'
import { fullMessage } from '../errors.ts'
import { errorLocationOf } from '../events/upcast.ts'
import { stackOf } from './thrown-value.ts'

/** Returns a text such as ` (charge.ts:12)`, or an empty string if the stack has no user code. */
export function userLocationOf(error: unknown): string {
  // A linked or checked-out package is not under node_modules.
  const ownFolder = ownFileUrl('').pathname
  const frames = stackOf(error)
    ?.split('\n')
    .filter(line => !line.includes(ownFolder))
  return errorLocationOf({ stack: frames?.join('\n') })
}

/** Returns a text such as `card is undefined (charge.ts:12)`. If it is too long, the location survives. */
export function locatedMessage(error: unknown, charactersMax = Number.POSITIVE_INFINITY): string {
  const message = fullMessage(error)
  // An error that wraps another, such as that of an aggregate, may already name the better location.
  // biome-ignore lint/plugin: This only avoids a repetition in the sentence.
  const location = /\([^\s()]+\.[cm]?[jt]sx?:\d+\)$/.test(message) ? '' : userLocationOf(error)
  return `${message.slice(0, charactersMax - location.length)}${location}`
}
