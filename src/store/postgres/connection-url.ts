// Splits a PostgreSQL URL. It refuses one whose password may reach into another part, because messages show those parts.
import { GlynError } from '../../core/errors.ts'
import { isReadParameter } from './url-parameters.ts'

export interface ConnectionUrl {
  /** The scheme, and the user and password with their `@`. No message may show it. */
  readonly login: string
  /** The hosts with their ports. */
  readonly servers: string
  readonly path: string
  /** The parameters as they were written, because the driver has its own rules for escapes. */
  readonly pairs: readonly string[]
  /** In `user:a@b/c@d`, the database may be `c@d`, or the password `a@b/c`. The first is tried, and no message shows any part. */
  readonly isAmbiguous: boolean
}

/** Stands for the location and the hosts of an ambiguous URL. */
export const hiddenLocation = 'postgres://…'

export const escapeAdvice =
  'with special characters of user and password as %XX (/ is %2F, # is %23, ? is %3F, @ is %40, % is %25)'

export const unreadableUrl = (): GlynError =>
  new GlynError(
    'INVALID_CONFIGURATION',
    `postgres store: connectionString cannot be read; allowed: postgres://user:password@host:5432/database, ${escapeAdvice}`,
  )

/** Returns null for another scheme. Throws INVALID_CONFIGURATION, whose message contains no part of the URL. */
export function parseConnectionUrl(text: string): ConnectionUrl | null {
  const parts = /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]*)([^?]*)(?:\?(.*))?$/s.exec(text)
  if (parts === null || typeof text !== 'string') return null
  const [, login = '', servers = '', path = '', query] = parts
  const pairs = query?.split('&') ?? []
  // An unescaped / ? or # ends the login early, so a later @ may be the real end of the password. It is taken for part of a
  // name only if the URL already has a login, and no port or database follows it.
  const doubtful = [path, ...pairs.filter(pair => !isReadParameter(pair.split('=')[0] ?? ''))]
  if (doubtful.some(part => (login.endsWith('@') ? /@.*[:/]/s : /@/).test(part))) throw unreadableUrl()
  const isAmbiguous = /\/\/.*:/s.test(login) && doubtful.some(part => part.includes('@'))
  return { login, servers, path, pairs, isAmbiguous }
}

export const formatConnectionUrl = ({ login, servers, path, pairs }: ConnectionUrl): string =>
  `${login}${servers}${path}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`

/** Takes `schema` and `mode` out of a URL from the settings, because they are not the driver's parameters. */
export function toPostgresOptions(url: ConnectionUrl): { connectionString: string; schema?: string } {
  const schema = url.pairs.find(pair => pair.startsWith('schema='))?.slice('schema='.length)
  const pairs = url.pairs.filter(pair => !/^(schema|mode)=/.test(pair))
  return { connectionString: formatConnectionUrl({ ...url, pairs }), ...(schema !== undefined && { schema }) }
}
