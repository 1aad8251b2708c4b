// What the two routes of live queries share.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { streamHeartbeatMs } from '../api/media-types.ts'
import type { NodeApi } from '../api/node-api.ts'
import { createReadinessCheck } from '../api/readiness-check.ts'
import type { AnswerSharing } from '../api/shared-answers.ts'
import type { Cancel } from '../core/clock.ts'
import { type ErrorBody, isGlynError } from '../core/errors.ts'
import { createCallSignal } from './call-signal.ts'
import type { ClientStream } from './client-stream.ts'
import type { Pending } from './pending.ts'
import type { ServerContext } from './server-context.ts'
import { streamTurns } from './stream-turns.ts'

/** A shorter answer is copied into its message, because one write is cheaper than three. */
const sharedLengthMin = 4096

/** The latest short messages, by the text before their answer. The watchers of one answer get their turns in a row. */
const recentMessages = new Map<string, { readonly json: string; readonly bytes: Uint8Array }>()
const recentMessagesMax = 32

export interface RunningWatches {
  /** `stop` aborts when the caller disconnects or loses access, when the server closes, and after `serve` has ended. */
  run<Result>(reply: FastifyReply, serve: (stop: AbortController) => Promise<Result>): Promise<Result>
}

export function createRunningWatches(closing: AbortSignal): RunningWatches {
  // The server keeps its own list, because each watch would otherwise add a listener to `closing`.
  const running = new Set<AbortController>()
  closing.addEventListener('abort', () => {
    for (const stop of running) stop.abort(closing.reason)
  })
  return {
    async run(reply, serve) {
      closing.throwIfAborted()
      const stop = new AbortController()
      const call = createCallSignal(reply)
      call.throwIfAborted()
      call.addEventListener('abort', () => stop.abort(call.reason))
      running.add(stop)
      try {
        return await serve(stop)
      } finally {
        running.delete(stop)
        stop.abort()
      }
    },
  }
}

/** Sends heartbeats, and stops the stream if the node is no longer ready. */
export function keepAlive(response: ClientStream, node: NodeApi, stop: AbortController): Cancel {
  const checkReadiness = createReadinessCheck(node)
  function beat(): void {
    try {
      checkReadiness()
      if (response.isFlushed) response.write(':\n\n')
    } catch (error) {
      stop.abort(error)
    }
  }
  const heartbeat = setInterval(() => streamTurns.add(beat), streamHeartbeatMs)
  return () => clearInterval(heartbeat)
}

export const roomIn = (response: ClientStream, signal: AbortSignal): Pending<void> =>
  response.isFlushed ? undefined : response.flushed(signal)

/** `before` and `after` are the rest of the event. `before` must determine `after`. */
export function writeAnswer(
  response: ClientStream,
  answers: AnswerSharing,
  { before, json, after }: { readonly before: string; readonly json: string; readonly after: string },
): void {
  if (json.length >= sharedLengthMin) {
    for (const part of [before, answers.share(json).bytes(), after]) response.write(part)
    return
  }
  let message = recentMessages.get(before)
  if (message?.json !== json) {
    if (recentMessages.size === recentMessagesMax) recentMessages.clear()
    message = { json, bytes: Buffer.from(before + json + after) }
    recentMessages.set(before, message)
  }
  // TLS copies a short message whole, so each stream is charged for a view of its own.
  response.write(message.bytes.subarray())
}

/** Returns what the caller may see of the error that has ended a watch. */
export function describeFailure(request: FastifyRequest, context: ServerContext, error: unknown): ErrorBody {
  if (!isGlynError(error)) context.log.warn({ err: error }, 'a live query failed')
  return context.errorBodyFor(request, error)
}
