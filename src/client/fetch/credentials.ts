// Supplies the access token or the restricted ticket for each request of `glyn-node/client`.
import type { TicketScope } from '../../api/access/ticket-api.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'

/**
 * Gets a restricted ticket for the scope from your own server. Return null if the user may not have one: the call then fails
 * with UNAUTHORIZED. If the function throws, the client calls it again, as after a lost connection.
 */
export type GetTicket = (
  scope: TicketScope,
  options: { readonly signal: AbortSignal },
) => Promise<string | null>

export interface Credential {
  /** Returns the bearer token for a request, if there is one. */
  get(signal: AbortSignal): Promise<string | undefined> | string | undefined
  /** Makes the next request get a new ticket or JWT. An access token cannot be renewed. */
  discard?(): void
  readonly isTicket?: true
}

/** Calls the application's function `ticket` or `jwt`. Its failure becomes an error that is retried. */
export async function askApplication(name: 'ticket' | 'jwt', ask: () => unknown): Promise<string | null> {
  let result: unknown
  try {
    result = await ask()
  } catch (cause) {
    if (isGlynError(cause)) throw cause
    throw new GlynError('UNAVAILABLE', `could not get a ${name}: ${messageOf(cause)}`, { cause })
  }
  if (typeof result === 'string' || result === null) return result
  throw new GlynError('INVALID_ARGUMENT', `the function \`${name}\` must return a string or null`)
}

/** The maximum number of cached tickets. */
const ticketsMax = 100

/** A ticket is used until a node refuses it, because the clock of a browser may be wrong. */
export function createTicketCredentials(getTicket: GetTicket): (scope: TicketScope) => Credential {
  const tickets = new Map<string, string>()
  async function fetchTicket(scope: TicketScope, signal: AbortSignal): Promise<string> {
    const ticket = await askApplication('ticket', () => getTicket(scope, { signal }))
    if (ticket !== null) return ticket
    throw new GlynError('UNAUTHORIZED', `the application gave no ticket for ${JSON.stringify(scope)}`)
  }
  return scope => {
    const key = JSON.stringify(scope)
    return {
      async get(signal) {
        const ticket = tickets.get(key) ?? (await fetchTicket(scope, signal))
        if (tickets.size >= ticketsMax) tickets.clear()
        tickets.set(key, ticket)
        return ticket
      },
      isTicket: true,
      discard: () => void tickets.delete(key),
    }
  }
}
