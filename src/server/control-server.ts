// The HTTP API of one node: over its unix socket always, over TCP when asked for.

import { randomBytes } from 'node:crypto'
import type { Server } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import { standingOf } from '../api/cluster-standing.ts'
import { parseJson } from '../api/command-request.ts'
import { bindSocket } from '../api/control-socket.ts'
import { decodeText } from '../api/decode-text.ts'
import type { NodeApi } from '../api/node-api.ts'
import { statusOfError } from '../api/status-of-error.ts'
import { GlynError, isGlynError, toErrorBody } from '../core/errors.ts'
import { concealIdentity } from '../core/history-identity.ts'
import { mayBeRounded } from '../core/json.ts'
import { limits } from '../core/limits.ts'
import type { Log } from '../core/log.ts'
import { startStallDetector } from '../core/stall-detector.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type Access, checkAccess, checkRight, isProbe, toTokenHash } from './access.ts'
import { addAggregateRoutes } from './aggregate-routes.ts'
import { addAppendRoute } from './append-route.ts'
import { createAudit } from './audit.ts'
import { addBackupRoute } from './backup-route.ts'
import { addBatchRoute } from './batch-route.ts'
import { applyCors } from './browsers/cors.ts'
import { createErrorBodyFor } from './browsers/hidden-errors.ts'
import { createRestrictedTickets } from './browsers/restricted-tickets.ts'
import { parseTicketOrigins } from './browsers/ticket-requests.ts'
import { addTicketRoutes, checkTicketScope } from './browsers/ticket-routes.ts'
import { fieldsOf, logCalls, requestIdOf } from './call-log.ts'
import {
  addCallRoutes,
  addQueryRoute,
  isOtherType,
  otherType,
  refuseOtherType,
  refuseUnknownParameters,
} from './call-routes.ts'
import { isDisconnect } from './call-signal.ts'
import { createCallers } from './callers.ts'
import { addClusterRoutes } from './cluster-routes.ts'
import { addCommandsRoute } from './commands-route.ts'
import { addDashboardRoute } from './dashboard/dashboard-route.ts'
import { addEventRoutes } from './event-routes.ts'
import { refuseOtherCluster } from './expected-cluster.ts'
import { watchIdleSockets } from './idle-sockets.ts'
import { countLongResponses } from './long-responses.ts'
import { isLoopback } from './loopback.ts'
import { createMetrics } from './metrics.ts'
import { addOpenApiRoute } from './openapi-route.ts'
import { endHook, whenReady } from './pending.ts'
import { addProgressRoutes } from './progress-routes.ts'
import { watchForProxy } from './proxy-watch.ts'
import { callOf } from './request-route.ts'
import { createRequestTurns } from './request-turns.ts'
import type { ServerContext } from './server-context.ts'
import { isSplitPath, splitPathAdvice } from './split-path.ts'
import { createTickets } from './tickets.ts'
import { readTlsFiles, type TlsFiles, type TlsWatch, watchTlsFiles } from './tls-files.ts'
import { createServerUsers, type UsersMode } from './users/server-users.ts'
import { addSignInRoute } from './users/sign-in-route.ts'
import { admitBytes, checkNesting } from './users/user-input.ts'
import { limitBody } from './users/user-requests.ts'
import { addWatchRoute } from './watch-route.ts'

/** Leaves room for a command's names and metadata beside its data. */
const bodyBytesMax = 2 * limits.dataBytesMax
/**
 * The timeout of a socket with no traffic and no call awaiting its response. Streams send heartbeats more often
 * (`streamHeartbeatMs`).
 */
const idleMsMax = 60_000
const headersMsMax = 10_000
/** Longer than the 60 s of most load balancers, because the server must not be the side that closes first. */
const keepAliveMsDefault = 72_000
/** Headers include the URL, which may hold two percent-encoded position tokens for the maximum number of partitions. */
const headerBytesMax = 128 * 1024
/** How long a closing server waits for calls in flight. The node has answered them by then. */
const closeMsMax = 1000
/** Two names of 256 bytes, percent-encoded. */
const parameterCharactersMax = 1024

export interface ControlServerOptions {
  /** Omitted while the node is starting. Calls then get UNAVAILABLE with the startup progress. */
  readonly node?: NodeApi
  readonly socketPath?: string
  readonly tcp?: {
    readonly host: string
    /** 0 selects a free port. */
    readonly port: number
    /** Callers send it as `authorization: Bearer <token>`. Required off loopback. */
    readonly token?: string
    /** If set, the server accepts only TLS. */
    readonly tls?: TlsFiles
  }
  /** The public origins of this node behind a proxy, such as `https://glyn.example.org`. */
  readonly origins?: readonly string[]
  /** The origins whose pages may use restricted tickets (CORS). */
  readonly ticketOrigins?: readonly string[]
  /** Set it if the node has users. The server then has no anonymous access over TCP. */
  readonly users?: UsersMode | undefined
  /** Logs each call, except health checks. */
  readonly accessLog?: boolean
  /** How long an idle connection is kept open. */
  readonly keepAliveMs?: number | undefined
  readonly log: Log
}

export interface ControlServer {
  readonly socketPath: string | null
  /** `http://host:port`, or `https://…`. Null without TCP. */
  readonly url: string | null
  /** Routes calls to this node from now on. */
  attach(node: NodeApi): void
  /** Returns when the TLS certificate expires, or null without TLS. */
  certificateEnds(): Date | null
  /** Describes the first proxied request if the server has no access token. Otherwise returns null. */
  proxyNote(): string | null
  /** Sets the startup progress that callers see until a node is attached. */
  progress(text: string): void
  /**
   * Ends streams and refuses new calls with SHUTTING_DOWN, so that callers fail over. Calls in flight continue, and
   * `/healthz` and `/readyz` still respond. Idempotent.
   */
  refuseCalls(): void
  /** Refuses new calls, waits up to a second for calls in flight, and stops listening. Idempotent. */
  close(): Promise<void>
}

/** Listens. Throws INSECURE_LISTEN for TCP off loopback without a token, ALREADY_RUNNING for a socket in use. */
export async function createControlServer(options: ControlServerOptions): Promise<ControlServer> {
  const { tcp, socketPath, log, origins = [] } = options
  const ticketOrigins = parseTicketOrigins(options.ticketOrigins ?? [])
  if (tcp !== undefined && tcp.token === undefined && !isLoopback(tcp.host)) {
    throw new GlynError(
      'INSECURE_LISTEN',
      `HTTP on ${tcp.host}:${tcp.port} is reachable from other machines and has no token; set GLYN_HTTP_TOKEN or --http-token-file, or listen on 127.0.0.1`,
    )
  }
  // Without a token, every local caller would have full access, and so would a visitor behind a proxy who omits the JWT.
  const token = tcp?.token ?? (options.users === undefined ? undefined : randomBytes(32).toString('hex'))
  if (tcp?.tls?.clientCa !== undefined && token === undefined)
    log.warn(
      { host: tcp.host },
      'http: --http-client-ca is set without an access token, so every local client has full access without a certificate. Set GLYN_HTTP_TOKEN or --http-token-file to refuse such clients',
    )
  let node = options.node ?? null
  let progress = 'the node is starting'
  const stop = new AbortController()
  const metrics = createMetrics(() => node)
  const stallWatch = startStallDetector(systemClock, metrics.noteLoopDelay)
  const callers = createCallers(() => context.node())
  const tickets = createTickets({ token, callers })
  const restrictedTickets = createRestrictedTickets({
    token,
    callers,
    clusterId: () => context.node().clusterId,
  })
  const audit = createAudit(log)
  const context: ServerContext = {
    callers,
    node() {
      if (node !== null) return node
      // Callers without credentials see this, and the progress may name the cluster.
      throw new GlynError('UNAVAILABLE', `the node is not ready yet: ${concealIdentity(progress)}`)
    },
    attached: () => node,
    closing: stop.signal,
    metrics,
    stallWatch,
    tickets,
    audit,
    errorBodyFor: createErrorBodyFor(log, systemClock),
    log,
  }
  const users = options.users === undefined ? undefined : createServerUsers(options.users, context)
  const shared = { tickets, restrictedTickets, ticketOrigins, callers, users }
  const apps: FastifyInstance[] = []
  const nodeForOperator = (): NodeApi => {
    const standing = standingOf(node)
    return standing?.isMistaken() === true ? { ...context.node(), ...standing.forOperator } : context.node()
  }
  /** Ends open streams, which would otherwise keep their clients on the mistaken cluster. */
  let releaseClients = (): void => {}
  const watchStanding = (): void => standingOf(node)?.onMistaken(() => releaseClients())
  watchStanding()
  const open = (access: Omit<Access, keyof typeof shared>, tls?: SecureContextOptions): FastifyInstance => {
    const app = createApp(
      access.isTcp ? context : { ...context, node: nodeForOperator },
      { ...access, ...shared, isLogged: options.accessLog === true, keepAliveMs: options.keepAliveMs },
      tls,
    )
    const sockets = watchIdleSockets(app.server)
    apps.push(app)
    closers.push(async () => sockets.close())
    return app
  }
  const closers: (() => Promise<void>)[] = []
  const refuseCalls = (): void => {
    if (stop.signal.aborted) return
    stop.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping. Send the call to another node'))
  }
  const close = async (): Promise<void> => {
    refuseCalls()
    const cut = setTimeout(() => {
      log.warn({ closeMsMax }, 'closing the connections of HTTP calls that did not finish in time')
      for (const app of apps) app.server.closeAllConnections()
    }, closeMsMax)
    try {
      const closing = apps.map(app => app.close())
      await Promise.all(closers.map(release => release()))
      await Promise.all(closing)
    } finally {
      clearTimeout(cut)
      stallWatch.stop()
      context.metrics.close()
    }
  }
  let closed: Promise<void> | null = null
  let url: string | null = null
  let certificate: TlsWatch | null = null
  let proxyNote: ControlServer['proxyNote'] = () => null
  try {
    if (socketPath !== undefined) {
      const app = open({ isTcp: false, origins })
      closers.push(await bindSocket(socketPath, async path => void (await app.listen({ path }))))
    }
    if (tcp !== undefined) {
      const access = {
        isTcp: true,
        origins,
        ...(token === undefined ? {} : { tokenHash: toTokenHash(token) }),
      }
      const tls = tcp.tls === undefined ? undefined : await readTlsFiles(tcp.tls)
      const app = open(access, tls)
      releaseClients = () => app.server.closeAllConnections()
      if (token === undefined) proxyNote = watchForProxy(app, log)
      if (tls !== undefined && tcp.tls !== undefined) {
        certificate = watchTlsFiles(app.server as Server, { files: tcp.tls, first: tls, log })
        const { stop: stopReading } = certificate
        closers.push(async () => stopReading())
      }
      await app.listen({ host: tcp.host, port: tcp.port })
      const { port } = app.server.address() as AddressInfo
      url = `${tls === undefined ? 'http' : 'https'}://${tcp.host.includes(':') ? `[${tcp.host}]` : tcp.host}:${port}`
    }
  } catch (cause) {
    await close()
    throw isGlynError(cause) ? cause : listenError(cause)
  }
  return {
    socketPath: socketPath ?? null,
    url,
    attach(attached) {
      node = attached
      watchStanding()
    },
    progress(text) {
      progress = text
    },
    certificateEnds: () => certificate?.ends() ?? null,
    proxyNote,
    refuseCalls,
    close() {
      closed ??= close()
      return closed
    },
  }
}

/** Routes validate their own input. This stub keeps every node from loading unused JSON Schema compilers. */
function noSchemas(): never {
  throw new GlynError(
    'INTERNAL',
    'a route of the HTTP API has a Fastify schema, but routes must validate their own input',
  )
}

function createApp(
  context: ServerContext,
  access: Access & { readonly isLogged: boolean; readonly keepAliveMs: number | undefined },
  tls?: SecureContextOptions,
): FastifyInstance {
  const server = { headersTimeout: headersMsMax, maxHeaderSize: headerBytesMax }
  // A client without a certificate may have a token, so authentication happens per call.
  const certificates = { requestCert: tls?.ca !== undefined, rejectUnauthorized: false }
  const app = fastify({
    bodyLimit: bodyBytesMax,
    genReqId: requestIdOf,
    connectionTimeout: idleMsMax,
    keepAliveTimeout: access.keepAliveMs ?? keepAliveMsDefault,
    forceCloseConnections: 'idle',
    // Our own response says what to do.
    return503OnClosing: false,
    routerOptions: { maxParamLength: parameterCharactersMax },
    // Handles errors that occur before routing.
    frameworkErrors(error, _request, reply) {
      const isTooLong = error.code === 'FST_ERR_MAX_PARAM_LENGTH'
      const text = isTooLong
        ? `a name in the URL is too long; allowed: ${limits.nameBytesMax} bytes for each name`
        : `the URL is not valid: ${error.message}`
      void (reply as FastifyReply)
        .code(400)
        .send({ error: toErrorBody(new GlynError('INVALID_ARGUMENT', text)) })
    },
    // Routes are the same for HTTP and HTTPS, and use the HTTP types.
    ...(tls === undefined ? { http: server } : ({ https: { ...server, ...tls, ...certificates } } as object)),
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
  })
  const inTurn = createRequestTurns()
  app.addHook('onRequest', (_request, _reply, done) => inTurn(done))
  logCalls(app, { log: context.log, isOn: access.isLogged })
  app.setErrorHandler((error, request, reply) => {
    const known = toKnownError(error, request.headers['content-type'])
    if (known.code === 'INTERNAL' && !isDisconnect(request, known)) {
      context.log.error({ ...fieldsOf(request), err: error }, 'an HTTP call failed')
    }
    const status = isOtherType(known) ? 415 : statusOfError[known.code]
    if (status === 503 || status === 429) reply.header('retry-after', retryAfterOf(known))
    if (status === 401) reply.header('www-authenticate', 'Bearer realm="glyn-node"')
    return reply.code(status).send({ error: context.errorBodyFor(request, known) })
  })
  app.setNotFoundHandler(answerNoRoute)
  /** Connections that were opened after shutdown began. */
  const late = new WeakSet<Socket>()
  const remember = (socket: Socket): void => void (context.closing.aborted && late.add(socket))
  app.server.on('connection', remember).on('secureConnection', remember)
  app.addHook('onRequest', (request, reply, done) => {
    if (applyCors(request, reply, access)) return
    // This comes before the access check, which would only tell a ticket's holder that the route is forbidden.
    if (request.is404 && isSplitPath(callOf(request))) return answerNoRoute(request, reply)
    if (context.closing.aborted) {
      // Close the connection, or the client would send its next call here too. One last call is accepted on an existing
      // connection, because a client behind a load balancer could not know about the shutdown.
      reply.header('connection', 'close')
      const isKept = access.isTcp && !late.has(request.raw.socket)
      if (!isProbe(request) && !isKept) throw context.closing.reason
    }
    if (access.isTcp && refuseOtherCluster(request, reply, context)) return
    const check = whenReady(checkAccess(request, access), () => {
      refuseUnknownParameters(request)
      refuseOtherType(request)
    })
    endHook(check, done)
  })
  if (access.users !== undefined)
    app.addHook('preParsing', (request, _reply, payload, done) => done(null, limitBody(request, payload)))
  app.addHook('preHandler', (request, _reply, done) => {
    checkTicketScope(request)
    endHook(checkRight(request, access.callers), done)
  })
  const parseBody = app.getDefaultJsonParser('error', 'error')
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, (request, body, done) => {
    try {
      admitBytes(request, body.length)
      const text = decodeText(body as Buffer, 'the body')
      checkNesting(request, text)
      if (mayBeRounded(text)) parseJson(text, 'the body')
      parseBody(request, text, (error, value) => {
        if (error === null) return done(null, value)
        // If the text is valid JSON, the parser refused it for a field that could pollute a prototype.
        if (text.trim() !== '') parseJson(text, 'the body')
        done(text.trim() === '' ? error : prototypeField())
      })
    } catch (error) {
      done(error as Error)
    }
  })
  countLongResponses(app, context)
  context.metrics.observe(app)
  context.audit.observe(app)
  addOpenApiRoute(app, context)
  addDashboardRoute(app)
  addAggregateRoutes(app, context)
  addProgressRoutes(app, context)
  addBatchRoute(app, context)
  addCommandsRoute(app, context)
  addAppendRoute(app, context)
  addEventRoutes(app, context)
  addBackupRoute(app, context)
  addQueryRoute(app, context)
  addWatchRoute(app, context)
  addTicketRoutes(app, access.restrictedTickets)
  addSignInRoute(app, access.users?.signIn)
  addCallRoutes(app, context)
  addClusterRoutes(app, context)
  return app
}

function answerNoRoute(request: FastifyRequest, reply: FastifyReply): void {
  const call = callOf(request)
  const text = `there is no ${call}; GET /openapi.json lists the routes${isSplitPath(call) ? `. ${splitPathAdvice}` : ''}`
  void reply.code(404).send({ error: toErrorBody(new GlynError('INVALID_ARGUMENT', text)) })
}

function retryAfterOf({ details }: GlynError): string {
  const { retryAfterMs = 1000 } = (details ?? {}) as { readonly retryAfterMs?: number }
  return String(Math.ceil(retryAfterMs / 1000))
}

const prototypeField = (): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    'the body has a field __proto__, or constructor.prototype; allowed: fields of any other name',
  )

function toKnownError(error: unknown, contentType: string | undefined): GlynError {
  if (isGlynError(error)) return error
  const { code, statusCode, message } = error as { code?: unknown; statusCode?: unknown; message?: unknown }
  if (statusCode === 413) {
    return new GlynError('MESSAGE_TOO_LARGE', `the body is too large; allowed: ${bodyBytesMax} bytes`)
  }
  if (statusCode === 415) return otherType(contentType)
  if (
    typeof code === 'string' &&
    code.startsWith('FST_ERR_') &&
    typeof statusCode === 'number' &&
    statusCode < 500
  ) {
    return new GlynError('INVALID_ARGUMENT', String(message), { cause: error })
  }
  return new GlynError('INTERNAL', String(message), { cause: error })
}

function listenError(cause: unknown): unknown {
  const { code, message } = cause as NodeJS.ErrnoException
  if (code !== 'EADDRINUSE' && code !== 'EACCES' && code !== 'EADDRNOTAVAIL' && code !== 'ENOTFOUND')
    return cause
  return new GlynError('INVALID_CONFIGURATION', `cannot listen for HTTP: ${message}`, { cause })
}
