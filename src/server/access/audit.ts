// The audit log. It records the caller of each irreversible call, and refused callers.
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { Operation } from '../../api/operations/operation.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { statusOf } from '../call-log.ts'
import { labelOf, operationOf } from '../request-route.ts'
import { findCaller } from './callers.ts'

/** Repeated refusals of one caller are logged with exponential backoff, starting at this interval. */
const refusedAgainMsMin = 60_000
const refusedAgainMsMax = 3_600_000
/** The maximum number of tracked callers. The oldest is evicted first. */
const refusedMax = 1000

interface Refused {
  readonly nextAt: number
  readonly intervalMs: number
  /** The number of refusals since the last log line. */
  readonly count: number
}

export interface Audit {
  observe(app: FastifyInstance): void
  /** Ignores errors other than UNAUTHORIZED and FORBIDDEN. */
  refused(request: FastifyRequest, error: unknown): void
}

export function createAudit(log: Log, now: () => number = () => performance.now()): Audit {
  const known = new Map<string, Refused>()

  function refused(request: FastifyRequest, error: unknown): void {
    if (!hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN')) return
    // JWTs expire all the time, and their clients renew them.
    if ((error.details as { readonly reason?: unknown } | undefined)?.reason === 'expired') return
    const who = describe(request)
    const key = `${who.caller} ${who.address}`
    const { nextAt, intervalMs, count } = known.get(key) ?? {
      nextAt: 0,
      intervalMs: refusedAgainMsMin,
      count: 0,
    }
    if (now() < nextAt) {
      known.set(key, { nextAt, intervalMs, count: count + 1 })
      return
    }
    const [first] = known.keys()
    if (first !== undefined && known.size >= refusedMax) known.delete(first)
    known.set(key, {
      nextAt: now() + intervalMs,
      intervalMs: Math.min(2 * intervalMs, refusedAgainMsMax),
      count: 0,
    })
    const before = count === 0 ? '' : ` (and ${count} more times since the last report)`
    log.warn(
      { audit: 'refused', ...who, route: routeOf(request), code: error.code },
      `audit: ${who.caller} was refused${before}: ${error.message}`,
    )
  }

  /** Logs an admitted call on close, because it takes effect even if the caller disconnects first. */
  function logOnClose(reply: FastifyReply, { id, audited = [] }: Operation): void {
    const { request } = reply
    const body = (request.body ?? {}) as Readonly<Record<string, unknown>>
    const about = Object.fromEntries(audited.flatMap(name => (name in body ? [[name, body[name]]] : [])))
    const who = describe(request)
    reply.raw.once('close', () => {
      const status = statusOf(reply)
      if (status === 401 || status === 403) return
      const end = status === null ? 'and disconnected before the response' : `with status ${status}`
      log.warn(
        { audit: id, ...who, ...(request.params as object), ...about, status },
        `audit: ${who.caller} called ${id}, ${end}`,
      )
    })
  }

  return {
    refused,
    observe(app) {
      app.addHook('onError', async (request, _reply, error) => refused(request, error))
      app.addHook('preHandler', (request, reply, done) => {
        const operation = operationOf(request)
        if (operation?.audited !== undefined) logOnClose(reply, operation)
        done()
      })
    },
  }
}

const describe = (
  request: FastifyRequest,
): { readonly caller: string; readonly address: string | undefined; readonly requestId: string } => ({
  caller: findCaller(request)?.label ?? 'an unauthenticated caller',
  address: request.raw.socket.remoteAddress,
  requestId: request.id,
})

const routeOf = (request: FastifyRequest): string =>
  `${request.method} ${labelOf(request) ?? request.routeOptions.url ?? '…'}`
