// Passes a request to a route of the application: finds its user, applies CORS, and sends the route's response.
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { UserSession } from '../../api/access/users-api.ts'
import { type MatchedRoute, type RouteRequest, routesOf } from '../../api/http/routes-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { checkUserOrigin } from '../access/access.ts'
import { clientOf } from '../access/client-address.ts'
import { unlistedUserOrigin } from '../browsers/cors.ts'
import { bearerOf } from '../browsers/ticket-requests.ts'
import { heldOf } from '../budget/held-request.ts'
import { setLabel } from '../request-route.ts'
import { hasBody } from '../routes/call-routes.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import { cutResponse } from '../streams/client-stream.ts'
import type { ServerUsers } from '../users/server-users.ts'
import { identifyUser, isLikeJwt } from '../users/user-requests.ts'
import { guardStream } from '../users/user-streams.ts'
import { sendResponse } from './send-response.ts'

const hostPattern = /^([\w.-]+|\[[\da-f:.]+\])(:\d+)?$/i

interface Served {
  readonly node: NodeApi
  readonly users: ServerUsers | undefined
  /** Resolves with false if the static folder has nothing for the request. */
  readonly serveFile?: ((reply: FastifyReply, path: string, node: NodeApi) => Promise<boolean>) | undefined
}

/** Resolves with false if no route has this path. */
export async function serveRoute(
  reply: FastifyReply,
  path: string,
  { node, users, serveFile }: Served,
): Promise<boolean> {
  const { request } = reply
  const { id, method, raw } = request
  const routes = routesOf(node)
  const route = routes?.match(method, path)
  if (route === undefined) return false
  // A form is often posted to the path of its page.
  if (!route.hasMethod && (await serveFile?.(reply, path, node))) return true
  setLabel(request, route.pattern)
  if (applyRouteCors(reply, route, users)) return true
  // The route for this method may be in a file that has not loaded, and a 405 would be final.
  if (!route.hasMethod && routes?.hasMissing()) return false
  const { host = 'localhost' } = request.headers
  const { address: clientAddress, scheme } = clientOf(raw)
  const url = `${scheme}://${host}${request.url}`
  if (!hostPattern.test(host) || !URL.canParse(url))
    throw new GlynError('INVALID_ARGUMENT', 'the host header is not valid; allowed: host or host:port')
  const session = users && (await findUser(request, route, users))
  const signal = createCallSignal(reply)
  const isRead = hasBody(raw) && method !== 'GET' && method !== 'HEAD'
  const body = isRead ? bodyOf(raw) : null
  const response = await route.serve({
    id,
    method,
    url,
    // HTTP/2 and a target in absolute form name the host elsewhere.
    headers: [...raw.rawHeaders, 'host', host],
    clientAddress,
    body,
    session,
    signal,
    transfer: heldOf(raw),
  })
  // A cache must not give a user the response for another user, or for a visitor.
  if (users !== undefined) reply.header('vary', 'origin, authorization')
  if (mayBeStored(request, response.headers)) reply.removeHeader('cache-control')
  const headers = reply.getHeaders() as OutgoingHttpHeaders
  for (let index = 0; index < response.headers.length; index += 2) {
    const [name = '', value = ''] = response.headers.slice(index, index + 2)
    const before = name === 'set-cookie' || name === 'vary' ? headers[name] : undefined
    headers[name] = before === undefined ? value : [...[before].flat().map(String), value]
  }
  const isWhole = response.body === null || response.body instanceof Uint8Array
  const guard = session === undefined || isWhole ? undefined : guardResponse(reply, session)
  await sendResponse(reply, { ...response, headers }, { node, signal }).finally(() => guard?.abort())
  return true
}

/** The route's own `cache-control` replaces ours in any case. A route may also recognise its caller by a cookie or a key. */
const mayBeStored = ({ headers }: FastifyRequest, ofRoute: readonly string[]): boolean =>
  (headers.authorization ?? headers.cookie) === undefined ||
  ofRoute.some((name, index) => index % 2 === 0 && name === 'expires')

/** A short body has usually arrived with its headers, and then needs no iterator. On HTTP/2, a reset also sets `complete`. */
function bodyOf(raw: IncomingMessage): RouteRequest['body'] {
  if (raw.httpVersionMajor === 2 || !raw.complete) return raw.iterator({ destroyOnReturn: false })
  return {
    *[Symbol.iterator]() {
      while (raw.readableLength > 0) yield raw.read() as Buffer
    },
  }
}

/** Cuts the response when its user loses access, which also aborts the route's request. Abort the result to stop. */
function guardResponse({ raw }: FastifyReply, session: UserSession): AbortController {
  const done = new AbortController()
  const stream = { signal: done.signal, check: () => void session.current(), onLost: () => cutResponse(raw) }
  // `maxConcurrent` is its limit. The route has run by now, so it is too late to refuse the request.
  guardStream(session, stream, { isCounted: false })
  return done
}

async function findUser(request: FastifyRequest, { access }: MatchedRoute, users: ServerUsers) {
  const jwt = bearerOf(request)
  if (!isLikeJwt(jwt)) return undefined
  try {
    const session = await identifyUser(request, jwt, users.ofNode)
    checkUserOrigin(request, { users })
    return session
  } catch (error) {
    // A webhook may send a JWT of its own. One of ours that has expired is refused, so that the page renews it.
    const isForeign = hasCode(error, 'UNAUTHORIZED') && Object(error.details).reason === 'invalid'
    if (isForeign && access === 'anyone') return undefined
    throw error
  }
}

/**
 * Lets the pages in `origins` of config/users.ts call routes, never with cookies. Returns true if it has answered a preflight
 * request. A route for anyone answers those of other origins itself.
 */
function applyRouteCors(reply: FastifyReply, { access }: MatchedRoute, users?: ServerUsers): boolean {
  const { headers, method } = reply.request
  const { origin, 'access-control-request-method': asked } = headers
  const isPreflight = method === 'OPTIONS' && asked !== undefined
  // A cache must not give a response without CORS headers to a listed origin.
  if (users !== undefined) reply.header('vary', 'origin')
  if (origin === undefined || users?.allowsOrigin(origin) !== true) {
    if (isPreflight && access === 'users') throw unlistedUserOrigin(origin)
    return false
  }
  reply.headers({
    'access-control-allow-origin': origin,
    'access-control-expose-headers': '*',
  })
  if (!isPreflight) return false
  reply.header('access-control-allow-headers', headers['access-control-request-headers'] ?? '')
  void reply
    .code(204)
    .headers({ 'access-control-allow-methods': asked, 'access-control-max-age': 600 })
    .send()
  return true
}
