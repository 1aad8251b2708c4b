// Finds the client of a request, also behind trusted proxies. Its address shares out the bounds, and grants nothing.
import type { IncomingMessage } from 'node:http'
import { BlockList, isIP, isIPv6, SocketAddress } from 'node:net'
import { parseAddressRange } from '../../api/access/address-range.ts'
import { withoutIpv4Prefix } from '../../core/access/address-group.ts'

export interface Client {
  /** An IP address. It is undefined if the connection was lost before the node read it. */
  readonly address: string | undefined
  readonly scheme: 'http' | 'https'
}

export type IsProxy = (address: string) => boolean

const clientField = Symbol('client')
type Identified = IncomingMessage & { [clientField]?: Client }

/** Returns the client that a trusted proxy has named, or else the other end of the connection. */
export function clientOf(request: Identified): Client {
  const named = request[clientField]
  if (named !== undefined) return named
  const { socket } = request
  const { remoteAddress } = socket
  const isTls = request.httpVersionMajor === 2 || 'encrypted' in socket
  return { address: remoteAddress && withoutIpv4Prefix(remoteAddress), scheme: isTls ? 'https' : 'http' }
}

/** Throws INVALID_ARGUMENT for an entry that is neither an address nor a range. */
export function trustProxies(ranges: readonly string[]): IsProxy {
  if (ranges.length === 0) return () => false
  const proxies = new BlockList()
  for (const { address, prefix, family } of ranges.map(parseAddressRange))
    proxies.addSubnet(address, prefix, family)
  return address => proxies.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}

/**
 * Reads the forwarding headers of a request that came from a trusted proxy. Each proxy appends the address that it saw, so
 * everything to the left of the first untrusted address may be forged.
 */
export function readForwarded(request: Identified, isProxy: IsProxy): Client {
  const { headers } = request
  let { address, scheme } = clientOf(request)
  let hops = 0
  for (const entry of listOf(headers['x-forwarded-for']).reverse()) {
    const found = parseAddress(entry)
    if (found === undefined) break
    address = found
    hops += 1
    if (!isProxy(found)) break
  }
  // Most proxies replace this header. If they append to it, the entry beside the client's address is the client's.
  const schemes = listOf(headers['x-forwarded-proto'])
  const named = (schemes.at(-Math.max(hops, 1)) ?? schemes[0])?.toLowerCase()
  if (named === 'http' || named === 'https') scheme = named
  request[clientField] = { address, scheme }
  return request[clientField]
}

const listOf = (header: string | string[] = ''): string[] =>
  String(header)
    .split(',')
    .map(entry => entry.trim())

/** Some proxies add the port, as in `192.0.2.1:4711` and `[2001:db8::1]:4711`. */
function parseAddress(entry: string): string | undefined {
  const [, inBrackets, beforePort] = /^(?:\[(.+)\](?::\d+)?|([\d.]+):\d+)$/.exec(entry) ?? []
  const address = inBrackets ?? beforePort ?? entry
  const version = isIP(address)
  if (version !== 6) return version === 4 ? address : undefined
  return withoutIpv4Prefix(new SocketAddress({ address: address.replace(/%.*/, ''), family: 'ipv6' }).address)
}
