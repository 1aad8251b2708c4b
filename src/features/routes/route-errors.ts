// The responses that the node gives in place of a route. They have the form of the API's errors.
import type { RouteRequest, RouteResponse } from '../../api/http/routes-api.ts'
import { statusOfError } from '../../api/http/status-of-error.ts'
import { errorTable, GlynError, isErrorCode, toErrorBody } from '../../core/errors.ts'
import { encodeJson } from '../../core/json/json.ts'

/** No client receives it. nginx logs a disconnect under the same status. */
export const disconnected: RouteResponse = { status: 499, headers: [], body: null }

/** Shows the error's message, so it must describe only the request. */
export function errorResponse(
  error: GlynError,
  { id }: Pick<RouteRequest, 'id'>,
  status = statusOfError[error.code],
): RouteResponse {
  const headers = ['content-type', 'application/json', 'cache-control', 'no-store']
  if (status === 429 || status === 503) headers.push('retry-after', '1')
  if (status === 401) headers.push('www-authenticate', 'Bearer realm="glyn-node"')
  return {
    status,
    headers,
    body: encodeJson({ error: { ...toErrorBody(error), details: { requestId: id } } }),
  }
}

/** Answers for a route that has thrown an error with this code. The visitor learns only whether to sign in or to retry. */
export function failureResponse(
  code: string,
  request: Pick<RouteRequest, 'id'>,
  status?: number,
): RouteResponse {
  const isRetryable = isErrorCode(code) && errorTable[code].retryable
  const shown = isRefusal(code) || code === 'TIMEOUT' ? code : isRetryable ? 'UNAVAILABLE' : 'INTERNAL'
  const what = isRefusal(code) ? 'was refused' : 'failed on the server'
  const error = new GlynError(
    shown,
    `the request ${what}. The operator can look up the request id ${request.id}`,
  )
  return errorResponse(error, request, status ?? (isRetryable ? 503 : undefined))
}

export const isRefusal = (code: string): code is 'UNAUTHORIZED' | 'FORBIDDEN' =>
  code === 'UNAUTHORIZED' || code === 'FORBIDDEN'
