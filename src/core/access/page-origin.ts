// The origin of a page, as a browser sends it in the header `Origin`.

/**
 * Returns undefined for an address with a wildcard or without a host. `URL.origin` is "null" for the schemes of mobile
 * and desktop apps, such as `capacitor://localhost`, although their web views send such origins.
 */
export function pageOriginOf(address: string): string | undefined {
  const url = URL.parse(address)
  if (url === null || !/^[^*]+$/.test(url.host) || /^(file|ftp|wss?):$/.test(url.protocol)) return undefined
  return `${url.protocol}//${url.host}`
}
