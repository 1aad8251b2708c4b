// Request ids and the optional access log. A caller may supply the id, and always gets it back to find the call in the
// log.
import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { Log, LogFields } from '../core/log.ts'
import { isProbe } from './access/access.ts'
import { findCaller } from './access/callers.ts'
import { labelOf } from './request-route.ts'

const idHeader = 'x-request-id'
/** Ids appear in log lines, so they must be short and contain no spaces. */
const idPattern = /^[\x21-\x7e]{1,128}$/

/** Returns the id from the caller or a proxy if it is valid, and otherwise a new one. */
export function requestIdOf({ headers }: IncomingMessage): string {
  const supplied = headers[idHeader]
  return typeof supplied === 'string' && idPattern.test(supplied) ? supplied : randomUUID()
}

/** The fields of every log line about a call. Tickets are credentials, so they are redacted, as is a JWT that was
 * put into the URL by mistake. */
export const fieldsOf = (request: FastifyRequest): LogFields => ({
  requestId: request.id,
  method: request.method,
  url:
    labelOf(request) ??
    request.url.replace(/([?&]ticket=)[^&]*/g, '$1…').replace(/\beyJ[\w-]+\.eyJ[\w.-]*/g, '…'),
})

/** Returns the status of a finished call, or null if the caller disconnected before the response. */
export const statusOf = ({ raw, statusCode }: FastifyReply): number | null =>
  raw.headersSent ? statusCode : null

/** Call this before adding other hooks, so that the calls they refuse have an id too. */
export function logCalls(app: FastifyInstance, options: { readonly log: Log; readonly isOn: boolean }): void {
  app.addHook('onRequest', (request, reply, done) => {
    // A header on the raw response would make Node.js take its slow path for all headers.
    reply.header(idHeader, request.id)
    if (options.isOn && !isProbe(request)) reply.raw.once('close', () => logCall(reply, options.log))
    done()
  })
}

function logCall(reply: FastifyReply, log: Log): void {
  const { request } = reply
  const status = statusOf(reply)
  const caller = findCaller(request)?.name ?? null
  const fields = { ...fieldsOf(request), status, ms: Math.round(reply.elapsedTime * 10) / 10, caller }
  const end = status ?? 'got no response: the caller disconnected'
  log.info(fields, `http: ${request.method} ${labelOf(request) ?? request.url.split('?')[0]} ${end}`)
}
