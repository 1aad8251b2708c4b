// Decides which network addresses count as one client when a bound is shared fairly.

/** A socket that listens on both families reports an IPv4 client as `::ffff:192.0.2.1`. */
export const withoutIpv4Prefix = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, '')

/** Returns an IPv4 address as it is, and the /64 network of an IPv6 address, because one subscriber has all of it. */
export function addressGroupOf(address: string): string {
  const plain = withoutIpv4Prefix(address)
  if (!plain.includes(':')) return plain
  // A dotted IPv4 address at the end stands for two fields.
  const halves = plain
    .replace(/%.*/, '')
    .replace(/\d+\.[\d.]+$/, '0:0')
    .split('::')
  const [head = [], tail = []] = halves.map(half => (half === '' ? [] : half.split(':')))
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0')
  const network = [...head, ...zeros, ...tail].slice(0, 4)
  return `${network.map(field => Number.parseInt(field, 16).toString(16)).join(':')}::/64`
}
