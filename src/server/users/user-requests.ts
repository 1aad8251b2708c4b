// Admits the requests that carry a JWT, and applies the user's limits to them.
import type { FastifyRequest } from 'fastify'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import type { SignedInUsers, UserSession } from '../../api/users-api.ts'
import { GlynError } from '../../core/errors.ts'
import { findCaller, setCaller } from '../callers.ts'
import { type Pending, whenReady } from '../pending.ts'
import { routeOf } from '../request-route.ts'
import { callerOfSession } from './user-caller.ts'

/** A JWT is JSON in base64url, so it begins with the encoding of `{` and has a dot. */
export const isLikeJwt = (bearer: string | undefined): bearer is string =>
  bearer?.startsWith('e') === true && bearer.includes('.')

const jwtField = Symbol('has a JWT')
type UserRequest = FastifyRequest & { [jwtField]?: true }

/** True even if the JWT could not be verified. */
export const hasJwt = (request: UserRequest): boolean => request[jwtField] === true

/** Verifies the JWT and counts the request. Throws FORBIDDEN for every route that is not marked `isForUsers`. */
export function admitUser(request: UserRequest, jwt: string, users: () => SignedInUsers): Pending<void> {
  request[jwtField] = true
  return whenReady(users().sessionOf(jwt), session => {
    setCaller(request, callerOfSession(session))
    session.current()
    session.countRequest()
    const { key, url, operation } = routeOf(request)
    if (url === undefined) return
    if (operation?.isForUsers !== true)
      throw new GlynError('FORBIDDEN', `${key} is not for signed-in users. It needs an access token`)
    // A batch is limited line by line.
    if (operation.body === undefined || !('lines' in operation.body))
      checkBodySize(request, Number(request.headers['content-length'] ?? 0))
    const query = request.query as { timeoutMs?: unknown }
    const { timeoutMs } = query
    const limited = limitTimeout(session, timeoutMs === undefined ? undefined : Number(timeoutMs))
    if (limited === session.current().limits.timeoutMs) query.timeoutMs = String(limited)
  })
}

/** Throws MESSAGE_TOO_LARGE if the caller is a user. A chunked body has no length until it is read. */
export function checkBodySize(request: FastifyRequest, bytes: number): void {
  const allowed = findCaller(request)?.session?.current().limits.bodyBytes
  if (allowed !== undefined && bytes > allowed)
    throw new GlynError('MESSAGE_TOO_LARGE', `the body has ${bytes} bytes; allowed for a user: ${allowed}`)
}

/** Shortens a timeout, or the default one, to the user's limit. */
export const limitTimeout = (session: UserSession, timeoutMs = callTimeoutMs): number =>
  Math.min(timeoutMs, session.current().limits.timeoutMs)
