// Keeps secrets out of messages about addresses and settings. A refused value is malformed, so no parser can be trusted with it.
import { GlynError } from './errors.ts'

/** Even the last `@` may belong to a password, if the rest of the URL was taken for a comment. */
const afterScheme = /(:\/*).*@.*/s
/** A port that is not a number is such a password too. */
const afterUser = /(\/\/[^/:@[]+:)(?!\d*([/?\s"]|$)).*/s
const afterMarker = /((?:password|secret|token|key)\w*=|-----BEGIN|\/key\/swarm\/).*/is

/** Cuts the text where a secret may begin: at a URL's login, a parameter such as `password=`, or the content of a key file. */
export const withoutSecrets = (text: string): string =>
  text.replace(afterScheme, '$1…').replace(afterUser, '$1…').replace(afterMarker, '$1…')

/** True if an unescaped / ? or # makes a part of a password pass for the host or the port. A path such as `/me@corp` is fine. */
export const hasAmbiguousLogin = (url: string): boolean =>
  /\/\/[^/]*:.*[/?#\\].*[^/]@/s.test(url) && !/^\w+:\/\/[^/@]+:\d+\/[^:]*$/.test(url)

/** Removes the login from a node's HTTP address, because a client never sends it, and messages show the address. */
export function withoutLogin(url: string): string {
  const isClear = /^https?:\/\//i.test(url) ? !hasAmbiguousLogin(url) : !url.includes('@')
  if (isClear) return url.replace(/\/\/[^/?#]*@/, '//')
  const shown = JSON.stringify(withoutSecrets(url))
  throw new GlynError('INVALID_ARGUMENT', `the URL is ${shown}; allowed: http://host:port, without a login`)
}
