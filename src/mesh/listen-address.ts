// Parses the TCP and WebSocket addresses that a node listens on, announces and dials. A host is an IPv4 address, an IPv6
// address or a name.
import { multiaddr } from '@multiformats/multiaddr'
import { invariant } from '../core/assert.ts'
import { GlynError } from '../core/errors.ts'
import { hasAmbiguousLogin, withoutSecrets } from '../core/text/without-secrets.ts'

const allowed =
  'host:port, /ip4/<address>/tcp/<port>, /ip6/<address>/tcp/<port>, /dns4/<name>/tcp/<port>, ws://host:port/path, wss://host:port/path'
const hosts = new Set(['ip4', 'ip6', 'dns', 'dns4', 'dns6'])
/** The protocols that follow the port in the multiaddr of a WebSocket. */
const webSocketSuffix = /^(ws|wss|tls\/ws|tls\/sni\/ws)(\/http-path)?(\/p2p)?$/

export interface ListenAddress {
  readonly host: string
  readonly port: number
}

/** Throws INVALID_CONFIGURATION with the address and the allowed forms. */
export function parseListenAddress(address: string): ListenAddress {
  const fail = (fault: string): never => {
    const text = `address is ${JSON.stringify(withoutSecrets(address))}: ${fault}; allowed: ${allowed}`
    throw new GlynError('INVALID_CONFIGURATION', text)
  }
  const components = componentsOf(address)
  if (components instanceof Error) return fail(components.message)
  const [host, transport, ...rest] = components
  if (host === undefined || !hosts.has(host.name)) return fail('it does not start with a host')
  if (transport?.name !== 'tcp') return fail(`its transport is ${transport?.name ?? 'missing'}`)
  const suffix = rest.map(({ name }) => name).join('/')
  if (suffix !== '' && suffix !== 'p2p' && !webSocketSuffix.test(suffix))
    return fail(`the port is followed by /${suffix}`)
  return { host: host.value ?? '', port: Number(transport.value) }
}

/** True for a valid multiaddr of a WebSocket, with or without TLS. */
export function isWebSocketAddress(address: string): boolean {
  const components = componentsOf(address)
  if (components instanceof Error) return false
  const [host = '', transport, ...rest] = components.map(({ name }) => name)
  return hosts.has(host) && transport === 'tcp' && webSocketSuffix.test(rest.join('/'))
}

export interface WebSocketAddress {
  readonly url: URL
  /** The IP version that a name must resolve to, or 0 for any. */
  readonly family: 0 | 4 | 6
  /** The name for TLS and for the Host header, if it is not the URL's host. */
  readonly serverName: string | undefined
}

export function parseWebSocketAddress(address: string): WebSocketAddress {
  invariant(isWebSocketAddress(address), 'only a WebSocket address has a URL')
  const { host, port } = parseListenAddress(address)
  const components = multiaddr(address).getComponents()
  const parts = new Map(components.map(({ name, value }) => [name, value]))
  const url = new URL(
    `${parts.has('tls') || parts.has('wss') ? 'wss' : 'ws'}://${parts.has('ip6') ? `[${host}]` : host}:${port}`,
  )
  url.pathname = parts.get('http-path') ?? '/'
  const family = parts.has('dns4') ? 4 : 0
  return { url, family: parts.has('dns6') ? 6 : family, serverName: parts.get('sni') }
}

/**
 * Converts the address of a peer to a multiaddr. It accepts `node-1:4001`, `10.0.0.1:4001`, `[fd77::1]:4001`, a
 * WebSocket URL, or a multiaddr with or without a peer id. Throws INVALID_CONFIGURATION with the address and the allowed forms.
 */
export function parseContactAddress(text: string): string {
  const address = toMultiaddr(text)
  if (address !== text && parseListenAddress(address).port !== 0) return address
  const isDnsaddr = text.startsWith('/dnsaddr/')
  if (!text.startsWith('/') || (isDnsaddr && componentsOf(text) instanceof Error)) throw noContact(text)
  // A dnsaddr record holds complete addresses. A link-local address starts with its network interface.
  if (!isDnsaddr) parseListenAddress(text.replace(/^\/ip6zone\/[^/]+(?=\/ip6\/)/, ''))
  return text
}

/**
 * Converts a valid `host:port` or WebSocket URL to a multiaddr. Any other text is returned unchanged, for the caller to
 * validate.
 */
export function toMultiaddr(text: string): string {
  if (/^wss?:\/\//i.test(text)) return fromWebSocketUrl(text)
  const match = /^(?:\[([0-9a-fA-F:]+)\]|([^\s/:[\]]+)):(\d{1,5})$/.exec(text)
  if (match === null) return text
  const [, ip6, host = '', port] = match
  const isIp4 = /^[\d.]+$/.test(host)
  const address =
    ip6 === undefined ? `/${isIp4 ? 'ip4' : 'dns'}/${host}/tcp/${port}` : `/ip6/${ip6}/tcp/${port}`
  return componentsOf(address) instanceof Error || Number(port) > 65_535 ? text : address
}

function fromWebSocketUrl(text: string): string {
  const url = hasAmbiguousLogin(text) ? null : URL.parse(text)
  // A multiaddr has no place for these parts.
  if (url === null || `${url.username}${url.password}${url.search}${url.hash}` !== '') return text
  const isTls = url.protocol === 'wss:'
  const tcp = toMultiaddr(`${url.hostname}:${url.port || (isTls ? 443 : 80)}`)
  const path = url.pathname === '/' ? '' : `/http-path/${encodeURIComponent(url.pathname.slice(1))}`
  return `${tcp}${isTls ? '/tls' : ''}/ws${path}`
}

/** Describes the forms that `parseContactAddress` accepts, for messages. */
export const contactAddresses =
  'host:port, such as node-1:4001; a ws:// or wss:// URL without a query or credentials; or a multiaddr, with or without /p2p/, such as /ip4/10.0.0.1/tcp/4001'

const noContact = (text: string): GlynError =>
  new GlynError(
    'INVALID_CONFIGURATION',
    `address is ${JSON.stringify(withoutSecrets(text))}; allowed: ${contactAddresses}`,
  )

/** True for 127.0.0.0/8, ::1 and the name localhost. False for anything else, including an invalid address. */
export function isLoopbackAddress(address: string): boolean {
  const components = componentsOf(address)
  if (components instanceof Error) return false
  const [host] = components
  return host !== undefined && isLoopbackHost(host.name, host.value ?? '')
}

function isLoopbackHost(protocol: string, host: string): boolean {
  if (protocol === 'ip4') return host.startsWith('127.')
  if (protocol === 'ip6') return host === '::1'
  return protocol.startsWith('dns') && host.toLowerCase() === 'localhost'
}

function componentsOf(address: string): ReturnType<ReturnType<typeof multiaddr>['getComponents']> | Error {
  try {
    return multiaddr(address).getComponents()
  } catch (cause) {
    return cause instanceof Error ? cause : new Error(String(cause))
  }
}
