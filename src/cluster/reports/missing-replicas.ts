// Describes which voters of a partition are unreachable and since when, for callers that wait for a quorum.

import { formatDuration } from '../../core/text/format.ts'
import type { EngineAdvice } from '../../replication/partition-engine.ts'
import type { Contacts } from './contacts.ts'

export interface MissingReplica {
  readonly peerId: string
  readonly name: string
  /** ISO 8601. */
  readonly since: string
}

export interface MissingReplicas {
  readonly voters: number
  readonly missing: readonly MissingReplica[]
  readonly hasMajority: boolean
  /** `2 of its 3 voters cannot be reached from here: b (12D3…) since …, for 35 s; c …` */
  readonly text: string
}

/** Null when every voter can be reached. */
export function missingReplicas(init: {
  /** Peer ids. */
  readonly voters: readonly string[]
  /** How many voters must run for the partition to commit. */
  readonly quorum: number
  readonly advice: EngineAdvice
  readonly nameOf: (peerId: string) => string
  readonly contacts: Contacts
  /** Whether any member can reach the peer, even if this node cannot. Defaults to false. */
  readonly isThere?: (peerId: string) => boolean
  /** Wall time. */
  readonly nowMs: number
}): MissingReplicas | null {
  const { voters, nameOf, contacts, isThere = () => false, nowMs } = init
  const gone = voters
    .map(peerId => ({ peerId, ...contacts.of(peerId) }))
    .filter(({ isConnected, peerId }) => !isConnected && !isThere(peerId))
  if (gone.length === 0) return null
  const list = gone.map(
    ({ peerId, sinceMs }) =>
      `${nameOf(peerId)} (${peerId}) since ${new Date(sinceMs).toISOString()}, for ${formatDuration(nowMs - sinceMs)}`,
  )
  const hasMajority = voters.length - gone.length >= init.quorum
  const consequence = hasMajority ? '' : `; nothing can be committed without a ${init.advice.quorum}`
  return {
    voters: voters.length,
    missing: gone.map(({ peerId, sinceMs }) => ({
      peerId,
      name: nameOf(peerId),
      since: new Date(sinceMs).toISOString(),
    })),
    hasMajority,
    text: `${gone.length} of its ${voters.length} ${init.advice.voters} cannot be reached from here: ${list.join('; ')}${consequence}`,
  }
}

/** `no contact with 2 of its 3 voters: b, c`. */
export const summarizeMissing = ({ voters, missing }: MissingReplicas, advice: EngineAdvice): string =>
  `no contact with ${missing.length} of its ${voters} ${advice.voters}: ${missing.map(({ name }) => name).join(', ')}`
