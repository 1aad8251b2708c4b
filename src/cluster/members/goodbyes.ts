// A stopping node says goodbye to the other members, so that they hand it no leaderships and can report why it is down.
import type { Log } from '../../core/log.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'

const goodbyeMethod = 'cluster.goodbye'
/** How long a stopping node waits for the others to acknowledge its goodbye. */
const goodbyeTimeoutMs = 500
/** The maximum size of a shutdown reason. */
const reasonBytesMax = 500

/** The shutdown reason of a node that has not failed. */
export const gracefulStopReason = 'it was stopped'

export interface Goodbyes {
  /**
   * Notifies every connected member that this node is about to stop. Resolves when they have answered, or after half a
   * second.
   */
  sayGoodbye(reason?: string): Promise<void>
  /** Whether this member has said goodbye and is still connected. */
  isStopping(peerId: string): boolean
  /** The shutdown reason that this member reported. Null if it reported none, or has come back. */
  shutdownReasonOf(peerId: string): string | null
  /** Must be called whenever a peer connects or disconnects. */
  peerChanged(peerId: string, isConnected: boolean): void
}

export function createGoodbyes(init: {
  readonly mesh: Pick<Mesh, 'connectedPeers'>
  readonly rpc: Rpc
  readonly log: Log
  readonly isMember: (peerId: string) => boolean
}): Goodbyes {
  const { mesh, rpc, log, isMember } = init
  /** The members that said goodbye on their current connection. */
  const stopping = new Set<string>()
  /** The shutdown reasons of members that have not come back. Its size is bounded by the number of members. */
  const shutdownReasons = new Map<string, string>()

  rpc.serve(goodbyeMethod, (from, body) => {
    if (!isMember(from)) return new Uint8Array()
    stopping.add(from)
    const text = new TextDecoder().decode(body.subarray(0, reasonBytesMax))
    shutdownReasons.set(from, text === '' ? gracefulStopReason : text)
    return new Uint8Array()
  })

  return {
    async sayGoodbye(reason = '') {
      const body = new TextEncoder().encode(reason).subarray(0, reasonBytesMax)
      const members = mesh.connectedPeers().filter(isMember)
      const options = { timeoutMs: goodbyeTimeoutMs }
      const results = await Promise.allSettled(
        members.map(peerId => rpc.request(peerId, goodbyeMethod, body, options)),
      )
      for (const [index, result] of results.entries()) {
        if (result.status === 'fulfilled') continue
        log.debug(
          { peer: members[index], error: String(result.reason) },
          'cluster: a member did not receive the shutdown notice',
        )
      }
    },
    isStopping: peerId => stopping.has(peerId),
    shutdownReasonOf: peerId => shutdownReasons.get(peerId) ?? null,
    peerChanged(peerId, isConnected) {
      stopping.delete(peerId)
      if (isConnected) shutdownReasons.delete(peerId)
    },
  }
}
