// Calls the application's code in `config/users.ts`.

import { type CodeCall, wasStopped } from '../../core/code/watched-calls.ts'
import { fullMessage, GlynError } from '../../core/errors.ts'
import { errorLocationOf } from '../../core/failures/located-message.ts'
import type { CodeGuard } from '../../time/code-guard.ts'

/** Throws PLUGIN_FAILED, which names `what`. */
export function runRule<Result>(what: string, call: () => Result): Result {
  try {
    return call()
  } catch (cause) {
    const text = `users: ${what} failed: ${fullMessage(cause)}${errorLocationOf(cause)}`
    throw new GlynError('PLUGIN_FAILED', text, { cause })
  }
}

export const rulesDefinition = 'users'

/** Runs rules for one user within the time limit. Throws PLUGIN_FAILED if they are stopped, and during the backoff. */
export function limitRule<Result>(
  codeGuard: CodeGuard,
  rule: Pick<CodeCall, 'id' | 'input' | 'kind'>,
  call: () => Result,
): Result {
  try {
    return codeGuard.run(() => ({ definition: rulesDefinition, ...rule }), call)
  } catch (error) {
    throw wasStopped(error) ? new GlynError('PLUGIN_FAILED', fullMessage(error)) : error
  }
}
