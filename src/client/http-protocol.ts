// Interprets the addresses and responses of the HTTP API, for both HTTP clients. This file also runs in browsers.
import { endMark, eventStream, inOrder, ndjson, octets } from '../api/http/media-types.ts'
import { type ErrorBody, fromErrorBody, GlynError } from '../core/errors.ts'

export interface Endpoint {
  readonly name: string
  readonly origin: string
  readonly prefix: string
}

/** Keeps the URL's path, because a proxy may serve the API under a prefix. */
export function parseUrl(url: string): Endpoint {
  const parsed = URL.canParse(url) ? new URL(url) : null
  if (parsed !== null && (parsed.protocol === 'http:' || parsed.protocol === 'https:'))
    return { name: url, origin: parsed.origin, prefix: parsed.pathname.replace(/\/+$/, '') }
  throw new GlynError('INVALID_ARGUMENT', `the URL is ${JSON.stringify(url)}; allowed: http://host:port`)
}

/** Returns undefined for an empty body, which no node sends. */
export function parseAnswer(text: string, status: number, name: string): unknown {
  try {
    return text === '' ? undefined : (JSON.parse(text) as unknown)
  } catch (cause) {
    if (status === 413)
      throw new GlynError(
        'MESSAGE_TOO_LARGE',
        `a proxy at ${name} refuses requests of this size (HTTP 413); raise its limit to 3 MiB (client_max_body_size in nginx)`,
        { cause },
      )
    const problem =
      status === 401
        ? `a proxy at ${name} asks for credentials of its own, such as a Basic password (HTTP 401); turn that off for /v1`
        : `${name} sent a response that is not JSON: ${text.slice(0, 80)}`
    throw new GlynError('UNAVAILABLE', problem, { cause })
  }
}

/**
 * Returns the result of a call, or throws its error. The status alone proves nothing, because a proxy without a matching
 * rule may answer 200 itself.
 */
export function toCallResult(
  { isCommand }: { readonly isCommand?: true },
  answer: unknown,
  status: number,
  name: string,
): unknown {
  const type = (answer as { type?: unknown } | null)?.type
  if (isCommand ? type === 'accepted' || type === 'rejected' : status < 300 && answer !== undefined)
    return answer
  throw toCallError(answer, status, name)
}

export function toCallError(answer: unknown, status: number, name: string): GlynError {
  const error = (answer as { error?: ErrorBody } | null)?.error
  if (typeof error?.code === 'string' && typeof error.message === 'string') return fromErrorBody(error)
  return new GlynError(
    'UNAVAILABLE',
    `${name} answered with HTTP ${status} and no ${status < 300 ? 'result' : 'error body'}; check that it is a glyn-node`,
  )
}

/** Checks the media type. Otherwise a login page, for example, would be read as an empty stream. */
export const isStream = (status: number, type: string): boolean =>
  status === 200 && [ndjson, eventStream, octets].some(known => type.startsWith(known))

/** Interprets the header `Preference-Applied`. */
export const preferencesOf = (
  applied: unknown,
): { readonly hasEndMark: boolean; readonly isInOrder: boolean } => ({
  hasEndMark: applied === endMark.preference,
  isInOrder: applied === inOrder,
})

/** Yields the lines of a response, grouped as they arrived. Throws UNAVAILABLE if it ends within a line. */
export async function* readResponseLines(body: AsyncIterable<Uint8Array>): AsyncGenerator<string[]> {
  const decoder = new TextDecoder()
  let rest = ''
  for await (const bytes of body) {
    const lines = decoder.decode(bytes, { stream: true }).split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    if (lines.length > 0) yield lines.map(line => (line.endsWith('\r') ? line.slice(0, -1) : line))
  }
  if (rest + decoder.decode() !== '')
    throw new GlynError('UNAVAILABLE', 'the response was truncated in the middle of a line')
}
