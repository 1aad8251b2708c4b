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
import type { ServerContext } from './server-context.ts'
import { streamTurns } from './stream-turns.ts'

/** A shorter answer is copied into its message, because one write is cheaper than three. */
const sharedLengthMin = 4096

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

/** `before` and `after` are the rest of the event. */
export function writeAnswer(
  response: ClientStream,
  answers: AnswerSharing,
  { before, json, after }: { readonly before: string; readonly json: string; readonly after: string },
): void {
  const parts =
    json.length < sharedLengthMin ? [before + json + after] : [before, answers.share(json).bytes(), after]
  for (const part of parts) response.write(part)
}

/** Returns what the caller may see of the error that has ended a watch. */
export function describeFailure(request: FastifyRequest, context: ServerContext, error: unknown): ErrorBody {
  if (!isGlynError(error)) context.log.warn({ err: error }, 'a live query failed')
  return context.errorBodyFor(request, error)
}
