// Parses the hosts of a connection string. As in libpq, there may be several: `postgres://bank@db-1,db-2:5433/bank`, or
// lists in `?host=` and `?port=`. The driver supports only one, so each host gets its own connection string.
import type { ConnectionUrl } from './connection-url.ts'

/** One server of a connection string. */
export interface PostgresHost {
  /** The display name: `db-1:5432`, or the directory of a Unix socket. */
  readonly name: string
  /** The URL of this server alone. */
  readonly url: ConnectionUrl
}

/** A string with one host is left unchanged. Returns null if the numbers of ports and hosts do not match. */
export function hostsOf(url: ConnectionUrl): readonly PostgresHost[] | null {
  const query = new URLSearchParams(url.pairs.join('&'))
  const { env } = process
  const inAuthority = splitPorts(url.servers)
  const hosts = listOf(query.get('host')) ?? inAuthority.hosts ?? listOf(env['PGHOST']) ?? ['localhost']
  const ports = listOf(query.get('port')) ?? inAuthority.ports ?? listOf(env['PGPORT']) ?? ['5432']
  if (ports.length !== 1 && ports.length !== hosts.length) return null
  const nameOf = (host: string, port: string): string => (host.startsWith('/') ? host : `${host}:${port}`)
  if (hosts.length === 1) return [{ name: nameOf(hosts[0] ?? '', ports[0] || '5432'), url }]
  return hosts.map((host, number) => {
    const port = (ports.length === 1 ? ports[0] : ports[number]) || '5432'
    // The driver prefers the host and port in the query to those in the authority.
    query.set('host', host.replace(/^\[(.+)\]$/, '$1'))
    query.set('port', port)
    const single = { ...url, servers: 'server', path: url.path || '/', pairs: String(query).split('&') }
    return { name: nameOf(host, port), url: single }
  })
}

const listOf = (text: string | null | undefined): readonly string[] | undefined =>
  text ? text.split(',') : undefined

/** Parses lists such as `db-1,db-2:5433` and `[::1]:7`. A host without a port uses the default. */
function splitPorts(text: string): {
  readonly hosts?: readonly string[]
  readonly ports?: readonly string[]
} {
  if (text === '') return {}
  const pairs = text.split(',').map(one => /^(.*?)(?::(\d*))?$/.exec(one) ?? [])
  const hosts = pairs.map(([, host = '']) => decoded(host))
  const ports = pairs.map(([, , port = '']) => port)
  return { ...(hosts.some(Boolean) && { hosts }), ...(ports.some(Boolean) && { ports }) }
}

/** A string with an invalid percent escape is returned unchanged. */
export function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (error) {
    if (error instanceof URIError) return text
    throw error
  }
}
