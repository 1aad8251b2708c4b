// Keeps a client with the cluster that answered first, whichever of its addresses it uses. This file also runs in browsers.

import { mistakenMark } from '../api/http/media-types.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'

export interface ClusterChoice {
  /** Returns the headers with the preference that makes another cluster refuse the request. */
  headers(headers?: Readonly<Record<string, string>>): Record<string, string>
  /**
   * Takes the name of the cluster that has answered at an address (see `nameCluster`), which a proxy may omit.
   * Throws NODE_NOT_RUNNING unless that is the client's cluster, or now becomes it. With `keepsChoice` it never does.
   */
  admit(address: string, name: unknown, keepsChoice?: boolean): void
  /** Adds the last refusal to the error of another address, until the client's own cluster answers again. */
  explain(error: unknown): unknown
}

export function createClusterChoice(addresses: readonly string[]): ClusterChoice {
  let own = ''
  /** The addresses at which `own` has answered. */
  const ownAddresses = new Set<string>()
  /** The cluster at each address that has answered since `own` last did. */
  const others = new Map<string, string>()
  let refusal = ''
  function choose(id: string): void {
    if (id !== own) ownAddresses.clear()
    own = id
  }
  return {
    headers: headers => ({
      ...headers,
      prefer: `${headers?.['prefer'] ? `${headers['prefer']}, ` : ''}cluster${own && `=${own}`}`,
    }),
    admit(address, name, keepsChoice) {
      if (typeof name !== 'string') return
      const [id = '', ...origins] = name.split(' ')
      const isMistaken = id === mistakenMark
      const isFromOwn = origins.includes(own)
      others.set(address, id)
      // A staging clone is restored too, so a restored cluster counts only where it has replaced the client's own.
      const isSuccessor = isFromOwn && ownAddresses.has(address)
      if (isMistaken) choose(isFromOwn ? '' : own)
      else if (!keepsChoice && (!own || isSuccessor || addresses.every(one => others.get(one) === id)))
        choose(id)
      if (id !== own) {
        refusal = isMistaken
          ? `${address} formed a second cluster by mistake`
          : `${address} belongs to cluster ${id}, but this client uses cluster ${own}. Correct its addresses`
        throw new GlynError('NODE_NOT_RUNNING', refusal)
      }
      ownAddresses.add(address)
      others.clear()
      refusal = ''
    },
    explain: error =>
      // biome-ignore lint/plugin: This only avoids a repetition in the sentence.
      isGlynError(error) && error.retryable && !error.message.includes(refusal)
        ? new GlynError(error.code, `${error.message}; ${refusal}`, {
            cause: error.cause,
            details: error.details,
            fault: faultOf(error),
          })
        : error,
  }
}

/** Returns undefined for one address, where a client uses whichever cluster answers. */
export const chooseAmong = (addresses: readonly string[]): ClusterChoice | undefined =>
  new Set(addresses).size > 1 ? createClusterChoice(addresses) : undefined
