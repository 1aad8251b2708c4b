// Calls the application's code in `config/users.ts`.
import { fullMessage, GlynError } from '../../core/errors.ts'
import { errorLocationOf } from '../../core/upcast.ts'

/** Throws PLUGIN_FAILED, which names `what`. */
export function runRule<Result>(what: string, call: () => Result): Result {
  try {
    return call()
  } catch (cause) {
    const text = `users: ${what} failed: ${fullMessage(cause)}${errorLocationOf(cause)}`
    throw new GlynError('PLUGIN_FAILED', text, { cause })
  }
}
