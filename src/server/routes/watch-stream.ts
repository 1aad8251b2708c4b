// What the two routes of live queries share.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { streamHeartbeatMs } from '../../api/http/media-types.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { createReadinessCheck } from '../../api/streams/readiness-check.ts'
import type { AnswerSharing } from '../../api/streams/shared-answers.ts'
import type { JsonUpdate } from '../../api/streams/watch-api.ts'
import type { Cancel } from '../../core/clock.ts'
import { type ErrorBody, isGlynError } from '../../core/errors.ts'
import type { Pending } from '../access/pending.ts'
import type { ServerContext } from '../server-context.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import { type ClientStream, type ShortMessage, toShortMessage } from '../streams/client-stream.ts'
import { streamTurns } from '../streams/stream-turns.ts'

/** A shorter answer is copied into its message, because one write is cheaper than three. */
const sharedLengthMin = 4096

/** The text of an event before and after its answer. `watch` is the index of the watch in its request. */
export type Frame = (update: JsonUpdate, answers: AnswerSharing, watch: number) => readonly [string, string]

/** The latest short events, newest first. A few are enough, because the watchers of one answer get their turns in a row. */
let recent: readonly { update: JsonUpdate; frame: Frame; watch: number; message: ShortMessage }[] = []
const recentMax = 8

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

export function writeAnswer(
  response: ClientStream,
  frame: Frame,
  update: JsonUpdate,
  answers: AnswerSharing,
  watch = 0,
): void {
  const { json, token, history, isReset } = update
  for (const known of recent) {
    const { update: other } = known
    if (known.frame !== frame || known.watch !== watch || other.json !== json || other.token !== token)
      continue
    if (other.history !== history || other.isReset !== isReset) continue
    response.writeShort(known.message)
    return
  }
  const [before, after] = frame(update, answers, watch)
  if (json.length < sharedLengthMin) {
    const message = toShortMessage(before + json + after)
    recent = [{ update, frame, watch, message }, ...recent.slice(0, recentMax - 1)]
    response.writeShort(message)
  } else for (const part of [before, answers.share(json).bytes(), after]) response.write(part)
}

/** Returns what the caller may see of the error that has ended a watch. */
export function describeFailure(request: FastifyRequest, context: ServerContext, error: unknown): ErrorBody {
  if (!isGlynError(error)) context.log.warn({ err: error }, 'a live query failed')
  return context.errorBodyFor(request, error)
}
