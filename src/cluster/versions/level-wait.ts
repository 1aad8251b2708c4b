// New features are refused until the cluster level rises. The error names the members that block the rise, or the
// remaining time. Only the controller's leader knows since when all members have run the newer release.
import { type ErrorCode, GlynError } from '../../core/errors.ts'
import { levelOf } from '../../core/level.ts'
import { formatDuration } from '../../core/text/format.ts'
import { type ClusterState, members } from '../cluster-state.ts'
import type { MemberCalls } from '../member-calls.ts'
import { levelHolders } from './level-holders.ts'

const askMsMax = 1000

/**
 * Returns the milliseconds until the level rises. Returns null if a member runs an older release or holds the level, if no
 * rise is needed, or if the time is unknown.
 */
export type LevelLeft = () => Promise<number | null>

export function createLevelLeft(init: {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly isLeader: () => boolean
  readonly leader: () => string | null
  /** Returns the remaining time if this node is the leader. */
  readonly here: () => number | null
}): LevelLeft {
  const { state, isLeader, leader, here } = init
  const levelLeft = init.members.method<undefined, { readonly leftMs: number | null }>(
    'cluster.level-left',
    'open-in-outage',
    () => ({ leftMs: here() }),
  )
  return async () => {
    const peerId = leader()
    // The level never exceeds what all members understand.
    if (Math.min(...members(state()).map(levelOf)) <= state().level) return null
    if (isLeader() || peerId === null) return here()
    const reply = await levelLeft.tryOn(peerId, undefined, { timeoutMs: askMsMax })
    // The leader may run an older release without this method, or be unreachable.
    return reply.failure === null ? reply.answer.leftMs : null
  }
}

/**
 * Creates the error for a feature, `what`, whose level the cluster has not reached. `olderCode` is used while a member
 * runs an older release.
 */
export function levelError(
  state: ClusterState,
  needed: number,
  context: { readonly what: string; readonly leftMs: number | null; readonly olderCode: ErrorCode },
): GlynError {
  const { what, leftMs, olderCode } = context
  const older = members(state).filter(node => levelOf(node) < needed)
  if (older.length > 0) {
    const names = older.map(({ name, peerId }) => `${name} (${peerId})`).join(', ')
    const text = `${what} is new, and ${names} still runs a release that does not support it: upgrade all members first`
    return new GlynError(olderCode, text)
  }
  const holders = levelHolders(state).map(({ name }) => name)
  if (holders.length > 0) {
    const text = `${what} is new, and the cluster level is held for a rollback: restart ${holders.join(', ')} without --hold-level, and the level rises an hour later`
    return new GlynError('UNAVAILABLE', text, { details: { level: needed, leftMs: null } })
  }
  const when = leftMs === null ? '' : `in ${formatDuration(leftMs)}, `
  return new GlynError(
    'UNAVAILABLE',
    `${what} is new, and becomes available when no member can be downgraded any more: ${when}an hour after the last member was upgraded`,
    { details: { level: needed, leftMs } },
  )
}
