// Keeps secrets out of messages about addresses and settings. A refused value is malformed, so no parser can be trusted with it.
import { GlynError, messageOf } from '../errors.ts'

/** Even the last `@` may belong to a password, if the rest of the URL was taken for a comment. */
const afterScheme = /(:\/*).*@.*/s
/** A port that is not a number is such a password too. */
const afterUser = /(\/\/[^/:@[]+:)(?!\d*([/?\s"]|$)).*/s
const afterMarker = /((?:password|secret|token|key)\w*=|-----BEGIN|\/key\/swarm\/).*/is

/** Cuts the text where a secret may begin: at a URL's login, a parameter such as `password=`, or the content of a key file. */
export const withoutSecrets = (text: string): string =>
  text.replace(afterScheme, '$1…').replace(afterUser, '$1…').replace(afterMarker, '$1…')

/** A secret may have been pasted in place of its file's path, unless the text ends as only such a path does. */
export const mayBeSecret = (path: string): boolean =>
  !/\.(key|pem|crt|txt|token)$|[/\\]([a-z_-]*(token|secret)|secrets\/[\w.-]+)$/.test(path)

/** The error for a file that a setting names, and that should hold a secret. */
export function unreadableSecretFile(setting: string, path: string, cause: unknown): GlynError {
  const isMissing = /^(ENOENT|ENOTDIR|ENAMETOOLONG|ERR_INVALID_ARG)/.test(String(Object(cause).code))
  if (!isMissing || !mayBeSecret(String(path)))
    return new GlynError('INVALID_CONFIGURATION', `${setting} ${path} cannot be read: ${messageOf(cause)}`, {
      cause,
    })
  const text = `${setting} names no file, and is not shown because it may be the secret; allowed: the path of a file, not its content`
  return new GlynError('INVALID_CONFIGURATION', text)
}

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
