// Defines every error code, whether a retry can help, and the CLI's exit code.

interface ErrorKind {
  readonly retryable: boolean
  readonly exitCode: 1 | 2 | 4 | 5 | 6
  /** What the code means, for the documentation. */
  readonly summary: string
}

const kind = (retryable: boolean, exitCode: ErrorKind['exitCode'], summary: string): ErrorKind => ({
  retryable,
  exitCode,
  summary,
})

export const errorTable = {
  INVALID_ARGUMENT: kind(false, 2, 'An argument has a value that is not allowed.'),
  INVALID_CONFIGURATION: kind(false, 2, 'A setting has a value that is not allowed.'),
  NON_POSITIVE_ARGUMENT: kind(false, 2, 'A number that must be positive is not.'),
  UNKNOWN_AGGREGATE_TYPE: kind(false, 2, 'No aggregate of this type is loaded.'),
  UNKNOWN_COMMAND: kind(false, 2, 'The aggregate has no command of this name.'),
  INVALID_COMMAND: kind(false, 2, 'The data of the command does not fit its schema.'),
  UNKNOWN_QUERY: kind(false, 2, 'No query of this name is loaded.'),
  UNKNOWN_QUESTION: kind(false, 2, 'The query has no question of this name.'),
  ENTITY_NOT_FOUND: kind(false, 5, 'The aggregate, or the thing asked for, does not exist.'),
  UNAVAILABLE: kind(
    true,
    4,
    'No majority, or no shared store, could be reached in time. Retry with the same command id and `retry`.',
  ),
  TIMEOUT: kind(true, 4, 'The deadline passed. Retry with the same command id and `retry`.'),
  ACTOR_TIMEOUT: kind(true, 4, 'No longer sent; kept for programs that know it. TIMEOUT has its place.'),
  OVERLOADED: kind(true, 4, 'A queue is full. Retry later with the same command id and `retry`.'),
  NOT_LEADER: kind(true, 4, 'This node does not lead the partition.'),
  OUTCOME_UNKNOWN: kind(
    true,
    4,
    'Leadership was lost before the commit was known. Retry with the same command id and `retry`.',
  ),
  PEER_UNREACHABLE: kind(true, 4, 'The peer is not connected.'),
  SHUTTING_DOWN: kind(true, 4, 'The node is stopping.'),
  NODE_NOT_RUNNING: kind(true, 4, 'No node answers at this address.'),
  UNAUTHORIZED: kind(
    false,
    2,
    'The HTTP API wants a token, and the call has none, or one that is not valid.',
  ),
  FORBIDDEN: kind(false, 2, 'The token has no right to this, or the caller is a page of another site.'),
  CLUSTER_MISMATCH: kind(false, 1, 'Two clusters met, or the settings of the cluster are others.'),
  MEMBER_REMOVED: kind(false, 1, 'This identity was removed from the cluster, for ever.'),
  ALREADY_RUNNING: kind(false, 1, 'Another process uses this data directory.'),
  INSECURE_LISTEN: kind(false, 2, 'Listening beyond loopback needs a mesh secret, and HTTP a token.'),
  EVENT_STORE_ERROR: kind(false, 6, 'The store failed.'),
  STORE_FORMAT: kind(false, 1, 'The database has a format that this version cannot read.'),
  STORE_READ_ONLY: kind(false, 6, 'The database cannot be written.'),
  STORE_FULL: kind(false, 6, 'The disk is full.'),
  STORE_CORRUPT: kind(false, 6, 'The database is damaged.'),
  HISTORY_TRUNCATED: kind(
    false,
    6,
    'Events that were read before are gone: the shared store lost them, or the cluster was restored.',
  ),
  STORE_OUTDATED: kind(false, 1, 'The data directory is an older copy of what it was.'),
  SEQUENCE_CONFLICT: kind(
    false,
    1,
    'The aggregate or its group has changed since it was read, or has other events there.',
  ),
  AGGREGATE_ENDED: kind(
    false,
    1,
    'The aggregate was deleted, or has ended: it takes no more commands. Use a new id.',
  ),
  OUTCOME_REMOVED: kind(
    false,
    1,
    'This command was accepted before, and what it led to is removed. Nothing has happened now.',
  ),
  FILE_DAMAGED: kind(false, 1, 'An export or a backup is damaged or cut off.'),
  IDENTITY_MISMATCH: kind(false, 1, 'The identity key and the database do not belong together.'),
  TRANSACTION_FAILED: kind(false, 1, 'A transaction of the store failed.'),
  TRANSACTION_ROLLED_BACK: kind(false, 1, 'A transaction of the store was rolled back.'),
  PLUGIN_FAILED: kind(false, 1, 'A file of the config directory failed.'),
  QUERY_FAILED: kind(false, 1, 'The query stopped, or its question threw.'),
  QUERY_LAGGING: kind(
    true,
    4,
    'The read model is still being built, or the query or the order of events has not reached the position of `after` within the deadline.',
  ),
  AGGREGATE_FAILED: kind(false, 1, 'The code of the aggregate threw.'),
  AGGREGATE_QUARANTINED: kind(
    false,
    1,
    'The history of this aggregate does not fit its file: an unknown event or version, or code that throws.',
  ),
  SUBJECT_FORGOTTEN: kind(false, 1, 'The subject was forgotten: nothing is stored for it any more.'),
  KEY_UNAVAILABLE: kind(true, 4, 'The key of an event is not here, and no member that was asked has it.'),
  EVENT_UNREADABLE: kind(false, 6, 'Encrypted data do not fit their key: they were changed or moved.'),
  LEASE_ENDED: kind(
    false,
    1,
    'The time for handling these events is over. They are handed out again, maybe to another program.',
  ),
  MESSAGE_TOO_LARGE: kind(false, 2, 'A command or its events exceed the size limit.'),
  INTERNAL: kind(false, 1, 'A mistake of ours. Please report it.'),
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
