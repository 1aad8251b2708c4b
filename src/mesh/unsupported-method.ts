// The error for an RPC method that a member does not serve. Callers of every release recognize it by the beginning of
// its message, which is therefore part of the protocol.
import { GlynError } from '../core/errors.ts'

export const unsupportedExplanation =
  '; that member does not serve it: it is still starting, or runs another release'

export const unsupportedMethod = (method: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `rpc method is ${JSON.stringify(method)}${unsupportedExplanation}`)
