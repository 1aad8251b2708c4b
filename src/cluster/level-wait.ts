// What is new waits until the level of the cluster rises. Whoever is refused meanwhile is told who is in the way, or how long it takes: only the
// controller's leader knows since when all members run a newer release.
import { type ErrorCode, GlynError, isGlynError } from '../core/errors.ts'
import { formatDuration } from '../core/format.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import { levelOf } from '../core/level.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { type ClusterState, checkMember, members } from './cluster-state.ts'

const method = 'cluster.level-left'
const askMsMax = 1000

/** Until the level rises, in milliseconds; null while a member is older, where nothing needs it, and where nobody can say. */
export type LevelLeft = () => Promise<number | null>

export function createLevelLeft(init: {
  readonly rpc: Rpc
  readonly state: () => ClusterState
  readonly isLeader: () => boolean
  readonly leader: () => string | null
  /** On the leader. */
  readonly here: () => number | null
}): LevelLeft {
  const { rpc, state, isLeader, leader, here } = init
  rpc.serve(method, from => {
    checkMember(state(), from)
    return encodeJson({ leftMs: here() })
  })
  return async () => {
    const peerId = leader()
    // The level never gets beyond what all members understand.
    if (Math.min(...members(state()).map(levelOf)) <= state().level) return null
    if (isLeader() || peerId === null) return here()
    try {
      const answer = await rpc.request(peerId, method, new Uint8Array(), { timeoutMs: askMsMax })
      return decodeJson<{ readonly leftMs: number | null }>(answer).leftMs
    } catch (error) {
      // One of an older release does not know the question, and one that is away says nothing.
      if (isGlynError(error)) return null
      throw error
    }
  }
}

/** The error for `what` while the cluster has not reached the level that it needs. `olderCode`: while a member is older. */
export function levelError(
  state: ClusterState,
  needed: number,
  facts: { readonly what: string; readonly leftMs: number | null; readonly olderCode: ErrorCode },
): GlynError {
  const { what, leftMs, olderCode } = facts
  const older = members(state).filter(node => levelOf(node) < needed)
  if (older.length > 0) {
    const names = older.map(({ name, peerId }) => `${name} (${peerId})`).join(', ')
    const text = `${what} is new, and ${names} still runs a release that does not understand it: upgrade all members first`
    return new GlynError(olderCode, text)
  }
  const when = leftMs === null ? '' : `in ${formatDuration(leftMs)}, `
  return new GlynError(
    'UNAVAILABLE',
    `${what} is new, and waits until no member can go back to an older release: ${when}an hour after the last one was upgraded`,
    { details: { level: needed, leftMs } },
  )
}
