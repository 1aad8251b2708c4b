// Ends a user's stream when the JWT expires or the rules no longer allow it, even if the stream is idle.
import type { FastifyReply } from 'fastify'
import type { EndUserSession } from '../../api/access/users-api.ts'
import { callerOf } from '../access/callers.ts'
import type { Pending } from '../access/pending.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import { streamTurns } from '../streams/stream-turns.ts'

/** The longest time that an idle stream stays open without permission. Each message is checked too. */
const checkIntervalMs = 500
/** A check costs a tenth of an update. */
const checkWeight = 0.1

/**
 * Counts a stream against the user's limit until `signal` aborts, and calls `onLost` once `check` throws. Throws
 * OVERLOADED. A stream that has a limit of its own passes `isCounted: false`.
 */
export function guardStream(
  session: EndUserSession,
  stream: { readonly signal: AbortSignal; check(): Pending<void>; onLost(error: unknown): void },
  { isCounted = true }: { readonly isCounted?: boolean } = {},
): void {
  if (stream.signal.aborted) return
  const release = isCounted ? session.countStream() : undefined
  let hasEnded = false
  async function check(): Promise<void> {
    if (hasEnded) return
    try {
      await stream.check()
      if (!hasEnded) timer.refresh()
    } catch (error) {
      stream.onLost(error)
    }
  }
  const timer = setTimeout(() => streamTurns.add(check, checkWeight), checkIntervalMs).unref()
  const end = (): void => {
    hasEnded = true
    clearTimeout(timer)
    release?.()
  }
  stream.signal.addEventListener('abort', end, { once: true })
}

/** Like `createCallSignal`, for a response that is one stream. For a user, it also aborts once `check` throws. */
export function createStreamSignal(reply: FastifyReply, check: () => Pending<void>): AbortSignal {
  const call = createCallSignal(reply)
  const { session } = callerOf(reply.request)
  if (session === undefined) return call
  const stop = new AbortController()
  if (call.aborted) return call
  call.addEventListener('abort', () => stop.abort(call.reason))
  reply.raw.once('close', () => streamTurns.add(() => stop.abort()))
  guardStream(session, { signal: stop.signal, check, onLost: error => stop.abort(error) })
  return stop.signal
}
