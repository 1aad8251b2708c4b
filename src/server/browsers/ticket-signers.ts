// Derives the keys that sign tickets from access tokens, so every node with the token accepts a ticket without storing it.
import { createHmac, scrypt } from 'node:crypto'
import { promisify } from 'node:util'
import { type Caller, type Callers, findWithRefresh, unnamed } from '../access/callers.ts'

const withTicket = unnamed('a ticket of the token of the node')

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
