// The addresses that a mesh client was given. It dials them at its start, and again when it has lost its cluster.
import { nameCluster } from '../api/status/cluster-standing.ts'
import type { ClusterDescription } from '../cluster/cluster-state.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { parseContactAddress } from '../mesh/listen-address.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { withDeadline, withHardDeadline } from '../time/waiting.ts'
import { type ClusterChoice, createClusterChoice } from './cluster-choice.ts'

export const connectTimeoutMs = 5000

/** A connected member, and what it says about its cluster. */
export interface Contact extends ClusterDescription {
  readonly peerId: string
}

export interface ContactAddresses extends Pick<ClusterChoice, 'explain'> {
  /** Returns the first member of the client's cluster that responds. Otherwise throws the error of the first address. */
  dial(): Promise<Contact>
}

export function createContactAddresses(init: {
  /** A name may resolve to several hosts. */
  readonly addresses: readonly string[]
  readonly mesh: Pick<Mesh, 'resolve' | 'connect'>
  readonly clock: Clock
  readonly describe: (peerId: string) => Promise<ClusterDescription>
  readonly closed: AbortSignal
}): ContactAddresses {
  const { addresses, mesh, clock, closed } = init
  const choice = createClusterChoice(addresses)
  let hasContact = false
  return {
    explain: choice.explain,
    dial() {
      let isDecided = false
      async function dialHost(address: string, host: string): Promise<Contact> {
        const connect = (signal: AbortSignal): Promise<string> => mesh.connect(host, { signal })
        const peerId = await withDeadline(clock, connectTimeoutMs, connect, closed)
        const described = await init.describe(peerId)
        const isMistaken = described.isMistaken === true
        // An operator may name a mistaken node alone, to ask for its status.
        if (!isMistaken || hasContact || addresses.length > 1)
          choice.admit(address, nameCluster(described.settings, isMistaken), isDecided)
        isDecided = true
        hasContact = true
        return { ...described, peerId }
      }
      async function dialAddress(address: string): Promise<Contact> {
        const resolve = () => mesh.resolve(address.startsWith('/') ? address : parseContactAddress(address))
        const hosts = await withHardDeadline(clock, connectTimeoutMs, resolve, {
          late: () => new GlynError('TIMEOUT', `${address} was not resolved within ${connectTimeoutMs} ms`),
          outer: closed,
        })
        return await anyOf(hosts.map(host => dialHost(address, host)))
      }
      return anyOf(addresses.map(dialAddress))
    },
  }
}

/** Returns the first success, or throws the first attempt's error. */
async function anyOf<Result>(attempts: readonly Promise<Result>[]): Promise<Result> {
  try {
    return await Promise.any(attempts)
  } catch (cause) {
    throw cause instanceof AggregateError && cause.errors.length > 0 ? cause.errors[0] : cause
  }
}
