// What the Fastify applications of all listeners have in common: limits, logs, errors, and the checks of an API call.

import type { Http2Stream } from 'node:http2'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import { parseJson } from '../api/commands/command-request.ts'
import { unescapeDotSegments } from '../api/http/dot-segments.ts'
import { statusOfFailure } from '../api/http/status-of-error.ts'
import { GlynError, isGlynError, toErrorBody } from '../core/errors.ts'
import { mayBeRounded } from '../core/json/json.ts'
import { checkDepth, requestLevels } from '../core/json/json-depth.ts'
import { limits } from '../core/limits.ts'
import { decodeText } from '../core/text/decode-text.ts'
import { type Access, checkRight, isProbe } from './access/access.ts'
import { endHook, type Pending, whenReady } from './access/pending.ts'
import { applyCors, exposeRefusal } from './browsers/cors.ts'
import { checkTicketScope } from './browsers/ticket-routes.ts'
import { heldOf } from './budget/held-request.ts'
import { fieldsOf, logCalls, requestIdOf } from './call-log.ts'
import { refuseOtherCluster } from './expected-cluster.ts'
import { markMethod } from './mark-method.ts'
import { callOf, operationOf, setLabel } from './request-route.ts'
import { createRequestTurns } from './request-turns.ts'
import { addAggregateRoutes } from './routes/aggregate-routes.ts'
import { addBatchRoute } from './routes/batch-route.ts'
import {
  addCallRoutes,
  addQueryRoute,
  isOtherType,
  otherType,
  refuseOtherType,
  refuseUnknownParameters,
} from './routes/call-routes.ts'
import { addCommandsRoute } from './routes/commands-route.ts'
import { addEventRoutes } from './routes/event-routes.ts'
import { addWatchRoute } from './routes/watch-route.ts'
import type { ServerContext } from './server-context.ts'
import { isSplitPath, splitPathAdvice } from './split-path.ts'
import { isDisconnect } from './streams/call-signal.ts'
import { countLongResponses } from './streams/long-responses.ts'
import { admitBytes } from './users/user-input.ts'
import { limitBody } from './users/user-requests.ts'

/** Leaves room for a command's names and metadata beside its data. */
const bodyBytesMax = limits.commandBytesMax
/** Two names of 256 bytes, percent-encoded. */
const parameterCharactersMax = 1024

/** Routes validate their own input. This stub keeps every node from loading unused JSON Schema compilers. */
function noSchemas(): never {
  throw new GlynError(
    'INTERNAL',
    'a route of the HTTP API has a Fastify schema, but routes must validate their own input',
  )
}

export interface AppOptions extends Pick<Access, 'isTcp' | 'ticketOrigins' | 'users'> {
  /** The options with which Fastify creates the server. */
  readonly server: object
  readonly isLogged: boolean
  /** Sets the caller of an API call, or throws. */
  authenticate(request: FastifyRequest): Pending<void>
  /** The public listener returns a promise if it answers the request itself, without the checks of the API. */
  divert?(reply: FastifyReply): Promise<unknown> | undefined
}

export function createApp(context: ServerContext, options: AppOptions): FastifyInstance {
  const app = fastify({
    bodyLimit: bodyBytesMax,
    genReqId: requestIdOf,
    rewriteUrl: ({ url = '/' }) => unescapeDotSegments(url),
    forceCloseConnections: 'idle',
    // Our own response says what to do.
    return503OnClosing: false,
    routerOptions: { maxParamLength: parameterCharactersMax },
    // Handles errors that occur before routing.
    frameworkErrors(error, _request, reply) {
      forbidStoring(reply as FastifyReply)
      if (exposeRefusal(reply as FastifyReply, options)) return
      const isTooLong = error.code === 'FST_ERR_MAX_PARAM_LENGTH'
      const text = isTooLong
        ? `a name in the URL is too long; allowed: ${limits.nameBytesMax} bytes for each name`
        : `the URL is not valid: ${error.message}`
      void (reply as FastifyReply)
        .code(400)
        .send({ error: toErrorBody(new GlynError('INVALID_ARGUMENT', text)) })
    },
    ...options.server,
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
  })
  const inTurn = createRequestTurns()
  app.addHook('onRequest', ({ raw }, reply, done) => {
    forbidStoring(reply)
    // If this request is authenticated at once, those that are pipelined behind it need no room in the share.
    if (heldOf(raw)?.connection.share.name === 'http') done()
    else inTurn(done)
  })
  logCalls(app, { log: context.log, isOn: options.isLogged })
  app.setErrorHandler((error, request, reply) => {
    const known = toKnownError(error, request.headers['content-type'])
    if (known.code === 'INTERNAL' && !isDisconnect(request, known)) {
      context.log.error({ ...fieldsOf(request), err: error }, 'an HTTP call failed')
    }
    const status = isOtherType(known) ? 415 : statusOfFailure(known)
    if (status === 503 || status === 429) reply.header('retry-after', retryAfterOf(known))
    if (status === 401) reply.header('www-authenticate', 'Bearer realm="glyn-node"')
    if (status === 401 && request.method !== 'OPTIONS') exposeRefusal(reply, options)
    // Fastify would await a returned reply, which creates one more error for each client that has left.
    void reply.code(status).send({ error: context.errorBodyFor(request, known) })
  })
  app.setNotFoundHandler(answerNoRoute)
  const refuseIfClosing = watchClosing(app, context, options.isTcp)
  app.addHook('onRequest', (request, reply, done) => {
    markMethod(request, reply)
    if (options.divert !== undefined && request.is404) setLabel(request, 'none')
    if (applyCors(request, reply, options)) return
    // This comes before the access check, which would only tell a ticket's holder that the route is forbidden.
    if (request.is404 && isSplitPath(callOf(request))) return answerNoRoute(request, reply)
    refuseIfClosing(reply)
    const held = heldOf(request.raw)
    if (held?.isRefused === true)
      throw new GlynError('OVERLOADED', 'the node has too many requests. Retry later')
    const diverted = options.divert?.(reply)
    if (diverted !== undefined) return void diverted.catch(done)
    if (options.isTcp && refuseOtherCluster(request, reply, context)) return
    const check = whenReady(options.authenticate(request), () => {
      // Anyone may be able to sign up, so the public listener also counts its users.
      if (held?.connection.share.name === 'http' && (operationOf(request)?.right ?? 'open') !== 'open')
        held.connection.exempt()
      refuseUnknownParameters(request)
      refuseOtherType(request)
    })
    endHook(check, done)
  })
  if (options.users !== undefined)
    app.addHook('preParsing', (request, _reply, payload, done) => done(null, limitBody(request, payload)))
  app.addHook('preHandler', (request, _reply, done) => {
    checkTicketScope(request)
    endHook(checkRight(request, context.callers), done)
  })
  const parseBody = app.getDefaultJsonParser('error', 'error')
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, (request, body, done) => {
    try {
      admitBytes(request, body.length)
      const text = decodeText(body as Buffer, 'the body')
      checkDepth(text, 'the body', requestLevels)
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
  return app
}

/** Adds the files that have an operation with `isForUsers`. Some of them have other operations too. */
export function addRoutesForUsers(app: FastifyInstance, context: ServerContext): void {
  addAggregateRoutes(app, context)
  addBatchRoute(app, context)
  addCommandsRoute(app, context)
  addEventRoutes(app, context)
  addQueryRoute(app, context)
  addWatchRoute(app, context)
  addCallRoutes(app, context)
}

/**
 * A cache with a default lifetime would give one caller's answer to another. Every response therefore starts with this header.
 * Only pages, static files and the application's routes replace it.
 */
function forbidStoring(reply: FastifyReply): void {
  reply.header('cache-control', 'no-store')
}

/**
 * Returns a check that throws the reason of `closing`. It also closes the connection, or the client would send its next call
 * here too. One last call is accepted on an existing one, because a client behind a load balancer could not know about the stop.
 */
function watchClosing({ server }: FastifyInstance, { closing, isDraining }: ServerContext, isTcp: boolean) {
  /** Connections that were opened after shutdown began. */
  const late = new WeakSet<object>()
  for (const event of ['connection', 'secureConnection', 'session'])
    server.on(event, (connection: object) => void (closing.aborted && late.add(connection)))
  return (reply: FastifyReply): void => {
    if (isTcp && isDraining()) reply.header('connection', 'close')
    if (!closing.aborted) return
    const { raw } = reply.request
    const session = (raw as { readonly stream?: Http2Stream }).stream?.session
    if (session === undefined) reply.header('connection', 'close')
    else session.close()
    const isKept = isTcp && !late.has(session ?? raw.socket)
    if (!isProbe(reply.request) && !isKept) throw closing.reason
  }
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
