// Hides the details of server-side errors from the holders of restricted tickets. They are end users, and such a message
// may quote SQL, file names or the data of others. They get a request id instead, under which the log has the message.
import type { FastifyRequest } from 'fastify'
import { statusOfError } from '../../api/status-of-error.ts'
import type { Clock } from '../../core/clock.ts'
import { type ErrorBody, isErrorCode, toErrorBody } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { fieldsOf } from '../call-log.ts'
import { restrictedTicketOf } from './ticket-requests.ts'

/** Each line has its own request id, so lines cannot be merged. Those beyond this limit are logged at debug level. */
const linesPerMinuteMax = 60

/** Returns the body that the caller of this request may see. */
export type ErrorBodyFor = (request: FastifyRequest, error: unknown) => ErrorBody

export function createErrorBodyFor(log: Log, clock: Pick<Clock, 'now'>): ErrorBodyFor {
  let minute = { startedMs: Number.NEGATIVE_INFINITY, lines: 0 }

  function logHidden(request: FastifyRequest, { code, message }: ErrorBody): void {
    if (clock.now() - minute.startedMs >= 60_000) minute = { startedMs: clock.now(), lines: 0 }
    minute.lines += 1
    log[minute.lines <= linesPerMinuteMax ? 'warn' : 'debug'](
      { ...fieldsOf(request), code },
      `http: a request with a restricted ticket failed: ${message}`,
    )
  }

  return (request, error) => {
    const body = toErrorBody(error)
    if (!isHidden(body) || restrictedTicketOf(request) === undefined) return body
    logHidden(request, body)
    const { code, retryable } = body
    const advice = retryable ? 'Retry it. If it keeps failing, report' : 'Report'
    // Clients ask another node if a read model is being built.
    const { building } = (code === 'QUERY_LAGGING' ? (body.details ?? {}) : {}) as { building?: unknown }
    return {
      code,
      message: `the request failed on the server. ${advice} the request id ${request.id} to the operator`,
      retryable,
      details: { requestId: request.id, ...(building === undefined ? {} : { building }) },
    }
  }
}

/** The caller needs the message of its own mistake. That of a stopping node is a fixed text. */
const isHidden = ({ code }: ErrorBody): boolean =>
  !isErrorCode(code) || (statusOfError[code] >= 500 && code !== 'SHUTTING_DOWN')
