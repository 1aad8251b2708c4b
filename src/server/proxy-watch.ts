// Notices a proxy in front of a node without an access token. Its requests come from loopback, so its visitors have full access.
import type { IncomingMessage } from 'node:http'
import type { FastifyInstance } from 'fastify'
import type { Log } from '../core/log.ts'
import { isProbe } from './access.ts'

const proxyHeaders = [
  'forwarded',
  'via',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-real-ip',
]

/** Logs the first such request. The returned function describes it for `status`, or returns null until then. */
export function watchForProxy(app: FastifyInstance, log: Log): () => string | null {
  let note: string | null = null
  // This hook runs after the access check, so a refused request does not count.
  app.addHook('preHandler', (request, _reply, done) => {
    const sign = note === null ? signOfProxy(request.raw) : null
    if (sign !== null && !isProbe(request)) {
      note = `this node has no access token, but a request seems to have come through a proxy (${sign}). Everyone who can reach that proxy has full access. Set GLYN_HTTP_TOKEN or --http-token-file`
      log.warn({}, `http: ${note}`)
    }
    done()
  })
  return () => note
}

function signOfProxy({ headers, httpVersion }: IncomingMessage): string | null {
  const header = proxyHeaders.find(name => headers[name] !== undefined)
  if (header !== undefined) return `it had the header ${header}`
  // With its defaults, nginx adds no header.
  return httpVersion === '1.0' ? 'it used HTTP/1.0, as nginx does' : null
}
