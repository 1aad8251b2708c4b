// Parses the TCP addresses that a node listens on, announces and dials. A host is an IPv4 address, an IPv6 address or a
// name.
import { multiaddr } from '@multiformats/multiaddr'
import { GlynError } from '../core/errors.ts'

const allowed = 'host:port, /ip4/<address>/tcp/<port>, /ip6/<address>/tcp/<port>, /dns4/<name>/tcp/<port>'
const hosts = new Set(['ip4', 'ip6', 'dns', 'dns4', 'dns6'])

export interface ListenAddress {
  readonly host: string
  readonly port: number
  readonly isLoopback: boolean
}

/** Throws INVALID_CONFIGURATION with the address and the allowed forms. */
export function parseListenAddress(address: string): ListenAddress {
  const fail = (fault: string): never => {
    const text = `address is ${JSON.stringify(address)}: ${fault}; allowed: ${allowed}`
    throw new GlynError('INVALID_CONFIGURATION', text)
  }
  const components = componentsOf(address)
  if (components instanceof Error) return fail(components.message)
  const [host, transport, ...rest] = components
  const [peer, ...more] = rest
  if (host === undefined || !hosts.has(host.name)) return fail('it does not start with a host')
  if (transport?.name !== 'tcp') return fail(`its transport is ${transport?.name ?? 'missing'}`)
  if (more.length > 0 || (peer !== undefined && peer.name !== 'p2p')) {
    return fail(`the port is followed by /${rest.map(({ name }) => name).join('/')}`)
  }
  const name = host.value ?? ''
  return { host: name, port: Number(transport.value), isLoopback: isLoopbackHost(host.name, name) }
}

/**
 * Converts the address of a peer to a multiaddr. It accepts `node-1:4001`, `10.0.0.1:4001`, `[fd77::1]:4001`, or a
 * multiaddr with or without a peer id. Throws INVALID_CONFIGURATION with the address and the allowed forms.
 */
export function parseContactAddress(text: string): string {
  const address = toMultiaddr(text)
  if (address !== text && !address.endsWith('/tcp/0')) return address
  const isDnsaddr = text.startsWith('/dnsaddr/')
  if (!text.startsWith('/') || (isDnsaddr && componentsOf(text) instanceof Error)) throw noContact(text)
  // A dnsaddr record holds complete addresses. A link-local address starts with its network interface.
  if (!isDnsaddr) parseListenAddress(text.replace(/^\/ip6zone\/[^/]+(?=\/ip6\/)/, ''))
  return text
}

/** Converts a valid `host:port` to a multiaddr. Any other text is returned unchanged, for the caller to validate. */
export function toMultiaddr(text: string): string {
  const match = /^(?:\[([0-9a-fA-F:]+)\]|([^\s/:[\]]+)):(\d{1,5})$/.exec(text)
  if (match === null) return text
  const [, ip6, host = '', port] = match
  const isIp4 = /^[\d.]+$/.test(host)
  const address =
    ip6 === undefined ? `/${isIp4 ? 'ip4' : 'dns'}/${host}/tcp/${port}` : `/ip6/${ip6}/tcp/${port}`
  return componentsOf(address) instanceof Error || Number(port) > 65_535 ? text : address
}

/** Describes the forms that `parseContactAddress` accepts, for messages. */
export const contactAddresses =
  'host:port, such as node-1:4001, or a multiaddr, with or without /p2p/, such as /ip4/10.0.0.1/tcp/4001'

const noContact = (text: string): GlynError =>
  new GlynError('INVALID_CONFIGURATION', `address is ${JSON.stringify(text)}; allowed: ${contactAddresses}`)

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
