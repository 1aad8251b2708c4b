// Parses an entry of the list of trusted proxies, for the options and for the public listener.
import { isIP } from 'node:net'
import { GlynError } from '../../core/errors.ts'

export interface AddressRange {
  readonly address: string
  /** The number of leading bits that an address in the range shares with `address`. */
  readonly prefix: number
  readonly family: 'ipv4' | 'ipv6'
}

export const addressRanges = 'an IP address or a range, such as 127.0.0.1, 10.0.0.0/8 or fd00::/8'

export function findAddressRange(text: string): AddressRange | undefined {
  const [, address = '', bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const version = isIP(address)
  const bitsMax = version === 4 ? 32 : 128
  const prefix = Number(bits ?? bitsMax)
  if (version === 0 || prefix > bitsMax) return undefined
  return { address, prefix, family: version === 4 ? 'ipv4' : 'ipv6' }
}

/** Throws INVALID_ARGUMENT. */
export function parseAddressRange(text: string): AddressRange {
  const range = findAddressRange(text)
  if (range !== undefined) return range
  throw new GlynError(
    'INVALID_ARGUMENT',
    `web.trustedProxies has ${JSON.stringify(text)}; allowed: ${addressRanges}`,
  )
}
