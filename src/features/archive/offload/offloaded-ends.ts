// Asks the members how far they have offloaded each partition. The writer needs that when the archive has lost entries, and may have no replica.

import { type ClusterState, members as membersOf } from '../../../cluster/cluster-state.ts'
import { answersOf, type MemberCalls } from '../../../cluster/member-calls.ts'
import type { Contacts } from '../../../cluster/reports/contacts.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { End, Ends } from '../format/increment.ts'

const timeoutMs = 500

type Answer = readonly (readonly [partition: number, index: number, hash: string])[]

export interface OffloadedEndsNeeds {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly contacts: Pick<Contacts, 'of'>
  readonly dataPartitions: () => readonly number[]
  readonly store: LocalStore
}

/** Returns a function that finds the last offloaded entry of each partition. Members that do not answer are left out. */
export function serveOffloadedEnds(needs: OffloadedEndsNeeds): () => Promise<Ends> {
  const { members, contacts } = needs
  const { archivable } = needs.store

  function here(): Answer {
    return needs.dataPartitions().flatMap(partition => {
      const index = archivable?.lastArchived(partition)?.lastIndex
      if (index === undefined) return []
      const [block] =
        archivable?.ends(partition, { afterIndex: index - 1, throughIndex: index, limit: 1 }) ?? []
      return block === undefined
        ? []
        : [[partition, index, Buffer.from(block.hash).toString('base64url')] as const]
    })
  }

  const offloaded = members.method<undefined, Answer>('archive.offloaded', 'closed-in-outage', here)

  return async () => {
    const peerIds = membersOf(needs.state())
      .map(({ peerId }) => peerId)
      .filter(peerId => peerId !== members.self && contacts.of(peerId).isConnected)
    const answers = answersOf(await offloaded.onAll(undefined, { timeoutMs, peerIds }))
    const ends = new Map<number, End>()
    for (const [partition, index, hash] of [here(), ...answers].flat())
      if (index > (ends.get(partition)?.index ?? 0))
        ends.set(partition, { index, hash: Buffer.from(hash, 'base64url') })
    return ends
  }
}
