// An EventSource cannot send headers, so a ticket replaces the token in the URL of `GET /v1/events` for one minute.
// Tickets are derived from the token, so every node with that token accepts them without storing anything.
import { createHmac, scrypt, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import { GlynError } from '../core/errors.ts'
import { type Caller, type Callers, findWithRefresh, unnamed } from './callers.ts'

const ticketMs = 60_000
const withTicket = unnamed('a ticket of the token of the node')

export interface Tickets {
  /** Creates a ticket that authenticates its bearer as this caller. */
  create(caller: Caller): Promise<{ readonly ticket: string; readonly expiresAt: string }>
  /**
   * Returns the ticket's caller, or null on a node that needs no token. Throws UNAUTHORIZED if the ticket has expired
   * or belongs to another token.
   */
  callerOf(ticket: string): Promise<Caller | null>
}

export const sign = (key: Buffer | string, text: string): string =>
  createHmac('sha256', key).update(text).digest('base64url')

/** The holder of an access token, and the key that signs its tickets. */
interface Signer {
  readonly caller: Caller
  readonly key: Buffer | string
}

interface SignerSources {
  readonly token: string | undefined
  readonly callers: Callers
}

/** Returns a function that finds the signer for a token's name, where null stands for the token of the node. */
export function createSigners({
  token,
  callers,
}: SignerSources): (name: string | null) => Promise<Signer | null> {
  let key: Promise<unknown> | undefined
  return async name => {
    if (name === null) {
      // A ticket allows offline guessing of the token. scrypt makes each guess slow.
      key ??= promisify(scrypt)(token ?? '', 'glyn-node GET /v1/events', 32)
      return { caller: withTicket, key: (await key) as Buffer }
    }
    const found = await findWithRefresh(callers, () => callers.ofName(name))
    // Named tokens are random and their hashes are secret, so the hash serves as the key.
    return found === null ? null : { caller: found.caller, key: found.hash }
  }
}

export function createTickets({ token, callers }: SignerSources, now: () => number = Date.now): Tickets {
  const find = createSigners({ token, callers })
  return {
    async create({ name }) {
      const found = await find(name)
      if (found === null) throw new GlynError('UNAUTHORIZED', `the token ${JSON.stringify(name)} was revoked`)
      const expiresAtMs = now() + ticketMs
      const encodedName = name === null ? '' : `.${Buffer.from(name).toString('base64url')}`
      const ticket = `${expiresAtMs}.${sign(found.key, String(expiresAtMs))}${encodedName}`
      return { ticket, expiresAt: new Date(expiresAtMs).toISOString() }
    },
    async callerOf(ticket) {
      const [expiresAtMs = '', signature = '', encodedName] = ticket.split('.')
      if (encodedName === undefined && token === undefined) return null
      const found = await find(
        encodedName === undefined ? null : Buffer.from(encodedName, 'base64url').toString(),
      )
      const expected = Buffer.from(found === null ? '' : sign(found.key, expiresAtMs))
      const supplied = Buffer.from(signature)
      if (found === null || supplied.length !== expected.length || !timingSafeEqual(supplied, expected))
        throw new GlynError(
          'UNAUTHORIZED',
          'the ticket is not valid on this node. Get one from POST /v1/tickets on a node with the same access token',
        )
      if (Number(expiresAtMs) < now())
        throw new GlynError(
          'UNAUTHORIZED',
          `the ticket expired at ${new Date(Number(expiresAtMs)).toISOString()}. Get a new one from POST /v1/tickets`,
        )
      found.caller.checkToken()
      return found.caller
    },
  }
}
