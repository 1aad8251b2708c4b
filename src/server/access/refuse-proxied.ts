// A server without an access token trusts callers on loopback. A proxy's requests come from there too, whoever has sent them.
import type { IncomingMessage } from 'node:http'
import { isLoopbackHost } from '../../core/access/loopback.ts'
import { GlynError } from '../../core/errors.ts'

const proxyHeaders = [
  'forwarded',
  'via',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-real-ip',
]

/** Throws UNAUTHORIZED if the request shows that it has passed a proxy. */
export function refuseProxied(request: IncomingMessage): void {
  const sign = signOfProxy(request)
  if (sign === null) return
  throw new GlynError(
    'UNAUTHORIZED',
    `this node has no access token, so it refuses requests through a proxy (${sign}). Start it with GLYN_HTTP_TOKEN (http.token in a program), and send that token`,
  )
}

function signOfProxy({ headers, httpVersion }: IncomingMessage): string | null {
  const header = proxyHeaders.find(name => headers[name] !== undefined)
  if (header !== undefined) return `this one has the header ${header}`
  if (!isLoopbackHost(headers.host ?? '')) return 'this one names a public host'
  // With its defaults, nginx adds no header.
  return httpVersion === '1.0' ? 'this one uses HTTP/1.0, as nginx does' : null
}
