// Routes for liveness, readiness, metrics and the caller's own permissions.
import type { FastifyInstance } from 'fastify'
import type { OwnAccess } from '../../api/access/tokens-api.ts'
import { type Verb, verbs } from '../../core/access/rights.ts'
import { GlynError } from '../../core/errors.ts'
import { callerOf } from '../access/callers.ts'
import type { ServerContext } from '../server-context.ts'

export function addClusterRoutes(app: FastifyInstance, context: ServerContext): void {
  /** Liveness: the process responds. */
  app.get('/healthz', () => ({ status: 'ok' }))
  /** Readiness: the node should receive traffic. */
  app.get('/readyz', () => {
    if (context.closing.aborted) throw context.closing.reason
    const node = context.node()
    const { reason } = node.readiness()
    if (reason !== null) throw new GlynError('UNAVAILABLE', `this node is not ready: ${reason}`)
    return { status: 'ready', peerId: node.peerId }
  })

  app.get('/v1/access', (request): OwnAccess => {
    const caller = callerOf(request)
    const { name } = caller
    const known = Object.keys(verbs) as Verb[]
    return { name, may: caller.rights(), verbs: known.filter(verb => caller.maySome(verb)) }
  })

  app.get('/metrics', async (_request, reply) => {
    const { contentType, text } = await context.metrics.expose()
    return reply.type(contentType).send(text)
  })
}
