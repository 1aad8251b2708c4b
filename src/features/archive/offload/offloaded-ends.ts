// Asks the members how far they have offloaded each partition. The writer needs that when the archive has lost entries, and may have no replica.

import { checkMember, members } from '../../../cluster/cluster-state.ts'
import { encodeJson } from '../../../core/json.ts'
import type { Log } from '../../../core/log.ts'
import { answerOf } from '../../../mesh/rpc.ts'
import type { NodeParts } from '../../../node/node-parts.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { End, Ends } from '../format/increment.ts'

const method = 'archive.offloaded'
const timeoutMs = 500

type Answer = readonly (readonly [partition: number, index: number, hash: string])[]

/** Returns a function that finds the last offloaded entry of each partition. Members that do not answer are left out. */
export function serveOffloadedEnds(init: {
  readonly self: string
  readonly parts: Pick<NodeParts, 'rpc' | 'state' | 'dataPartitions' | 'contacts'>
  readonly store: LocalStore
  readonly log: Log
}): () => Promise<Ends> {
  const { parts, log } = init
  const { archivable } = init.store

  function here(): Answer {
    return parts.dataPartitions().flatMap(partition => {
      const index = archivable?.lastArchived(partition)?.lastIndex
      if (index === undefined) return []
      const [block] =
        archivable?.ends(partition, { afterIndex: index - 1, throughIndex: index, limit: 1 }) ?? []
      return block === undefined
        ? []
        : [[partition, index, Buffer.from(block.hash).toString('base64url')] as const]
    })
  }

  parts.rpc.serve(method, from => {
    checkMember(parts.state(), from)
    return encodeJson(here())
  })

  return async () => {
    const others = members(parts.state()).filter(
      ({ peerId }) => peerId !== init.self && parts.contacts.of(peerId).isConnected,
    )
    const question = { method, timeoutMs, silence: `archive: a member did not answer ${method}` }
    const answers = await Promise.all(
      others.map(({ peerId }) => answerOf<Answer>({ rpc: parts.rpc, log }, peerId, question)),
    )
    const ends = new Map<number, End>()
    for (const [partition, index, hash] of [here(), ...answers].flatMap(answer => answer ?? []))
      if (index > (ends.get(partition)?.index ?? 0))
        ends.set(partition, { index, hash: Buffer.from(hash, 'base64url') })
    return ends
  }
}
