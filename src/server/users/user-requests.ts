// Admits the requests of users and visitors, and applies their limits to them.

import { type Readable, Transform } from 'node:stream'
import type { FastifyRequest } from 'fastify'
import type { EndUserSession, SignedInUsers, TurnWait, UserSession } from '../../api/access/users-api.ts'
import { callTimeoutMs } from '../../api/glyn-node.ts'
import { addressGroupOf } from '../../core/access/address-group.ts'
import { GlynError } from '../../core/errors.ts'
import { type Caller, findCaller, setCaller } from '../access/callers.ts'
import { clientOf } from '../access/client-address.ts'
import { type Pending, whenReady } from '../access/pending.ts'
import { routeOf } from '../request-route.ts'
import { callerOfSession, createCaller, notGranted } from './user-caller.ts'
import { admitParameters } from './user-input.ts'

/** A JWT is JSON in base64url, so it begins with the encoding of `{` and has a dot. */
export const isLikeJwt = (bearer: string | undefined): bearer is string =>
  bearer?.startsWith('e') === true && bearer.includes('.')

const endUserField = Symbol('end user')
type UserRequest = FastifyRequest & { [endUserField]?: EndUserSession['type'] }

/** Returns whether a user or a visitor has sent the request, even if it was refused before it had a session. */
export const endUserOf = (request: UserRequest): EndUserSession['type'] | undefined => request[endUserField]

/** Verifies the JWT, makes its user the caller, and counts the request. */
export function identifyUser(
  request: UserRequest,
  jwt: string,
  users: () => SignedInUsers,
): Pending<UserSession> {
  request[endUserField] = 'user'
  return whenReady(users().sessionOf(jwt), session => {
    setCaller(request, callerOfSession(session))
    session.current()
    session.countRequest()
    return session
  })
}

/** Like {@link identifyUser}, for the API. Throws FORBIDDEN for every route that is not marked `isForUsers`. */
export function admitUser(request: FastifyRequest, jwt: string, users: () => SignedInUsers): Pending<void> {
  return whenReady(identifyUser(request, jwt, users), session => {
    const { key, url, operation } = routeOf(request)
    if (url === undefined) return
    if (operation?.isForUsers !== true)
      throw new GlynError('FORBIDDEN', `${key} is not for signed-in users. It needs an access token`)
    limitParameters(request, session)
  })
}

/**
 * Makes a visitor the caller of a request without credentials, and counts the request. Only the public listener calls it. Throws
 * UNAUTHORIZED for every route that is not marked `isForVisitors`.
 */
export function admitVisitor(request: UserRequest, users: () => SignedInUsers): void {
  request[endUserField] = 'visitor'
  const { key, operation } = routeOf(request)
  const address = addressGroupOf(clientOf(request.raw).address ?? '')
  const session = operation?.isForVisitors === true ? users().visitorAt(address) : undefined
  if (session === undefined) throw notGranted({ type: 'visitor' }, `call ${key}`)
  setCaller(request, createCaller(session))
  session.countRequest()
  limitParameters(request, session)
}

function limitParameters(request: FastifyRequest, session: EndUserSession): void {
  admitParameters(request)
  const query = request.query as { timeoutMs?: unknown }
  const { timeoutMs } = query
  const limited = limitTimeout(session, timeoutMs === undefined ? undefined : Number(timeoutMs))
  if (limited === session.current().limits.timeoutMs) query.timeoutMs = String(limited)
}

/**
 * Returns the stream from which the body is parsed. A user's body fails as soon as it is too large, or if it does not
 * arrive in time. A batch is limited line by line instead.
 */
export function limitBody(request: FastifyRequest, payload: Readable): Readable {
  const limits = findCaller(request)?.session?.current().limits
  const body = routeOf(request).operation?.body
  if (limits === undefined || (body !== undefined && 'lines' in body)) return payload
  const tooLarge = (): GlynError =>
    new GlynError(
      'MESSAGE_TOO_LARGE',
      `the body is too large; allowed for a ${endUserOf(request)}: ${limits.bodyBytes} bytes`,
    )
  const { 'content-length': length = 0, 'transfer-encoding': encoding } = request.headers
  if (Number(length) > limits.bodyBytes) throw tooLarge()
  if (encoding === undefined && (Number(length) === 0 || request.raw.complete)) return payload
  let bytes = 0
  const counted = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      bytes += chunk.length
      done(bytes > limits.bodyBytes ? tooLarge() : null, chunk)
    },
  })
  const late = (): void =>
    void counted.destroy(new GlynError('TIMEOUT', `the body did not arrive within ${limits.timeoutMs} ms`))
  const timer = setTimeout(late, limits.timeoutMs).unref()
  // The parser reports the error. A route without a parser has none to listen for it.
  counted.on('error', () => {}).once('close', () => clearTimeout(timer))
  return payload.once('error', error => counted.destroy(error)).pipe(counted)
}

/** Shortens a timeout, or the default one, to the user's limit. */
export const limitTimeout = (session: EndUserSession, timeoutMs = callTimeoutMs): number =>
  Math.min(timeoutMs, session.current().limits.timeoutMs)

/**
 * Runs a question or a load, and for a user waits for its turn. That user's read then keeps its place even if the caller
 * disconnects, because the query's thread or another node may still be working on it. `checkAgain` runs before the
 * user gets the result, because a member may have been removed during the wait. `query` names the query of a question.
 */
export function readInTurn<Options extends Partial<TurnWait> & { readonly written?: string }, Result>(
  { session }: Caller,
  options: Options,
  checkAgain: () => Pending<void>,
  read: (options: Omit<Options, 'signal'>) => Promise<Result>,
  query?: string,
): Promise<Result> {
  if (session === undefined) return read(options)
  const { signal, ...others } = options
  const after = options.after || options.written
  const wait = { timeoutMs: limitTimeout(session, options.timeoutMs), signal, query, after }
  return session.inTurn(wait, async timeoutMs => {
    const result = await read({ ...others, timeoutMs })
    await checkAgain()
    return result
  })
}
