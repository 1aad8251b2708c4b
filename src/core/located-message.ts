// Adds the file and line to the message of an error of user code, for logs and dead letters.
import { ownFileUrl } from './entry-points.ts'
import { fullMessage } from './errors.ts'
import { stackOf } from './thrown-value.ts'
import { errorLocationOf } from './upcast.ts'

/** Returns a text such as `card is undefined (charge.ts:12)`. If it is too long, the location survives. */
export function locatedMessage(error: unknown, charactersMax = Number.POSITIVE_INFINITY): string {
  // A linked or checked-out package is not under node_modules.
  const ownFolder = ownFileUrl('').pathname
  const frames = stackOf(error)
    ?.split('\n')
    .filter(line => !line.includes(ownFolder))
  const message = fullMessage(error)
  // An error that wraps another, such as that of an aggregate, may already name the better location.
  const location = /\([^\s()]+\.[cm]?[jt]sx?:\d+\)$/.test(message)
    ? ''
    : errorLocationOf({ stack: frames?.join('\n') })
  return `${message.slice(0, charactersMax - location.length)}${location}`
}
