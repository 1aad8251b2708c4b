// Supplies the access token or the restricted ticket for each request of `glyn-node/client`.
import type { TicketScope } from '../../api/ticket-api.ts'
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
  get(signal: AbortSignal): Promise<string> | string | undefined
  /** Discards the cached ticket, so that the next request gets a new one. An access token cannot be renewed. */
  discard?(): void
}

/** The maximum number of cached tickets. */
const ticketsMax = 100

/** A ticket is used until a node refuses it, because the clock of a browser may be wrong. */
export function createTicketCredentials(getTicket: GetTicket): (scope: TicketScope) => Credential {
  const tickets = new Map<string, string>()
  async function fetchTicket(scope: TicketScope, signal: AbortSignal): Promise<string> {
    let ticket: unknown
    try {
      ticket = await getTicket(scope, { signal })
    } catch (cause) {
      if (isGlynError(cause)) throw cause
      throw new GlynError('UNAVAILABLE', `could not get a ticket: ${messageOf(cause)}`, { cause })
    }
    if (typeof ticket === 'string') return ticket
    throw ticket === null
      ? new GlynError('UNAUTHORIZED', `the application gave no ticket for ${JSON.stringify(scope)}`)
      : new GlynError('INVALID_ARGUMENT', 'the function `ticket` must return a string or null')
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
      discard: () => void tickets.delete(key),
    }
  }
}
