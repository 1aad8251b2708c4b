// The error for an RPC method that a member does not serve.
import { GlynError, hasCode } from '../core/errors.ts'

export const unsupportedMethod = (method: string): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `rpc method is ${JSON.stringify(method)}; that member does not serve it: it is still starting, or runs another release`,
    { details: { unsupportedMethod: method } },
  )

/** Whether a member does not serve this RPC method. */
export const isUnsupportedMethod = (error: unknown, method: string): boolean =>
  hasCode(error, 'INVALID_ARGUMENT') && Object(error.details).unsupportedMethod === method
