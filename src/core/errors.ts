// Defines every error code, whether a retry can help, and the CLI's exit code. What each code means is in error-summaries.ts.

interface ErrorKind {
  readonly retryable: boolean
  readonly exitCode: 1 | 2 | 4 | 5 | 6
}

const kind = (retryable: boolean, exitCode: ErrorKind['exitCode']): ErrorKind => ({ retryable, exitCode })

export const errorTable = {
  INVALID_ARGUMENT: kind(false, 2),
  INVALID_CONFIGURATION: kind(false, 2),
  NON_POSITIVE_ARGUMENT: kind(false, 2),
  UNKNOWN_AGGREGATE_TYPE: kind(false, 2),
  UNKNOWN_COMMAND: kind(false, 2),
  INVALID_COMMAND: kind(false, 2),
  UNKNOWN_QUERY: kind(false, 2),
  UNKNOWN_QUESTION: kind(false, 2),
  ENTITY_NOT_FOUND: kind(false, 5),
  UNAVAILABLE: kind(true, 4),
  TIMEOUT: kind(true, 4),
  ACTOR_TIMEOUT: kind(true, 4),
  OVERLOADED: kind(true, 4),
  NOT_LEADER: kind(true, 4),
  OUTCOME_UNKNOWN: kind(true, 4),
  PEER_UNREACHABLE: kind(true, 4),
  SHUTTING_DOWN: kind(true, 4),
  NODE_NOT_RUNNING: kind(true, 4),
  UNAUTHORIZED: kind(false, 2),
  FORBIDDEN: kind(false, 2),
  CLUSTER_MISMATCH: kind(false, 1),
  MEMBER_REMOVED: kind(false, 1),
  ALREADY_RUNNING: kind(false, 1),
  INSECURE_LISTEN: kind(false, 2),
  EVENT_STORE_ERROR: kind(false, 6),
  STORE_FORMAT: kind(false, 1),
  STORE_READ_ONLY: kind(false, 6),
  STORE_FULL: kind(false, 6),
  STORE_CORRUPT: kind(false, 6),
  HISTORY_TRUNCATED: kind(false, 6),
  STORE_OUTDATED: kind(false, 1),
  SEQUENCE_CONFLICT: kind(false, 1),
  AGGREGATE_ENDED: kind(false, 1),
  OUTCOME_REMOVED: kind(false, 1),
  FILE_DAMAGED: kind(false, 1),
  IDENTITY_MISMATCH: kind(false, 1),
  TRANSACTION_FAILED: kind(false, 1),
  TRANSACTION_ROLLED_BACK: kind(false, 1),
  PLUGIN_FAILED: kind(false, 1),
  QUERY_FAILED: kind(false, 1),
  QUERY_LAGGING: kind(true, 4),
  AGGREGATE_FAILED: kind(false, 1),
  AGGREGATE_QUARANTINED: kind(false, 1),
  SUBJECT_FORGOTTEN: kind(false, 1),
  KEY_UNAVAILABLE: kind(true, 4),
  EVENT_UNREADABLE: kind(false, 6),
  LEASE_ENDED: kind(false, 1),
  MESSAGE_TOO_LARGE: kind(false, 2),
  INTERNAL: kind(false, 1),
} as const satisfies Record<string, ErrorKind>

/** The stable codes of operational errors. See docs/errors.md. */
export type ErrorCode = keyof typeof errorTable

/** The serialized form of a {@link GlynError}, used by `--json`, HTTP and the peer protocol. */
export interface ErrorBody {
  readonly code: string
  readonly message: string
  readonly retryable: boolean
  readonly details?: unknown
}

/** An operational error, identified by its `code`. A rejection by domain code is never a GlynError. */
export class GlynError extends Error {
  override readonly name = 'GlynError'
  readonly code: ErrorCode
  readonly retryable: boolean
  readonly details: unknown

  constructor(code: ErrorCode, message: string, options: { cause?: unknown; details?: unknown } = {}) {
    super(message, 'cause' in options ? { cause: options.cause } : undefined)
    this.code = code
    this.retryable = errorTable[code].retryable
    this.details = options.details
  }
}

export const isErrorCode = (code: unknown): code is ErrorCode =>
  typeof code === 'string' && Object.hasOwn(errorTable, code)

/** Returns true for any GlynError, even one from another copy of this package. */
export function isGlynError(error: unknown): error is GlynError {
  return (
    error instanceof Error && error.name === 'GlynError' && isErrorCode((error as { code?: unknown }).code)
  )
}

export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): error is GlynError {
  return isGlynError(error) && codes.includes(error.code)
}

/**
 * Returns true if a command that failed with this error may have taken effect, or still may. The next attempt must then
 * be marked as a retry.
 */
export const mayHaveArrived = (error: unknown): boolean =>
  !hasCode(error, 'NOT_LEADER', 'PEER_UNREACHABLE', 'NODE_NOT_RUNNING')

export const exitCodeOf = (code: ErrorCode): number => errorTable[code].exitCode

export function toErrorBody(error: unknown): ErrorBody {
  if (isGlynError(error)) {
    const { code, message, retryable, details } = error
    return details === undefined ? { code, message, retryable } : { code, message, retryable, details }
  }
  return {
    code: 'INTERNAL',
    message: error instanceof Error ? error.message : String(error),
    retryable: false,
  }
}

/** Rebuilds an error that a peer or server sent. An unknown code becomes INTERNAL and is kept in the message. */
export function fromErrorBody(body: ErrorBody): GlynError {
  if (isErrorCode(body.code)) return new GlynError(body.code, body.message, { details: body.details })
  return new GlynError('INTERNAL', `${body.code}: ${body.message}`, { details: body.details })
}

// Messages include the chain of causes, because `fetch failed` alone does not reveal that the connection was refused.

/** The number of nested causes to include. */
const causesMax = 5

/** Returns the message of any thrown value, without its causes. */
export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

/** Returns the message of any thrown value, with its causes. A GlynError's message is already complete. */
export function fullMessage(error: unknown): string {
  const parts: string[] = []
  let at = error
  for (let depth = 0; depth <= causesMax && at !== undefined && at !== null; depth += 1) {
    const text = ownMessage(at)
    if (text !== '' && !parts.some(part => part.includes(text))) parts.push(text)
    if (!(at instanceof Error) || isGlynError(at)) break
    at = at.cause
  }
  return parts.join(': ')
}

/** A connection attempt to several addresses fails with one error per address and no message of its own. */
function ownMessage(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  if (error.message === '' && error instanceof AggregateError && error.errors.length > 0)
    return error.errors.map(ownMessage).join(', ')
  return error.message === '' ? error.name : error.message
}
