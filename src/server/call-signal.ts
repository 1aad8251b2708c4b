// Aborts a call when its caller disconnects or loses access.
import type { FastifyReply } from 'fastify'
import { GlynError } from '../core/errors.ts'
import { callerOf } from './callers.ts'
import { onSocketClose } from './on-socket-close.ts'

/** The longest time that a stream continues after its token is revoked or expires. */
const checkTokenMs = 1000

/**
 * Returns a signal that aborts if the connection closes before the response is complete, or the caller's token becomes
 * invalid.
 */
export function createCallSignal(reply: FastifyReply): AbortSignal {
  const gone = new AbortController()
  const { raw } = reply
  const caller = callerOf(reply.request)
  const checkToken = (): void => {
    try {
      caller.checkToken()
    } catch (error) {
      gone.abort(error)
    }
  }
  // A user's calls are short, and a command that may have run must not report UNAUTHORIZED. Streams use `guardStream`.
  const mayLoseAccess = (caller.name !== null || caller.isRestricted === true) && caller.session === undefined
  const watch = mayLoseAccess ? setInterval(checkToken, checkTokenMs).unref() : undefined
  const onClose = (): void => {
    clearInterval(watch)
    if (!raw.writableFinished) gone.abort(new GlynError('UNAVAILABLE', 'the caller disconnected'))
  }
  // The caller may have disconnected while the request waited for its turn or for its access check.
  if (raw.closed) onClose()
  else raw.on('close', onClose)
  // A pipelined response has no socket until its turn comes.
  if (raw.socket === null && !raw.closed) raw.on('close', onSocketClose(raw.req.socket, onClose))
  return gone.signal
}
