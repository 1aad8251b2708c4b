// Bounds what it costs to parse the input of a user or a visitor, by limiting its bytes per second.
import type { FastifyRequest } from 'fastify'
import { type EndUserSession, smallInputBytes } from '../../api/access/users-api.ts'
import { GlynError } from '../../core/errors.ts'
import { pause, realTimers } from '../../time/waiting.ts'
import { findCaller } from '../access/callers.ts'
import { routeOf } from '../request-route.ts'

/** Admits a URL or a body. Throws OVERLOADED while earlier ones exceed the user's rate. */
export function admitBytes(request: FastifyRequest, bytes: number): void {
  const session = findCaller(request)?.session
  if (session === undefined || bytes <= smallInputBytes) return
  const retryAfterMs = session.charge('bytes', 0)
  if (retryAfterMs > 0)
    throw new GlynError(
      'OVERLOADED',
      `a ${session.type} may send ${session.current().limits.bytesPerSecond} bytes per second. Retry in ${retryAfterMs} ms`,
      { details: { limit: 'bytesPerSecond', retryAfterMs } },
    )
  session.charge('bytes', bytes)
}

/** Admits the URL, and the headers that the route parses. */
export function admitParameters(request: FastifyRequest): void {
  let bytes = request.url.length
  for (const { name, in: location } of routeOf(request).operation?.parameters ?? [])
    if (location === 'header') bytes += request.headers[name.toLowerCase()]?.length ?? 0
  admitBytes(request, bytes)
}

/** A batch has no end, so it is read more slowly instead of being refused. */
export async function* paced(
  body: AsyncIterable<Uint8Array>,
  session: EndUserSession,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of body) {
    const waitMs = session.charge('bytes', chunk.length)
    if (waitMs > 0) await pause(realTimers, waitMs, signal)
    yield chunk
  }
}
