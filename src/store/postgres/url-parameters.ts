// The parameters of a connection string: the numbers that glyn-node reads, and those that nothing reads.
import { showValue } from '../../core/text/format.ts'

const numberNames = ['poolSize', 'connectTimeoutMs', 'statementTimeoutMs'] as const

/** The server's timeouts are missing here, because each session or statement replaces them. */
const readNames: ReadonlySet<string> = new Set([
  ...numberNames,
  ...['host', 'port', 'user', 'password', 'options', 'target_session_attrs', 'client_encoding'],
  ...['application_name', 'lock_timeout', 'query_timeout'],
  ...['ssl', 'sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'sslnegotiation', 'uselibpqcompat'],
])

export const isReadParameter = (name: string): boolean => readNames.has(name)

/** The command line takes `schema` and `mode` out of the URL, so only a program can pass them on. */
const remedies: readonly (readonly [name: RegExp, remedy: string])[] = [
  [/^schema$/, 'Pass the option schema'],
  [/^mode$/, 'Remove it'],
  [/statement.?timeout/i, 'Use statementTimeoutMs'],
  [/(connect|pool).*timeout/i, 'Use connectTimeoutMs'],
  [/^max$|pool|connection.?limit/i, 'Use poolSize'],
]

/** The driver ignores everything after a `#`. */
export const pairsOfDriver = (pairs: readonly string[]): readonly string[] =>
  pairs.join('&').replace(/#.*/s, '').split('&').filter(Boolean)

export const parametersOf = (pairs: readonly string[]): URLSearchParams =>
  new URLSearchParams(pairsOfDriver(pairs).join('&'))

/** A value that is not a number becomes NaN. */
export function numbersInUrl(
  parameters: URLSearchParams,
): Partial<Record<(typeof numberNames)[number], number>> {
  return Object.fromEntries(
    numberNames.filter(name => parameters.has(name)).map(name => [name, Number(parameters.get(name))]),
  )
}

/** A node has several pools for one URL. */
const warned = new Set<string>()

/** It only warns, because providers put parameters for other drivers into the URLs that they hand out. */
export function warnOfIgnoredParameters(pairs: readonly string[], location: string): void {
  let followsPassword = false
  for (const name of parametersOf(pairs).keys()) {
    followsPassword ||= name === 'password'
    if (readNames.has(name)) continue
    const remedy = remedies.find(([pattern]) => pattern.test(name))?.[1] ?? 'Correct its name, or remove it'
    // The name may be the rest of a password with an unescaped &.
    const shown = followsPassword ? 'after the password' : showValue(name, 60)
    const text = `store ${location}: the parameter ${shown} of the URL is ignored. ${remedy}`
    if (!warned.has(text)) process.emitWarning(text)
    warned.add(text)
  }
}
