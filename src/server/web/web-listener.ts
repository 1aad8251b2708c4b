// The public listener: health probes, the API of users and visitors, the application's routes and its static files. It has no
// access to tokens or tickets, so it cannot accept one.
import type { RequestListener } from 'node:http'
import { resolve } from 'node:path'
import type { SecureContextOptions } from 'node:tls'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { routesOf } from '../../api/http/routes-api.ts'
import { GlynError, hasCode, toErrorBody } from '../../core/errors.ts'
import { checkUserOrigin, isProbe, refuseBasicPassword } from '../access/access.ts'
import { type Pending, whenReady } from '../access/pending.ts'
import { bearerOf, restrictedTicketOf } from '../browsers/ticket-requests.ts'
import { addRoutesForUsers, createApp } from '../create-app.ts'
import { keepAliveMsDefault } from '../http-limits.ts'
import { routeOf } from '../request-route.ts'
import type { ServerContext } from '../server-context.ts'
import type { TlsFiles } from '../tls-files.ts'
import type { ServerUsers } from '../users/server-users.ts'
import { admitUser, admitVisitor, endUserOf, isLikeJwt } from '../users/user-requests.ts'
import { serveRoute } from './serve-route.ts'
import { createWebServer } from './web-server.ts'

export interface WebListener {
  readonly host: string
  readonly port: number
  readonly tls?: TlsFiles
  readonly static?: string
  /** What the static folder must not hold, by description. */
  readonly privatePaths?: Readonly<Record<string, string | null | undefined>>
  readonly trustedProxies?: readonly string[]
  readonly accessLog?: boolean
  readonly keepAliveMs?: number
}

/** Throws INVALID_CONFIGURATION for a static folder that must not be served. */
export async function createWebApp(
  ofApi: ServerContext,
  { static: folder, privatePaths = {}, accessLog = false, keepAliveMs = keepAliveMsDefault }: WebListener,
  { users, tls }: { readonly users: ServerUsers | undefined; readonly tls: SecureContextOptions | undefined },
): Promise<FastifyInstance> {
  const context = forVisitors(ofApi)
  const files = folder === undefined ? undefined : { folder: resolve(folder), privatePaths, log: context.log }
  const serveFile = files && (await (await import('./static-files.ts')).createStaticFiles(files))

  async function serveApplication(reply: FastifyReply, path: string): Promise<void> {
    const node = context.node()
    if (await serveRoute(reply, path, { node, users, serveFile })) return
    if (await serveFile?.(reply, path, node)) return
    // The sender of a webhook retries after 503, but gives up after 404.
    if (routesOf(node)?.hasMissing() === true)
      throw new GlynError(
        'UNAVAILABLE',
        'this node does not serve all of its routes at the moment. Retry later',
      )
    await notFound(reply, 'there is no route or file at this path')
  }

  function divert(reply: FastifyReply): Promise<void> | undefined {
    const { request } = reply
    const [path = ''] = request.url.split('?', 1)
    if (request.is404 && !/^\/v1(\/|$)/.test(path)) return serveApplication(reply, path)
    if (isProbe(request) || routeOf(request).operation?.isForUsers === true) return undefined
    const served = users === undefined ? '/v1 only with --users' : 'only the operations of signed-in users'
    return notFound(reply, `the public listener serves ${served}. The whole API is at the address of --http`)
  }

  function authenticate(request: FastifyRequest): Pending<void> {
    if (isProbe(request)) return
    // A request whose credentials are not accepted is refused, and never served as a visitor's.
    const hasCredentials =
      request.headers.authorization !== undefined || restrictedTicketOf(request) !== undefined
    if (users !== undefined && !hasCredentials) {
      admitVisitor(request, users.ofNode)
      return checkUserOrigin(request, { users })
    }
    refuseBasicPassword(request)
    const bearer = bearerOf(request)
    if (users === undefined || !isLikeJwt(bearer))
      throw new GlynError(
        'UNAUTHORIZED',
        'the public listener accepts only the JWT of a signed-in user, as authorization: Bearer <JWT>. Send access tokens and tickets to the address of --http',
      )
    return whenReady(admitUser(request, bearer, users.ofNode), () => checkUserOrigin(request, { users }))
  }

  const server = { serverFactory: (handle: RequestListener) => createWebServer(handle, keepAliveMs, tls) }
  const access = { isTcp: true, ticketOrigins: [], users, servesVisitors: true, authenticate, divert }
  const app = createApp(context, { ...access, server, isLogged: accessLog })
  app.get('/healthz', () => ({ status: 'ok' }))
  app.get('/readyz', () => {
    if (!context.closing.aborted && context.node().readiness().reason === null) return { status: 'ready' }
    throw new GlynError('UNAVAILABLE', 'this node is not ready')
  })
  if (users !== undefined) addRoutesForUsers(app, context)
  return app
}

/** Visitors see neither the progress of a starting node nor the message of an internal error. */
function forVisitors(context: ServerContext): ServerContext {
  return {
    ...context,
    node() {
      if (context.attached() === null) throw new GlynError('UNAVAILABLE', 'this node is not ready')
      return context.node()
    },
    errorBodyFor(request, error) {
      if (endUserOf(request) !== undefined || !hasCode(error, 'INTERNAL'))
        return context.errorBodyFor(request, error)
      const text = `the request failed on the server. Report the request id ${request.id} to the operator`
      return toErrorBody(new GlynError('INTERNAL', text, { details: { requestId: request.id } }))
    },
  }
}

async function notFound(reply: FastifyReply, text: string): Promise<void> {
  await reply.code(404).send({ error: toErrorBody(new GlynError('INVALID_ARGUMENT', text)) })
}
