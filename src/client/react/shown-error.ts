// Rewords errors for end users. The developer's message goes to the console, and stays in `cause`.

import { type ErrorCode, GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { warn } from '../fetch/web-platform.ts'

const messages: Partial<Record<ErrorCode, string>> = {
  UNAUTHORIZED: 'Please sign in to continue.',
  FORBIDDEN: 'You do not have permission for this.',
  OVERLOADED: 'There are too many requests. Please try again in a moment.',
  MESSAGE_TOO_LARGE: 'This is too large to send.',
  SEQUENCE_CONFLICT: 'This has changed in the meantime. Please check it and try again.',
  ENTITY_NOT_FOUND: 'This was not found.',
  AGGREGATE_ENDED: 'This can no longer be changed.',
  SUBJECT_FORGOTTEN: 'The data of this person was erased.',
  OUTCOME_REMOVED: 'This change was already saved.',
}

export const toGlynError = (cause: unknown): GlynError =>
  isGlynError(cause) ? cause : new GlynError('INTERNAL', messageOf(cause), { cause })

function messageFor({ code, retryable, details }: GlynError): string {
  if (code === 'INVALID_COMMAND') {
    // These messages come from the application's schema.
    const { issues = [] } = Object(details) as { readonly issues?: readonly { readonly message: string }[] }
    return `Please check your input. ${issues.map(({ message }) => message).join('; ')}`.trim()
  }
  if (messages[code] !== undefined) return messages[code]
  return retryable
    ? 'The service is not available. Please check your connection.'
    : 'Something went wrong. Please try again later.'
}

/** Keeps the code and the details. `call` names the question or command on the console. */
export function toShownError(call: string, cause: GlynError, message = messageFor(cause)): GlynError {
  warn(`${call} failed with ${cause.code}: ${cause.message}`)
  return new GlynError(cause.code, message, { cause, details: cause.details })
}
