// Accepts a request whose target is a whole URL, as some proxies send it (RFC 9112, 3.2.2).
import type { IncomingMessage } from 'node:http'

/** Leaves the path and the query in `url`, exactly as they were sent. The target's host replaces the `host` header. */
export function toOriginForm(request: IncomingMessage): void {
  const [, host, rest = ''] = /^https?:\/\/([^/?#]+)(.*)$/i.exec(request.url ?? '') ?? []
  if (host === undefined) return
  request.headers.host = host
  request.url = rest.startsWith('/') ? rest : `/${rest}`
}
