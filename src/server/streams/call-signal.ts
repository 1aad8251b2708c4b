// Aborts a call when its caller disconnects or loses access.

import type { FastifyReply, FastifyRequest } from 'fastify'
import { GlynError } from '../../core/errors.ts'
import { chainOf } from '../../core/failures/faults.ts'
import { findCaller } from '../access/callers.ts'
import { onSocketClose } from './on-socket-close.ts'
import { streamTurns } from './stream-turns.ts'

/** The longest time that a stream continues after its token is revoked or expires. */
const checkTokenMs = 1000

class Disconnected extends GlynError {
  constructor() {
    super('UNAVAILABLE', 'the caller disconnected')
  }
}

/** Whether the error says only that the caller has left, either after its request or in the middle of the body. */
export const isDisconnect = ({ raw }: FastifyRequest, error: unknown): boolean =>
  error instanceof Error &&
  (chainOf(error).some(one => one instanceof Disconnected) ||
    (raw.errored !== null && [error, error.cause].includes(raw.errored)))

/**
 * Returns a signal that aborts if the connection closes before the response is complete, or the caller's token becomes
 * invalid.
 */
export function createCallSignal(reply: FastifyReply): AbortSignal {
  const gone = new AbortController()
  const { raw } = reply
  const caller = findCaller(reply.request)
  const checkToken = (): void => {
    try {
      caller?.checkToken()
    } catch (error) {
      gone.abort(error)
    }
  }
  // A user's calls are short, and a command that may have run must not report UNAUTHORIZED. Streams use `guardStream`.
  const mayLoseAccess =
    caller !== undefined &&
    (caller.name !== null || caller.isRestricted === true) &&
    caller.session === undefined
  const watch = mayLoseAccess ? setInterval(checkToken, checkTokenMs).unref() : undefined
  const onClose = (): void => {
    clearInterval(watch)
    if (raw.writableFinished) return
    const abort = (): void => gone.abort(new Disconnected())
    // Ending a stream costs more than an update, and a proxy that restarts ends all of them at once.
    if (raw.headersSent) streamTurns.add(abort)
    else abort()
  }
  // The caller may have disconnected while the request waited for its turn or for its access check.
  if (raw.closed) onClose()
  else raw.on('close', onClose)
  // A pipelined response has no socket until its turn comes.
  if (raw.socket === null && !raw.closed) raw.on('close', onSocketClose(raw.req.socket, onClose))
  return gone.signal
}
