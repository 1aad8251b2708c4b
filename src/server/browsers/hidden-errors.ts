// Hides the details of server-side errors from end users, who have a restricted ticket, a JWT or no credentials. Such a message may
// quote SQL, file names or the data of others. They get a request id instead, under which the log has the message.

import type { FastifyRequest } from 'fastify'
import { statusOfError } from '../../api/http/status-of-error.ts'
import type { Clock } from '../../core/clock.ts'
import { type ErrorBody, type ErrorCode, isErrorCode, toErrorBody } from '../../core/errors.ts'
import { concealIdentity } from '../../core/history/history-identity.ts'
import type { Log } from '../../core/log.ts'
import { fieldsOf } from '../call-log.ts'
import { isDisconnect } from '../streams/call-signal.ts'
import { endUserOf } from '../users/user-requests.ts'
import { restrictedTicketOf } from './ticket-requests.ts'

/**
 * Each line has its own request id, so lines cannot be merged. Those beyond this limit are logged at debug level. Each error
 * code has its own count, because any user can cause some of them.
 */
const linesPerMinuteMax = 60

const senders = { user: 'with a JWT', visitor: 'of a visitor', ticket: 'with a restricted ticket' }

/** Returns the body that the caller of this request may see. */
export type ErrorBodyFor = (request: FastifyRequest, error: unknown) => ErrorBody

/** Under `dev`, anyone can sign in as any user, and the developer needs the real error in the page's console. */
export function createErrorBodyFor(log: Log, clock: Pick<Clock, 'now'>, isDev: boolean): ErrorBodyFor {
  let minute = { startedMs: Number.NEGATIVE_INFINITY, lines: new Map<string, number>() }

  function logHidden(request: FastifyRequest, { code, message }: ErrorBody): void {
    if (clock.now() - minute.startedMs >= 60_000) minute = { startedMs: clock.now(), lines: new Map() }
    const lines = (minute.lines.get(code) ?? 0) + 1
    minute.lines.set(code, lines)
    log[lines <= linesPerMinuteMax ? 'warn' : 'debug'](
      { ...fieldsOf(request), code },
      `http: a request ${senders[endUserOf(request) ?? 'ticket']} failed: ${message}`,
    )
  }

  return (request, error) => {
    const body = toErrorBody(error)
    if (body.code === 'HISTORY_TRUNCATED' && restrictedTicketOf(request) !== undefined)
      return JSON.parse(concealIdentity(JSON.stringify(body))) as ErrorBody
    const hasRules = endUserOf(request) !== undefined
    if (hasRules ? isShownToUsers(body) : !isHidden(body) || restrictedTicketOf(request) === undefined)
      return body
    if (!isDisconnect(request, error)) logHidden(request, body)
    const { code, retryable } = body
    const forUser = hasRules ? textsForUsers[code] : undefined
    const advice = retryable ? 'Retry it. If it keeps failing, report' : 'Report'
    // Clients ask another node if a read model is being built.
    const { building } = (code === 'QUERY_LAGGING' ? (body.details ?? {}) : {}) as { building?: unknown }
    // They read an aggregate again if a regrouping has left their position behind.
    const isBehind = code === 'HISTORY_TRUNCATED' && Object(body.details).isBehind === true
    const text =
      forUser ?? `the request failed on the server. ${advice} the request id ${request.id} to the operator`
    return {
      code,
      message: isDev && hasRules ? `${text}. Only dev shows the cause: ${body.message}` : text,
      retryable,
      details: {
        requestId: request.id,
        ...(building === undefined ? {} : { building }),
        ...(isBehind && { isBehind }),
      },
    }
  }
}

/** The caller needs the message of its own mistake. That of a stopping node is a fixed text. */
const isHidden = ({ code }: ErrorBody): boolean =>
  !isErrorCode(code) || (statusOfError[code] >= 500 && code !== 'SHUTTING_DOWN')

/** These errors describe only the request. Any other may name aggregates, queries or files that were not granted. */
const codesForUsers: readonly string[] = [
  'INVALID_ARGUMENT',
  'NON_POSITIVE_ARGUMENT',
  'INVALID_COMMAND',
  'ENTITY_NOT_FOUND',
  'SEQUENCE_CONFLICT',
  'MESSAGE_TOO_LARGE',
  'UNAUTHORIZED',
  'FORBIDDEN',
  'SHUTTING_DOWN',
] satisfies readonly ErrorCode[]

/** Only the user's own limits have `details.limit`, and only the user's own JWT can have an unknown key. */
const isShownToUsers = ({ code, details }: ErrorBody): boolean =>
  codesForUsers.includes(code) ||
  (code === 'OVERLOADED' && 'limit' in Object(details)) ||
  (code === 'UNAVAILABLE' && Object(details).reason === 'unknown-key')

const textsForUsers: Readonly<Record<string, string>> = {
  AGGREGATE_ENDED: 'the aggregate, or another one that the command changes, has ended or was deleted',
  HISTORY_TRUNCATED: 'the position is from before a restore or a regrouping. Read again without it',
  OUTCOME_REMOVED: 'the command was already accepted, and its events have since been removed',
  COMMAND_ID_REUSED:
    'the command id was already used for another command or other data, so this one was not executed',
  SUBJECT_FORGOTTEN: 'the command concerns a person whose data was erased',
} satisfies Partial<Record<ErrorCode, string>>
